package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
	"github.com/orch-dev/orch/pkg/rpc"
)

// loaderGrace is the least time that a database has to shut down after a load.
const loaderGrace = 5 * time.Minute

// staging is the restore of one backup into a scratch volume.
type staging struct {
	order   string // the ID of the work on the node; may be empty
	node    api.NodeID
	volume  string // that the content is meant for
	slot    int
	scratch string
	backup  *api.VolumeBackup
	compare bool // a test restore
}

// stage fills a scratch volume with a backup's content.
func (s *server) stage(ctx context.Context, st staging, report func(*api.Progress) error) error {
	from, err := findStore(s.Replica.Snapshot(), st.backup.Store)
	if err != nil {
		return err
	}
	release, err := s.locks.share(ctx, st.backup.Store)
	if err != nil {
		return err
	}
	defer release()
	access, err := from.accessFor(s.Replica.Snapshot(), st.node)
	if err != nil {
		return err
	}
	req := &api.StageRequest{Scratch: st.scratch, Store: access, Backup: *st.backup, Compare: st.compare}
	if st.backup.Dump == "" {
		return runOrder(ctx, s, st.node, st.order, api.CallStageBackup, req, report)
	}
	loaded, err := s.resume(ctx, st.node, st.order, report)
	if !loaded {
		err = s.load(ctx, st, req, report)
	}
	if err != nil {
		return err
	}
	return s.finishLoad(ctx, st, report)
}

// load runs a loader on empty scratch volumes, and has its node load the dump. After an error, the sweep removes
// the loader.
func (s *server) load(ctx context.Context, st staging, empty *api.StageRequest, report func(*api.Progress) error) error {
	if err := s.removeLoader(ctx, st, planKill); err != nil { // of an earlier leader
		return err
	}
	spec, dump, err := newCatalog(s.Replica.Snapshot()).loader(st)
	if err != nil {
		return err
	}
	for _, name := range scratchVolumes(&spec) {
		one := *empty
		one.Scratch = name
		if err := runOrder(ctx, s, st.node, "", api.CallStageBackup, &one, report); err != nil {
			return err
		}
	}
	if err := report(&api.Progress{Step: "starting an empty database for " + st.volume}); err != nil {
		return err
	}
	task, err := s.startLoader(ctx, st, spec, "the task that loads the dump", report)
	if err != nil {
		return err
	}
	return runOrder(ctx, s, st.node, st.order, api.CallLoadDump, &api.LoadDumpRequest{Task: task, Store: empty.Store, Backup: *st.backup, Dump: *dump}, report)
}

// scratchVolumes returns the scratch volumes of a loader.
func scratchVolumes(loader *api.ServiceSpec) []string {
	names := []string{loader.Name}
	for _, m := range loader.Task.Mounts {
		if scratchOwner(m.Source) != "" && !slices.Contains(names, m.Source) {
			names = append(names, m.Source)
		}
	}
	return names
}

// startLoader creates a loader, and returns its task when that is ready. Errors call the task what.
func (s *server) startLoader(ctx context.Context, st staging, spec api.ServiceSpec, what string, report func(*api.Progress) error) (task api.TaskID, _ error) {
	id := api.ServiceID(s.NewID())
	_, err := s.Replica.CommitPlan(ctx, func(*api.Snapshot) ([]api.Change, error) {
		now := s.Timestamp()
		return []api.Change{{Service: &api.Service{ID: id, Spec: spec, CreatedAt: now, UpdatedAt: now}}}, nil
	})
	if err != nil {
		return "", err
	}
	err = s.onNode(ctx, st.node, func(ctx context.Context, _ *api.Node) error {
		task, err = s.awaitLoader(ctx, id, what, report)
		return err
	})
	return task, err
}

// finishLoad stops the loader, and checks its result.
func (s *server) finishLoad(ctx context.Context, st staging, report func(*api.Progress) error) error {
	if !st.compare {
		if err := s.checkRestore(ctx, st); err != nil {
			return err
		}
	}
	if err := report(&api.Progress{Step: "shutting down the loaded database of " + st.volume}); err != nil {
		return err
	}
	if err := s.removeLoader(ctx, st, planShutdown); err != nil {
		return err
	}
	err := s.attend(ctx, st.node, "", func(ctx context.Context, c *rpc.Client) error {
		sizes, err := rpc.Do(ctx, c, api.CallVolumeSizes, &api.VolumeNames{Names: []string{st.scratch}})
		if err == nil && len(sizes.Empty) > 0 {
			return api.Errorf(api.CodeConflict, "the dump was loaded, but the database has written nothing to the volume %s: "+
				"mount the volume at the database's data directory, deploy, and try again", st.volume)
		}
		return err
	})
	if err != nil || !st.compare {
		return err
	}
	return s.startOnResult(ctx, st, report)
}

// awaitLoader returns the loader's task when it is ready. It reports why a started task is not, such as a failed health check.
func (s *server) awaitLoader(ctx context.Context, id api.ServiceID, what string, report func(*api.Progress) error) (task api.TaskID, _ error) {
	waits := "it has no task"
	limited, cancel := context.WithTimeout(ctx, loaderStart)
	defer cancel()
	err := s.Replica.Await(limited, func(snap *api.Snapshot) (bool, error) {
		if snap.Services[id] == nil {
			return false, errors.New("the service that loads the dump was removed")
		}
		for _, t := range find.Tasks(snap, id) {
			task, waits = t.ID, fmt.Sprintf("it is %s. %s", t.Status.State, cmp.Or(t.Status.Message, t.Reason))
			switch {
			case !t.IsLive():
				return false, fmt.Errorf("%s has ended (%s): %s", what, t.Status.State, t.Status.Message)
			case scheduler.Unplaceable(t):
				return false, fmt.Errorf("%s cannot start: %s", what, t.Reason)
			case t.IsRunning():
				return true, nil
			case t.Status.State == api.TaskStarting && t.Status.Message != "":
				return false, report(&api.Progress{Step: fmt.Sprintf("waiting up to %s for %s: %s", overview.Duration(loaderStart), what, t.Status.Message)})
			}
		}
		return false, nil
	})
	if limited.Err() != nil && ctx.Err() == nil {
		return "", fmt.Errorf("%s is not ready after %v: %s", what, loaderStart, waits)
	}
	return task, err
}

// loaderStart limits the start of a loader, with the pull of its image.
const loaderStart = 30 * time.Minute

// planShutdown removes a loader, and gives its database time to shut down.
func planShutdown(_ *api.Snapshot, loader *api.Service) []api.Change {
	return []api.Change{{Service: loader, Delete: true}}
}

// planKill removes a loader whose data is not needed. A database that is still initializing ignores its stop signal,
// and would use up loaderGrace.
func planKill(snap *api.Snapshot, loader *api.Service) []api.Change {
	changes := planShutdown(snap, loader)
	for _, t := range find.Tasks(snap, loader.ID) {
		next := *t
		next.Spec.StopGrace = time.Second
		changes = append(changes, api.Change{Task: &next})
	}
	return changes
}

// removeLoader removes the loader of a scratch volume, if there is one, and waits for the end of its task.
func (s *server) removeLoader(ctx context.Context, st staging, plan func(*api.Snapshot, *api.Service) []api.Change) error {
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if svc := snap.ServiceByName(st.scratch); svc != nil {
			return plan(snap, svc), nil
		}
		return nil, nil
	})
	if err != nil {
		return err
	}
	return s.onNode(ctx, st.node, func(ctx context.Context, _ *api.Node) error {
		return s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { return len(tasksWith(snap, st.scratch, st.node)) == 0, nil })
	})
}
