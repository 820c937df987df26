package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// backupsConfig gives the feature backups the model's stores and disks. Its orders and its installation are real.
func (d *daemon) backupsConfig() backups.Config {
	k := disk{d}
	return backups.Config{
		Hostname: d.name, Engine: k, Peers: d.peers, View: func() *api.Snapshot { return d.agent.View() }, Log: d.log,
		MirrorIsMounted: d.keeper.IsMounted, AwaitMirror: d.keeper.AwaitMount,
		Machine: &work.Machine{
			Open: func(access api.StoreAccess, patience time.Duration) (work.Repository, error) {
				return storeClient{d, access, patience}, restic.Validate(access.StoreLocation)
			},
			CheckStore: k.checkStore, Take: k.take, Stage: k.stage, Load: k.load, Pull: k.pull, Grant: k.grant, Sizes: k.sizes,
			Examine: func(context.Context, *work.ScratchRef) (*work.Scratch, error) { return &work.Scratch{}, nil },
			Empty:   k.empty, Inode: k.inode, Swap: k.swap, Sync: k.sync, SyncName: k.sync, ReadFile: k.readReceipt, WriteFile: k.writeReceipt,
			CheckSwap: k.checkSwap,
		},
	}
}

// passTime is the longest time in which a volume is read or written once.
const passTime = 3 * time.Second

func (k disk) store(access api.StoreAccess) storeClient {
	return storeClient{daemon: k.daemon, access: access}
}

// withCode is that of package work.
func withCode(err error) error {
	switch {
	case errors.Is(err, restic.ErrNoSnapshot):
		return api.Errorf(api.CodeNotFound, "%v", err)
	case errors.As(err, new(*restic.Error)):
		return api.Errorf(api.CodeConflict, "%v", err)
	}
	return err
}

func (k disk) checkStore(ctx context.Context, access *api.StoreAccess) (*api.Empty, error) {
	_, err := k.store(*access).ID(ctx)
	return &api.Empty{}, withCode(err)
}

// take backs up the files of all volumes at one moment, and then the dumps.
func (k disk) take(ctx context.Context, req *api.TakeRequest, send func(*api.BackupProgress) error) error {
	_ = send(&api.BackupProgress{Progress: api.Progress{Step: "uploading"}})
	made, err := k.takeAll(ctx, req)
	if err != nil {
		return withCode(err)
	}
	result := &api.BackupProgress{Backups: made}
	if k.data.loss != "" {
		result.Warnings = []string{"volume " + made[0].Volume + ": " + k.data.loss}
	}
	return send(result)
}

func (k disk) takeAll(ctx context.Context, req *api.TakeRequest) (made []api.VolumeBackup, _ error) {
	defer k.enter()()
	var files []*snapshot
	var all []*snapshot
	for _, v := range req.Volumes {
		if _, err := k.find(ctx, v.Name); err != nil {
			return nil, err
		}
		sn := &snapshot{Snapshot: restic.Snapshot{Host: k.name, Tags: restic.Tags{
			Orch: true, Cluster: req.Cluster, Volume: v.Name, Slot: v.Slot, Set: req.Set, Generation: v.Generation, Keep: v.Keep, Empty: k.data.noFiles,
		}}}
		if all = append(all, sn); v.Dump != nil {
			continue
		}
		draft := &snapshot{Snapshot: sn.Snapshot}
		draft.Time, draft.Tags.Orch, draft.Tags.Draft = k.wallTime(), false, true
		if err := k.store(v.Store).save(ctx, draft); err != nil {
			return nil, err
		}
		files = append(files, sn)
	}
	if err := k.readFiles(ctx, files); err != nil {
		return nil, err
	}
	for i, v := range req.Volumes {
		sn := all[i]
		if err := k.readDump(ctx, v, sn); err != nil {
			return nil, err
		}
		if err := k.store(v.Store).save(ctx, sn); err != nil {
			return nil, err
		}
		b := api.VolumeBackup{ID: sn.ID, Volume: v.Name, At: sn.Time, VolumeEmpty: sn.Tags.Empty}
		if !b.VolumeEmpty || v.Dump != nil {
			b.Bytes = max(sn.rows.bytes(), 1)
		}
		made = append(made, b)
	}
	return made, nil
}

