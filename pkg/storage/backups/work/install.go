package work

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Docker cannot rename volumes, so an installation exchanges their directories, each time atomically:
//
//	                     Staged  Kept      Volume
//	at first             next    empty     previous
//	Staged with Kept     empty   next      previous
//	Kept with Volume     empty   previous  next
//
// So the previous content is never in a scratch volume. Without previous content, Staged is exchanged with Volume.
// A receipt has the inode of the next content, and a repeated request continues from wherever that inode is.

// receiptName is a file beside the volume's content. Docker removes it with the volume.
const receiptName = "orch-install.json"

type receipt struct {
	Staged string `json:"staged"`
	Kept   string `json:"kept"`
	Inode  uint64 `json:"inode"`
}

// installation is an Install that has passed its checks.
type installation struct {
	api.Install
	on   *Machine
	dirs map[string]string // of the volumes that exist, by name
	// route has the volumes that the next content still passes, starting with the one that has it.
	route []string
}

func (w *Worker) installVolumes(ctx context.Context, req *api.InstallRequest) (*api.VolumeNames, error) {
	var names []string
	for _, v := range req.Volumes {
		for _, name := range []string{v.Volume, v.Staged, v.Kept} {
			if name == "" || slices.Contains(names, name) {
				return nil, api.Errorf(api.CodeInvalid, "install volume %s: the name %q is empty or used twice", v.Volume, name)
			}
			names = append(names, name)
		}
	}
	w.orders.endOn(names...)
	_, release, err := w.claims.Start(ctx, names...)
	if err != nil {
		return nil, err
	}
	defer release()
	defer w.sizes.forget(names...)
	installations, err := w.checkInstall(ctx, req)
	if err != nil && w.hasBegun(ctx, req) {
		return nil, api.Errorf(api.CodeInternal, "%v", err) // a refusal would say that nothing has changed
	} else if err != nil {
		return nil, err
	}
	for _, step := range w.installSteps(ctx, installations) {
		if err := step(); err != nil {
			return nil, fmt.Errorf("install volumes on node %s: %w", w.Hostname, err)
		}
	}
	kept := &api.VolumeNames{}
	for _, in := range installations {
		if in.dirs[in.Kept] != "" {
			kept.Names = append(kept.Names, in.Kept)
		}
	}
	return kept, nil
}

func (w *Worker) installation(ctx context.Context, v api.Install) (*installation, error) {
	in := &installation{Install: v, on: w.machine(), dirs: map[string]string{}}
	for _, name := range []string{v.Volume, v.Staged, v.Kept} {
		if dir, err := w.Engine.VolumePath(ctx, name); err == nil {
			in.dirs[name] = dir
		} else if api.CodeOf(err) != api.CodeNotFound {
			return nil, err
		}
	}
	if _, err := in.on.Inode(in.dirs[v.Volume]); in.dirs[v.Volume] != "" && errors.Is(err, fs.ErrNotExist) { // only a mirror was mounted there
		delete(in.dirs, v.Volume)
		return in, w.Engine.RemoveVolume(ctx, v.Volume)
	}
	return in, nil
}

// hasBegun reports whether an earlier attempt has given one of the volumes its next content.
func (w *Worker) hasBegun(ctx context.Context, req *api.InstallRequest) bool {
	return len(req.Volumes) > 1 && slices.ContainsFunc(req.Volumes, func(v api.Install) bool {
		in, err := w.installation(ctx, v)
		if err != nil {
			return false
		}
		holder, _ := in.holder()
		return holder == v.Volume
	})
}

// checkInstall finds out what is left to do, and changes no content.
func (w *Worker) checkInstall(ctx context.Context, req *api.InstallRequest) ([]*installation, error) {
	var installations []*installation
	var changing []string
	for _, v := range req.Volumes {
		in, err := w.installation(ctx, v)
		if err != nil {
			return nil, err
		}
		if err := in.findRoute(); err != nil {
			return nil, fmt.Errorf("install volume %s on node %s: %w", v.Volume, w.Hostname, err)
		}
		if len(in.route) > 1 {
			changing = append(changing, in.route...)
		}
		installations = append(installations, in)
	}
	if len(changing) == 0 {
		return installations, nil
	}
	users, err := w.Engine.VolumeUsers(ctx, changing)
	if len(users) > 0 {
		return nil, api.Errorf(api.CodeConflict, "container %s on node %s uses volume %s; stop the container first", users[0].Container, w.Hostname, users[0].Volume)
	}
	return installations, err
}

