package docker

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Anonymous volumes come from an image's VOLUME and from mounts without a source. Each
// belongs to a slot of a service, and the slot's next task on this node reuses it, as
// `docker compose up` does for the next container. The volume's name is a hash of the slot
// and the target, and looks like any anonymous volume's.

// anonymousVolume returns the name and the labels of the anonymous volume that t's slot has
// at m's target.
func (c *Config) anonymousVolume(t *api.Task, m *api.Mount) (name string, labels map[string]string) {
	target, slot := path.Clean(m.Target), strconv.Itoa(t.Slot)
	key := strings.Join([]string{c.ClusterID, string(c.Node), string(t.ServiceID), slot, target}, "\x00")
	sum := sha256.Sum256([]byte(key))
	name = hex.EncodeToString(sum[:])
	labels = c.volumeLabels(t, &api.Mount{Source: name, Labels: m.Labels})
	labels[LabelService], labels[LabelServiceID], labels[LabelSlot], labels[LabelTarget] = t.ServiceName, string(t.ServiceID), slot, target
	return name, labels
}

// imageMounts returns an anonymous volume for each VOLUME of the image whose path is not in
// mounts.
func (e *Engine) imageMounts(t *api.Task, volumes map[string]struct{}, mounts []mount.Mount) []mount.Mount {
	taken := map[string]bool{"/": true}
	for _, m := range mounts {
		taken[path.Clean(m.Target)] = true
	}
	var more []mount.Mount
	for _, target := range api.SortedKeys(volumes) {
		if taken[path.Clean(target)] || !path.IsAbs(target) {
			continue // the engine reports invalid paths
		}
		taken[path.Clean(target)] = true
		name, labels := e.cfg.anonymousVolume(t, &api.Mount{Target: target})
		more = append(more, mount.Mount{Type: mount.TypeVolume, Source: name, Target: target, VolumeOptions: &mount.VolumeOptions{Labels: labels}})
	}
	return more
}

// anonymousTargets lists, for users, the paths at which a container has anonymous volumes.
func anonymousTargets(mounts []container.MountPoint) string {
	var targets []string
	for _, m := range mounts {
		if m.Type == mount.TypeVolume && anonymous.MatchString(m.Name) {
			targets = append(targets, m.Destination)
		}
	}
	slices.Sort(targets)
	return strings.Join(targets, ", ")
}

// keptAnonymous is how long an anonymous volume is kept after its slot was removed. Users
// need time to notice that the data was important.
const keptAnonymous = 3 * 24 * time.Hour

// SweepVolumes removes anonymous volumes whose slot was removed more than keptAnonymous
// ago. A slot that is created again before that reuses its volume.
func (e *Engine) SweepVolumes(ctx context.Context, now time.Time, exists func(service api.ServiceID, slot int) bool) error {
	const op = "remove old anonymous volumes"
	res, err := e.cli().VolumeList(ctx, client.VolumeListOptions{Filters: e.cfg.filter(LabelTarget).Add("dangling", "true")})
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	gone := map[string]bool{}
	for _, v := range res.Items {
		slot, err := strconv.Atoi(v.Labels[LabelSlot])
		gone[v.Name] = err == nil && !exists(api.ServiceID(v.Labels[LabelServiceID]), slot)
	}
	due, err := e.cfg.noteGone(gone, now)
	for _, name := range due {
		err = errors.Join(err, e.removeVolume(ctx, name))
	}
	return dockerd.Wrap(op, err)
}

// noteGone records since when each volume has had no slot, as the modification time of a
// file per volume. It returns the volumes that are due for removal.
func (c *Config) noteGone(gone map[string]bool, now time.Time) (due []string, err error) {
	entries, _ := os.ReadDir(c.VolumeDir) // the directory may not exist yet
	noted := map[string]bool{}
	for _, entry := range entries {
		name := entry.Name()
		info, infoErr := entry.Info()
		if infoErr != nil || !gone[name] {
			err = errors.Join(err, os.Remove(filepath.Join(c.VolumeDir, name)))
			continue
		}
		noted[name] = true
		if now.Sub(info.ModTime()) >= keptAnonymous {
			due = append(due, name)
		}
	}
	for name := range gone {
		if gone[name] && !noted[name] {
			err = errors.Join(err, c.noteNow(name, now))
		}
	}
	return due, err
}

func (c *Config) noteNow(name string, now time.Time) error {
	note := filepath.Join(c.VolumeDir, name)
	return errors.Join(os.MkdirAll(c.VolumeDir, 0o700), os.WriteFile(note, nil, 0o600), os.Chtimes(note, now, now))
}

// purgeAnonymous removes all anonymous volumes of this node's tasks.
func (e *Engine) purgeAnonymous(ctx context.Context) error {
	res, err := e.cli().VolumeList(ctx, client.VolumeListOptions{Filters: e.cfg.filter(LabelTarget)})
	for _, v := range res.Items {
		err = errors.Join(err, e.removeVolume(ctx, v.Name))
	}
	return errors.Join(err, os.RemoveAll(e.cfg.VolumeDir))
}

// removeVolume removes a volume unless a container uses it.
func (e *Engine) removeVolume(ctx context.Context, name string) error {
	_, err := e.cli().VolumeRemove(ctx, name, client.VolumeRemoveOptions{})
	if cerrdefs.IsNotFound(err) || cerrdefs.IsConflict(err) {
		return nil
	}
	return err
}