func (m *machine) wallTime() time.Time { return m.clock.Now().Round(0).UTC() }

// readFiles fills snapshots while the volumes' writers are paused. It tries again if a writer starts or stops meanwhile.
func (k disk) readFiles(ctx context.Context, snapshots []*snapshot) (err error) {
	if len(snapshots) == 0 {
		return nil
	}
	for attempt := range time.Duration(3) {
		if !k.sleep(ctx, attempt*3*time.Second) {
			return context.Cause(ctx)
		}
		if err = k.readInPause(ctx, snapshots); api.CodeOf(err) != api.CodeConflict || err == nil {
			break
		}
	}
	return err
}

func (k disk) readInPause(ctx context.Context, snapshots []*snapshot) error {
	if err := k.ask(ctx, "pause", quick, func() error { return nil }); err != nil {
		return err
	}
	var names []string
	for _, sn := range snapshots {
		content := k.engine.contentOf(sn.Tags.Volume)
		if content == nil {
			return fmt.Errorf("volume %s has vanished", sn.Tags.Volume)
		}
		content.paused = true
		defer func() { content.paused = false }()
		names, sn.rows, sn.Time = append(names, sn.Tags.Volume), content.newest, k.wallTime()
	}
	writers := k.engine.writers(names...)
	if err := k.toil(ctx, "pause", passTime/4); err != nil {
		return err
	}
	if !slices.Equal(writers, k.engine.writers(names...)) {
		return api.Errorf(api.CodeConflict, "a container that writes to %s has started or stopped during the pause", names[0])
	}
	return nil
}

// readDump fills the snapshot of a volume that has a dump command.
func (k disk) readDump(ctx context.Context, v api.TakeVolume, sn *snapshot) error {
	if v.Dump == nil {
		return nil
	}
	sn.Time, sn.Tags.Dump = k.wallTime(), v.Dump.Kind
	var content *directory
	err := k.inTask(ctx, v.Task, func(*container) {
		if content = k.engine.contentOf(v.Name); content != nil {
			sn.rows = content.newest
		}
	})
	if err == nil && content == nil { // its mirror has ended
		return errBadDisk
	}
	return err
}

// inTask runs a command in a task. The command takes time, and fails if the task ends meanwhile.
func (k disk) inTask(ctx context.Context, id api.TaskID, begin func(*container)) error {
	c, err := k.runningTask(ctx, id)
	if err != nil {
		return err
	}
	run := c.runs
	if c.isRunning() {
		begin(c)
	}
	if err := k.toil(ctx, "command", passTime); err != nil {
		return err
	}
	if !c.isRunning() || c.runs != run {
		return api.Errorf(api.CodeConflict, "the command in %s failed with exit code %d", c.task.Name(), exitKilled)
	}
	return nil
}

// stage leaves no scratch volume after a failure.
func (k disk) stage(ctx context.Context, req *api.StageRequest, _ func(*api.Progress) error) error {
	defer k.enter()()
	if err := k.remove(ctx, req.Scratch); err != nil {
		return err
	}
	err := k.restoreFiles(ctx, req)
	if err != nil && ctx.Err() == nil {
		err = errors.Join(err, k.remove(ctx, req.Scratch))
	}
	return withCode(err)
}

func (k disk) restoreFiles(ctx context.Context, req *api.StageRequest) error {
	if _, err := k.store(req.Store).read(ctx, req.Backup.ID, storeDelay); err != nil {
		return err
	}
	content, err := k.scratchWithRoom(ctx, req.Scratch)
	if err != nil || req.Backup.Dump != "" {
		return err
	}
	sn, err := k.store(req.Store).read(ctx, req.Backup.ID, passTime)
	if err != nil {
		return err
	}
	return k.complete(req.Scratch, content, sn.rows)
}

func (k disk) scratchWithRoom(ctx context.Context, name string) (*directory, error) {
	if k.data.fullDisks[k.machine] {
		return nil, api.Errorf(api.CodeConflict, "not enough space on %s", k.name)
	}
	return k.create(ctx, name, "")
}

