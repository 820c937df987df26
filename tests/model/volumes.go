package model

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/rpc"
	volumesfeature "github.com/orch-dev/orch/pkg/storage/volumes"
)

// volumes are an engine's named volumes.
type volumes map[string]*volume

// volume is a directory of the engine. Its content is in a subdirectory, and the other fields are files beside that.
type volume struct {
	stack   string
	driver  string
	options map[string]string
	content *directory
	beside  *directory     // on its way to become the content
	mount   *mirrorProcess // nil: no mirror is mounted here

	stamp     api.VolumeStamp
	stampedBy string // the cluster's ID
	stampedOn *directory
	receipt   []byte
}

// directory is the content of a volume. An installation exchanges directories between volumes.
type directory struct {
	inode   uint64
	newest  *row // nil: it has no rows
	torn    bool // a restore or a copy has not completed it
	written bool // a task has acknowledged rows here
	paused  bool // for a backup

	missing bool   // it stands for a directory that does not exist
	mirror  string // the ID of the mirror whose image has it
	unfolds string // the ID of the mirror from which it was copied
}

func (w *world) newDirectory() *directory {
	w.data.inodes++
	return &directory{inode: w.data.inodes}
}

func noDirectory() *directory { return &directory{missing: true} }

func (d *directory) exists() bool { return d != nil && !d.missing }

func (d *directory) isEmpty() bool { return d.newest == nil && !d.torn }

// createVolume returns a volume, and creates it if necessary.
func (e *engine) createVolume(stack string, as api.Mount) *volume {
	if e.volumes == nil {
		e.volumes = volumes{}
	}
	if e.volumes[as.Source] == nil {
		e.volumes[as.Source] = &volume{stack: stack, driver: as.Driver, options: as.DriverOptions, content: e.machine.newDirectory()}
		e.changed.Wake()
	}
	return e.volumes[as.Source]
}

// mount creates the volumes of a container.
func (e *engine) mount(c *container) {
	for _, mount := range c.task.Spec.Mounts {
		if mount.NamedVolume() {
			e.createVolume(c.task.Stack, mount)
		}
	}
}

// lacksDirectory names a container's volume that is only the place for a mirror; "": none is.
func (e *engine) lacksDirectory(c *container) string {
	for _, mount := range c.task.Spec.Mounts {
		if v := e.volumes[mount.Source]; v != nil && !v.content.exists() {
			return mount.Source
		}
	}
	return ""
}

// contentOf returns nil if the engine lacks the volume, or the volume its directory.
func (e *engine) contentOf(name string) *directory {
	if v := e.volumes[name]; v != nil && v.content.exists() {
		return v.content
	}
	return nil
}

// wipe stops the engine, and deletes all its data.
func (e *engine) wipe() {
	e.stop()
	clear(e.containers)
	for _, v := range api.Sorted(e.volumes) {
		v.mount.end()
	}
	clear(e.volumes)
	e.images = images{}
}

// describeVolumes adds the volumes to a node's info.
func (e *engine) describeVolumes(info *api.NodeInfo) {
	info.Stamps = map[string]api.VolumeStamp{}
	for _, name := range api.SortedKeys(e.volumes) {
		v := e.volumes[name]
		if api.OnFileServer(v.driver, v.options) {
			info.SharedVolumes = append(info.SharedVolumes, name)
			continue
		}
		info.Volumes = append(info.Volumes, name)
		if stamp, has := e.stampOf(v); has {
			info.Stamps[name] = stamp
		}
	}
}

// stampOf returns the stamp that the machine's cluster has given a volume. As in pkg/docker, the stamp does not count
// beside another directory that is empty.
func (e *engine) stampOf(v *volume) (api.VolumeStamp, bool) {
	hasGone := v.content != v.stampedOn && (!v.content.exists() || v.content.isEmpty())
	if v.stampedBy == "" || v.stampedBy != e.machine.identity.Cluster || hasGone {
		return api.VolumeStamp{}, false
	}
	return v.stamp, true
}

// hasLostStamp reports whether a volume is missing, or was made anew.
func (e *engine) hasLostStamp(name string) bool {
	v := e.volumes[name]
	return v == nil || v.stampedBy == ""
}

// holders returns the containers, in any state, that have a volume.
func (e *engine) holders(name string) []*container {
	return slices.DeleteFunc(api.Sorted(e.containers), func(c *container) bool {
		exists := c.state.Phase != api.ContainerNone || c.initializing
		return !exists || !slices.ContainsFunc(c.task.Spec.Mounts, func(m api.Mount) bool { return m.NamedVolume() && m.Source == name })
	})
}

// users returns the running containers that have one of the volumes.
func (e *engine) users(names ...string) (users []api.VolumeUser) {
	for _, name := range names {
		for _, c := range e.holders(name) {
			if c.isRunning() || c.initializing {
				users = append(users, api.VolumeUser{Volume: name, Container: c.task.Name(), Task: c.task.ID, Writes: c.writesTo(name)})
			}
		}
	}
	return users
}