func (in *installation) findRoute() error {
	holder, err := in.holder()
	if err != nil {
		return err
	}
	filled := map[string]bool{}
	for name, dir := range in.dirs {
		empty, err := in.on.Empty(dir)
		if name == in.Staged && errors.Is(err, fs.ErrNotExist) {
			return api.Errorf(api.CodeConflict, "volume %s has no content yet. If it gets the files of a former mirror, wait until they are copied, and start again", name)
		}
		if err != nil {
			return err
		}
		filled[name] = !empty
	}
	switch {
	case holder != in.Staged && filled[in.Staged]:
		return api.Errorf(api.CodeConflict, "volume %s was filled again after its content was installed; start again", in.Staged)
	case holder == in.Volume:
		in.route = []string{in.Volume}
		return nil
	case holder == in.Kept:
		in.route = []string{in.Kept, in.Volume}
	case in.dirs[in.Staged] == "":
		return api.Errorf(api.CodeNotFound, "volume %s with the next content does not exist; start again", in.Staged)
	case filled[in.Kept]:
		return api.Errorf(api.CodeConflict, "volume %s for the previous content exists already; remove it, or start again", in.Kept)
	case filled[in.Volume]:
		in.route = []string{in.Staged, in.Kept, in.Volume}
	default:
		in.route = []string{in.Staged, in.Volume}
	}
	var others []string
	for _, name := range in.route[1:] {
		if dir := in.dirs[name]; dir != "" {
			others = append(others, dir)
		}
	}
	return in.on.CheckSwap(in.dirs[holder], others...)
}

// holder returns the volume that has the next content: Staged, unless an earlier attempt has moved it.
func (in *installation) holder() (string, error) {
	if in.dirs[in.Volume] == "" {
		return in.Staged, nil
	}
	data, err := in.on.ReadFile(in.receiptPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	var r receipt
	// A receipt is on disk before the first exchange, so a torn one means that nothing has moved.
	if json.Unmarshal(data, &r) != nil || r.Staged != in.Staged || r.Kept != in.Kept {
		return in.Staged, nil
	}
	for name, dir := range in.dirs {
		if inode, err := in.on.Inode(dir); err != nil || inode == r.Inode {
			return name, err
		}
	}
	return in.Staged, nil
}

func (in *installation) receiptPath() string {
	return filepath.Join(filepath.Dir(in.dirs[in.Volume]), receiptName)
}

// installSteps returns the work in order. The daemon may die after any step. All volumes are prepared before the
// first exchange, because a full disk can only stop the preparation.
func (w *Worker) installSteps(ctx context.Context, installations []*installation) []func() error {
	var prepare, exchange, finish []func() error
	for _, in := range installations {
		for i, name := range in.route[1:] {
			prepare = append(prepare, func() error { return w.createForInstall(ctx, in, name) })
			exchange = append(exchange, func() error { return in.on.Swap(in.dirs[in.route[i]], in.dirs[name]) })
		}
		if in.route[0] == in.Staged {
			prepare = append(prepare, in.writeReceipt, func() error { return in.on.Sync(in.dirs[in.Staged]) })
		}
		finish = append(finish, func() error { return w.finishInstall(ctx, in) })
	}
	return slices.Concat(prepare, exchange, finish)
}

func (w *Worker) createForInstall(ctx context.Context, in *installation, name string) (err error) {
	if name == in.Volume {
		in.dirs[name], err = w.Engine.CreateVolume(ctx, name, in.Stack, in.Labels)
	} else {
		in.dirs[name], err = w.Engine.CreateVolume(ctx, name, "", nil)
	}
	return err
}

func (in *installation) writeReceipt() error {
	inode, err := in.on.Inode(in.dirs[in.Staged])
	if err != nil {
		return err
	}
	data, err := json.Marshal(receipt{Staged: in.Staged, Kept: in.Kept, Inode: inode})
	if err != nil {
		return err
	}
	return in.on.WriteFile(in.receiptPath(), data, 0o600)
}

func (w *Worker) finishInstall(ctx context.Context, in *installation) error {
	if err := in.on.SyncName(in.dirs[in.Volume]); err != nil { // an earlier attempt may have died within its exchange
		return err
	}
	err := w.Engine.RemoveVolume(ctx, in.Staged)
	if api.CodeOf(err) == api.CodeConflict { // a stopped container has it; the service must not wait for that
		w.Log.Warn("an empty volume is left over", "volume", in.Staged, "error", err)
		return nil
	}
	return err
}

// deleteVolumes removes every volume that can be removed.
func (w *Worker) deleteVolumes(ctx context.Context, req *api.VolumeNames) (*api.Empty, error) {
	w.orders.endOn(req.Names...)
	_, release, err := w.claims.Start(ctx, req.Names...)
	if err != nil {
		return nil, err
	}
	defer release()
	defer w.sizes.forget(req.Names...)
	var errs []error
	for _, name := range req.Names {
		if w.MirrorIsMounted != nil && w.MirrorIsMounted(name) { // the engine would delete the mirror's files
			errs = append(errs, api.Errorf(api.CodeConflict, "node %s still has the mirror %s mounted: try again in a moment", w.Hostname, name))
			continue
		}
		errs = append(errs, w.Engine.RemoveVolume(ctx, name))
	}
	return &api.Empty{}, errors.Join(errs...)
}