// complete ends the filling of a scratch volume.
func (k disk) complete(name string, content *directory, rows *row) error {
	switch {
	case k.engine.contentOf(name) != content:
		return fmt.Errorf("volume %s has vanished", name)
	case k.data.fullDisks[k.machine]:
		return errDiskFull
	}
	content.newest, content.torn = rows, false
	return nil
}

// load fills the scratch volume of a loader, which has the loader's name.
func (k disk) load(ctx context.Context, req *api.LoadDumpRequest, _ func(*api.Progress) error) error {
	defer k.enter()()
	sn, err := k.store(req.Store).read(ctx, req.Backup.ID, storeDelay)
	if err != nil {
		return withCode(err)
	}
	var name string
	var content *directory
	err = k.inTask(ctx, req.Task, func(c *container) {
		name, content = c.task.ServiceName, k.engine.contentOf(c.task.ServiceName)
		content.torn = true
	})
	if err != nil {
		return err
	}
	return k.complete(name, content, sn.rows)
}

// permit is a grant to read a volume. It ends with its daemon.
type permit struct {
	api.VolumeGrant
	by      disk
	expires time.Time
}

func (k disk) grant(ctx context.Context, req *api.VolumeGrant) (*api.Granted, error) {
	defer k.enter()()
	content, err := k.source(ctx, req)
	if err != nil {
		return nil, err
	}
	k.data.permits[req.Token] = permit{*req, k, time.Now().Add(time.Minute)}
	if req.Final {
		return &api.Granted{At: req.Since}, nil
	}
	return &api.Granted{At: k.wallTime(), Bytes: content.newest.bytes()}, nil
}

// source returns a granted volume. For a final copy, no container may write to it.
func (k disk) source(ctx context.Context, g *api.VolumeGrant) (*directory, error) {
	content, err := k.find(ctx, g.Volume)
	if err == nil && !content.exists() {
		return nil, fmt.Errorf("the directory of volume %s is missing", g.Volume)
	}
	if writers := k.engine.writers(g.Volume); err == nil && g.Final && len(writers) > 0 {
		return nil, api.Errorf(api.CodeConflict, "container %s on node %s can still write to volume %s", writers[0].Container, k.name, g.Volume)
	}
	return content, err
}

var errCopyBroken = api.Errorf(api.CodeUnavailable, "the connection between the nodes failed")

// pull copies a volume of another machine. A copy is torn if a task has written meanwhile.
func (k disk) pull(ctx context.Context, req *api.PullVolumeRequest, _ func(*api.Progress) error) error {
	defer k.enter()()
	content, err := k.scratchWithRoom(ctx, req.Scratch)
	if err != nil {
		return err
	}
	p, granted := k.data.permits[req.Grant.Token]
	delete(k.data.permits, req.Grant.Token)
	if !granted || p.by.dead() || time.Now().After(p.expires) {
		return api.Errorf(api.CodeDenied, "the permission to read volume %s is unknown, used or expired", req.Grant.Volume)
	}
	from, err := p.by.source(ctx, &p.VolumeGrant)
	if err != nil {
		return err
	}
	rows := from.newest
	content.torn = true
	for copied := false; !copied; copied = !time.Now().Before(k.data.copiesEnd) {
		if err := k.toil(ctx, "copy", passTime); err != nil {
			return err
		}
	}
	if p.by.dead() || !k.reaches(k.machine, p.by.machine) {
		return errCopyBroken
	}
	if _, err := p.by.source(ctx, &p.VolumeGrant); err != nil {
		return err
	}
	if err := k.complete(req.Scratch, content, rows); err != nil {
		return err
	}
	content.torn = from.newest != rows
	return nil
}

// sizes calls no scratch volume empty: a database writes files also if it has no rows.
func (k disk) sizes(ctx context.Context, req *api.VolumeNames) (*api.VolumeSizes, error) {
	defer k.enter()()
	sizes := &api.VolumeSizes{Bytes: map[string]int64{}, Free: 1 << 30}
	for _, name := range req.Names {
		if strings.HasPrefix(name, api.ScratchPrefix) {
			if _, err := k.find(ctx, name); err != nil {
				return nil, err
			}
		}
		if content := k.engine.contentOf(name); content != nil {
			sizes.Bytes[name] = content.newest.bytes()
		}
	}
	return sizes, nil
}