// writers returns the users that may write.
func (e *engine) writers(names ...string) []api.VolumeUser {
	return slices.DeleteFunc(e.users(names...), func(u api.VolumeUser) bool { return !u.Writes })
}

func (c *container) writesTo(name string) bool {
	return slices.ContainsFunc(c.task.Spec.Mounts, func(m api.Mount) bool { return m.NamedVolume() && m.Source == name && !m.ReadOnly })
}

// removeVolume also removes the exited containers that have the volume.
func (e *engine) removeVolume(name string) error {
	if users := e.users(name); len(users) > 0 {
		return api.Errorf(api.CodeConflict, "volume %s is in use by container %s; remove the container first", name, users[0].Container)
	}
	for _, c := range e.holders(name) {
		c.state.Phase, c.state.ContainerID = api.ContainerNone, ""
		c.announce()
	}
	if v := e.volumes[name]; v != nil {
		if v.mount != nil {
			e.machine.violate(rowsKept, "%v deletes the volume %s, on which a mirror is mounted", e.machine, name)
		}
		e.machine.checkRemoval(name, v.content)
		delete(e.volumes, name)
		e.changed.Wake()
	}
	return nil
}

var errDiskFull = errors.New("no space left on device")

// volumeFeature returns the feature for volumes. The model answers what a node would read from its disk.
func (d *daemon) volumeFeature() feature.Feature {
	r := engineClient{d}
	f := volumesfeature.New(volumesfeature.Config{Engine: r, View: d.agent.View, Changed: d.agent.Changed, MirrorIsMounted: d.keeper.IsMounted, Log: d.log})
	serve := f.ServeNode
	f.ServeNode = func(mux *rpc.Mux) {
		serve(mux)
		rpc.Serve(mux, feature.CallPlaceFiles, r.placeFiles)
		rpc.Serve(mux, volumesfeature.CallImport, r.importVolume)
		rpc.Serve(mux, feature.CallMeasureSource, func(context.Context, *api.ImportSource) (*feature.SourceSize, error) {
			return &feature.SourceSize{}, nil
		})
	}
	return f
}

// placeFiles knows only whole volumes: the model has no paths.
func (r engineClient) placeFiles(ctx context.Context, place *database.Place) (*feature.PlaceFiles, error) {
	defer r.enter()()
	if place.Path != "" {
		return nil, api.Errorf(api.CodeUnavailable, "the model cannot look into %s", place)
	}
	var found feature.PlaceFiles
	err := r.ask(ctx, "look into "+place.Volume, quick, func() error {
		content := r.engine.contentOf(place.Volume)
		found.HasFiles = content != nil && !content.isEmpty()
		return nil
	})
	return &found, err
}

// importVolume only creates the volume: the model keeps no rows in paths or in anonymous volumes.
func (r engineClient) importVolume(ctx context.Context, req *volumesfeature.ImportRequest) (*api.Empty, error) {
	defer r.enter()()
	return &api.Empty{}, r.ask(ctx, "fill "+req.Import.Volume, quick, func() error {
		r.engine.createVolume(req.Import.Stack, api.Mount{Source: req.Import.Volume})
		return nil
	})
}

// The methods of volumes.Engine.

func (r engineClient) MadeVolumes(ctx context.Context, names []string) ([]api.MadeVolume, error) {
	defer r.enter()()
	var made []api.MadeVolume
	err := r.ask(ctx, "inspect volumes", quick, func() error {
		for _, name := range names {
			if v := r.engine.volumes[name]; v != nil {
				made = append(made, api.MadeVolume{Name: name, EngineName: name, Driver: "local", Options: v.options, Stack: v.stack})
			}
		}
		return nil
	})
	return made, err
}

// SweepVolumes does nothing: the model keeps no anonymous volumes.
func (engineClient) SweepVolumes(context.Context, time.Time, func(api.ServiceID, int) bool) error {
	return nil
}

// RefreshStamps does nothing: the model has no stamps of version 0.4, and its tasks never empty a directory.
func (engineClient) RefreshStamps(context.Context) error { return nil }

func (r engineClient) StampVolume(ctx context.Context, name string, stamp api.VolumeStamp) error {
	defer r.enter()()
	if err := r.ask(ctx, "stamp "+name, quick, func() error { return nil }); err != nil {
		return err
	}
	v := r.engine.volumes[name]
	if v == nil || r.dead() {
		return nil
	}
	if r.data.fullDisks[r.machine] {
		return errDiskFull
	}
	if old, _ := r.engine.stampOf(v); old.Number <= stamp.Number {
		v.stamp, v.stampedBy, v.stampedOn = stamp, r.identity.Cluster, v.content
	}
	return nil
}

func (r engineClient) WatchVolumes(ctx context.Context, changed func()) error {
	defer r.enter()()
	e := r.engine
	for start := e.starts; e.running && e.starts == start && ctx.Err() == nil; {
		known := len(e.volumes)
		changed()
		r.await(ctx, &e.changed, func() bool { return len(e.volumes) != known || !e.running || e.starts != start })
	}
	return errNoEngine
}
