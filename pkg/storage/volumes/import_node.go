package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// A node copies the files of an import into a directory beside the volume's content, and then exchanges the two. So after
// a power cut, the volume has all files or none.

// These names are beside a volume's content. The engine removes them with the volume.
const (
	stagingName = "orch-import"
	// receiptName has the ID of the last import, and the inode of the directory that it has filled.
	receiptName = "orch-import-receipt"
)

// ImportEngine is the part of the engine that imports need.
type ImportEngine interface {
	SourcePath(ctx context.Context, s api.ImportSource) (string, error)
	CreateVolume(ctx context.Context, name, stack string, labels map[string]string) (string, error)
	VolumeUsers(ctx context.Context, names []string) ([]api.VolumeUser, error)
	KeepStamp(ctx context.Context, name string) error
}

// CallImport carries out an import. It has no row in pkg/api, so only managers may call it.
var CallImport = api.UnaryCall[ImportRequest, api.Empty]{Path: "/orch.agent/ImportVolume"}

// ImportRequest is an import, with what its node must know of the volume.
type ImportRequest struct {
	Import api.VolumeImport `json:"import"`
	// Labels are for a new volume.
	Labels map[string]string `json:"labels,omitempty"`
	// Mirrored is set if the volume's content is in a mirror already.
	Mirrored bool `json:"mirrored,omitempty"`
}

// importer answers CallImport and feature.CallMeasureSource.
type importer struct {
	Config
	// busy admits one import at a time: a new leader may call while the call of the last one still runs.
	busy chan struct{}
}

// fill gives a volume the files of its sources, unless this import has done so before.
func (im importer) fill(ctx context.Context, req *ImportRequest) (*api.Empty, error) {
	select {
	case im.busy <- struct{}{}:
		defer func() { <-im.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer im.Changed()
	v := &req.Import
	if err := im.checkMount(req); err != nil {
		return nil, err
	}
	content, err := im.Imports.CreateVolume(ctx, v.Volume, v.Stack, req.Labels)
	if err != nil {
		return nil, err
	}
	staging := filepath.Join(filepath.Dir(content), stagingName)
	defer os.RemoveAll(staging)
	if !isFilledBy(v, content) {
		if err := im.copyAndSwap(ctx, v, staging, content); err != nil {
			return nil, err
		}
	}
	if err := tree.SyncName(content); err != nil { // an earlier attempt may have ended just after the exchange
		return nil, err
	}
	if err := im.checkMount(req); err != nil {
		return nil, err
	}
	return &api.Empty{}, im.Imports.KeepStamp(ctx, v.Volume)
}

// checkMount fails if the engine's directory of the volume is not the place of its content.
func (im importer) checkMount(req *ImportRequest) error {
	isMounted := im.MirrorIsMounted != nil && im.MirrorIsMounted(req.Import.Volume)
	if isMounted != req.Mirrored {
		return api.Errorf(api.CodeUnavailable, "the mirror %s is changing", req.Import.Volume)
	}
	return nil
}

func receiptPath(content string) string { return filepath.Join(filepath.Dir(content), receiptName) }

// receiptFor returns the text that says that an import has filled a directory.
func receiptFor(v *api.VolumeImport, dir string) (string, error) {
	inode, err := tree.Inode(dir)
	return v.ID + " " + strconv.FormatUint(inode, 10) + "\n", err
}

func isFilledBy(v *api.VolumeImport, content string) bool {
	want, err := receiptFor(v, content)
	found, _ := os.ReadFile(receiptPath(content)) // a missing receipt is empty
	return err == nil && string(found) == want
}

func (im importer) copyAndSwap(ctx context.Context, v *api.VolumeImport, staging, content string) error {
	if err := os.RemoveAll(staging); err != nil {
		return err
	}
	if err := im.checkUnused(ctx, v.Volume, content); err != nil {
		return err
	}
	if err := im.stage(ctx, v, staging); err != nil {
		return err
	}
	receipt, err := receiptFor(v, staging)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(receiptPath(content), []byte(receipt), atomicfile.Options{Sync: true, SyncDir: true}); err != nil {
		return err
	}
	if err := im.checkUnused(ctx, v.Volume, content); err != nil { // the copy may have taken hours
		return err
	}
	return tree.Swap(staging, content)
}

// checkUnused fails if a volume has files, or if a container may write some.
func (im importer) checkUnused(ctx context.Context, name, content string) error {
	users, err := im.Imports.VolumeUsers(ctx, []string{name})
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return api.Errorf(api.CodeConflict, "container %s uses the volume: stop it", users[0].Container)
	}
	hasFiles, err := tree.HasData(ctx, content)
	if err == nil && hasFiles {
		return api.Errorf(api.CodeConflict, "the volume has files already, and orch does not overwrite them")
	}
	return err
}

// stage copies all sources to the missing directory staging, and flushes it.
func (im importer) stage(ctx context.Context, v *api.VolumeImport, staging string) error {
	var paths []string
	var bytes int64
	for _, s := range v.Sources {
		from, size, err := im.find(ctx, s)
		if err != nil {
			return err
		}
		if size.IsFile && s.Subpath == "" {
			return api.Errorf(api.CodeInvalid, "%v is no directory: mount the volume with a subpath", s)
		}
		paths = append(paths, from)
		bytes += size.Bytes
	}
	if err := tree.CheckRoom(filepath.Dir(staging), bytes); err != nil {
		return err
	}
	for i, s := range v.Sources {
		to, err := makeWay(staging, s.Subpath)
		if err != nil {
			return fmt.Errorf("make room for %v in the volume: %w", s, err)
		}
		if err := tree.Copy(ctx, paths[i], to); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// makeWay returns the missing path of a subpath in staging, and makes its parents. An earlier source may have left an empty
// mount point there. It may also have a symbolic link on the way, which could lead anywhere on the node.
func makeWay(staging, subpath string) (string, error) {
	to := staging
	for part := range strings.FieldsFuncSeq(filepath.Clean("/"+subpath), func(r rune) bool { return r == '/' }) {
		if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", err
		}
		to = filepath.Join(to, part)
		if info, err := os.Lstat(to); err == nil && !info.IsDir() {
			return "", fmt.Errorf("%s is no directory", strings.TrimPrefix(to, staging+"/"))
		}
	}
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return to, nil
}

// find returns the path of a source without symbolic links, and its size.
func (im importer) find(ctx context.Context, s api.ImportSource) (string, feature.SourceSize, error) {
	from, err := im.Imports.SourcePath(ctx, s)
	if err != nil {
		return "", feature.SourceSize{}, err
	}
	from, err = filepath.EvalSymlinks(from) // as the engine does for a bind mount
	if err != nil {
		return "", feature.SourceSize{}, err
	}
	info, err := os.Stat(from)
	if err != nil {
		return "", feature.SourceSize{}, err
	}
	if !info.IsDir() {
		return from, feature.SourceSize{Bytes: info.Size(), IsFile: true}, nil
	}
	bytes, err := tree.Usage(ctx, from)
	return from, feature.SourceSize{Bytes: bytes}, err
}

func (im importer) measure(ctx context.Context, s *api.ImportSource) (*feature.SourceSize, error) {
	_, size, err := im.find(ctx, *s)
	return &size, err
}
