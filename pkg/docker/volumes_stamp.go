package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// stampName is a file beside a volume's content. The engine removes it with the volume.
const stampName = "orch-generation.json"

type stampFile struct {
	Cluster string `json:"cluster"`
	api.VolumeStamp
	// Directory is the ID of the content's directory; 0 if it is not known. Former is that of the directory from
	// which a user has copied the content.
	Directory uint64 `json:"directory,omitempty"`
	Former    uint64 `json:"former,omitempty"`
}

// stamping lets one call at a time write a stamp.
var stamping sync.Mutex

func stampPath(v *volume.Volume) string { return filepath.Join(filepath.Dir(v.Mountpoint), stampName) }

// StampVolume writes a volume's stamp, unless the volume has a later one. A missing volume gets none, and neither does
// a volume of a plug-in.
func (e *Engine) StampVolume(ctx context.Context, name string, stamp api.VolumeStamp) error {
	res, err := e.cli().VolumeInspect(ctx, e.cfg.volumeName(name), client.VolumeInspectOptions{})
	if cerrdefs.IsNotFound(err) || err == nil && res.Volume.Driver != "local" {
		return nil
	} else if err != nil {
		return dockerd.Wrap("inspect volume "+name, err)
	}
	stamping.Lock()
	defer stamping.Unlock()
	old, _ := e.cfg.readStamp(&res.Volume)
	if old.Number > stamp.Number { // calls may overtake each other
		return nil
	}
	content, _ := lookAtContent(&res.Volume)
	next := stampFile{Cluster: e.cfg.ClusterID, VolumeStamp: stamp, Directory: content.id}
	if old.Directory == next.Directory {
		next.Former = old.Former
	}
	if err := writeStamp(stampPath(&res.Volume), next); err != nil {
		return fmt.Errorf("note the generation of volume %s: %w", name, err)
	}
	return nil
}

// writeStamp replaces the file atomically and durably: a lost stamp would look like lost data.
func writeStamp(path string, stamp stampFile) error {
	return atomicfile.Stream(path, atomicfile.Options{Sync: true, SyncDir: true}, func(w io.Writer) error { return json.NewEncoder(w).Encode(stamp) })
}

// listStamp adds the stamp of a volume's content to a node's report, unless that content has gone.
func (c *Config) listStamp(info *api.NodeInfo, name string, v *volume.Volume) {
	file, has := readAnyStamp(v)
	if !has {
		return
	}
	if file.Directory != 0 {
		if content, known := lookAtContent(v); known && file.misses(content) {
			return
		}
	}
	if file.Cluster == c.ClusterID {
		info.Stamps[name] = file.VolumeStamp
		return
	}
	if info.ForeignStamps == nil {
		info.ForeignStamps = map[string]api.VolumeStamp{}
	}
	info.ForeignStamps[name] = file.VolumeStamp
}

// misses reports whether another directory is in the place of the stamped one, as when a disk is not mounted. Another
// directory with files counts as a copy of the content, unless it is the one that such a copy has left behind.
func (f *stampFile) misses(found content) bool {
	return found.id != f.Directory && (found.empty || found.id == f.Former)
}

// readStamp returns the stamp that this cluster has written beside a volume's content.
func (c *Config) readStamp(v *volume.Volume) (stampFile, bool) {
	if file, has := readAnyStamp(v); has && file.Cluster == c.ClusterID {
		return file, true
	}
	return stampFile{}, false
}

// readAnyStamp is readStamp for the stamp of any cluster.
func readAnyStamp(v *volume.Volume) (file stampFile, has bool) {
	if v.Driver != "local" || v.Mountpoint == "" {
		return stampFile{}, false
	}
	data, err := os.ReadFile(stampPath(v))
	if err != nil || json.Unmarshal(data, &file) != nil {
		return stampFile{}, false
	}
	return file, true
}

// RefreshStamps notes the present directory in the stamp of each volume that has files. A stamp of version 0.4 names
// none. If a user has copied the content to another disk, the copy gets the next generation: the old directory may
// still be below the mount point, with its own stamp.
func (e *Engine) RefreshStamps(ctx context.Context) error {
	res, err := e.cli().VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return dockerd.Wrap("list volumes", err)
	}
	var errs []error
	for i := range res.Items {
		if _, own := e.cfg.specName(&res.Items[i]); own {
			errs = append(errs, e.refreshStamp(&res.Items[i]))
		}
	}
	return errors.Join(errs...)
}

func (e *Engine) refreshStamp(v *volume.Volume) error {
	stamping.Lock()
	defer stamping.Unlock()
	file, has := e.cfg.readStamp(v)
	if !has {
		return nil
	}
	content, known := lookAtContent(v)
	if !known || content.empty || content.id == file.Directory || file.misses(content) {
		return nil
	}
	if wasCopied := file.Directory != 0; wasCopied && file.Latest == file.Number {
		file.Number++
		file.Latest++
	}
	file.Directory, file.Former = content.id, file.Directory
	return writeStamp(stampPath(v), file)
}
