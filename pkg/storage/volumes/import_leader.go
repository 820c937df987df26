package volumes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// importPauses are the pauses between the attempts of an import.
var importPauses = wait.Backoff{First: time.Second, Last: time.Minute, Factor: 2}

// runImports has the nodes carry out the imports, until ctx ends. All that it needs is in the state, and a node repeats
// no finished copy. So the next leader goes on with them.
func runImports(ctx context.Context, m *feature.Manager) {
	var workers sync.WaitGroup
	defer workers.Wait()
	started := map[string]bool{} // by ID
	for {
		var next *api.VolumeImport
		err := m.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
			all := volume.Imports(snap)
			if at := slices.IndexFunc(all, func(v *api.VolumeImport) bool { return !started[v.ID] }); at >= 0 {
				next = all[at]
			}
			return next != nil, nil
		})
		if err != nil {
			return
		}
		started[next.ID] = true
		workers.Go(func() { runImport(ctx, m, next) })
	}
}

// present returns an import as a state has it, or nil if it has ended.
func present(snap *api.Snapshot, v *api.VolumeImport) *api.VolumeImport {
	if now := volume.ImportOf(snap, v.Volume); now != nil && now.ID == v.ID {
		return now
	}
	return nil
}

// runImport tries an import until it has ended.
func runImport(ctx context.Context, m *feature.Manager, v *api.VolumeImport) {
	for failures := 1; ; failures++ {
		var snap *api.Snapshot
		err := m.Replica.Await(ctx, func(latest *api.Snapshot) (bool, error) {
			snap = latest
			now := present(snap, v)
			return now == nil || volume.MayCopy(snap, now), nil
		})
		if err != nil || present(snap, v) == nil {
			return
		}
		err = attemptImport(ctx, m, snap, v)
		if err == nil || ctx.Err() != nil {
			return
		}
		m.Log.Warn("cannot copy files into a volume", "volume", v.Volume, "from", v.From(), "err", err)
		if api.CodeOf(err) != api.CodeUnavailable {
			noteFailure(ctx, m, v, err)
		}
		wait.Sleep(ctx, importPauses.After(failures))
	}
}

// attemptImport calls the node, and stores the end of the import.
func attemptImport(ctx context.Context, m *feature.Manager, snap *api.Snapshot, v *api.VolumeImport) error {
	mirror := volume.Read(snap).Mirror(v.Volume)
	req := &ImportRequest{Import: *v, Labels: labelsOf(snap, v.Volume), Mirrored: mirror != nil && mirror.Made}
	isOvertaken := func(latest *api.Snapshot) (bool, error) {
		now := present(latest, v)
		return now == nil || !volume.MayCopy(latest, now), nil
	}
	call, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	watch.Go(func() {
		_ = m.Replica.Await(call, isOvertaken) // its only error is the end of the call
		cancel()
	})
	overtaken := api.Errorf(api.CodeUnavailable, "the node or the volume has changed meanwhile")
	if _, err := rpc.Do(call, m.Peers.Node(snap.Nodes[v.Node]), CallImport, req); call.Err() != nil {
		return overtaken
	} else if err != nil {
		return err
	}
	_, err := m.Replica.CommitPlan(call, func(latest *api.Snapshot) ([]api.Change, error) {
		if is, _ := isOvertaken(latest); is || volume.Read(latest).IsMirrored(v.Volume) != req.Mirrored {
			return nil, overtaken
		}
		return volume.PlanImported(latest, v), nil
	})
	if err != nil && present(m.Replica.Snapshot(), v) != nil {
		return api.Errorf(api.CodeUnavailable, "store the end of the copy: %v", err)
	}
	m.Log.Info("files copied into a volume", "volume", v.Volume, "from", v.From())
	return nil
}

// labelsOf returns the labels with which a task would create a volume.
func labelsOf(snap *api.Snapshot, name string) map[string]string {
	for _, svc := range api.Sorted(snap.Services) {
		for _, m := range svc.Spec.Task.Mounts {
			if m.NamedVolume() && m.Source == name {
				return m.Labels
			}
		}
	}
	return nil
}

// maxFailure limits the stored error, in characters. cp prints a line for each file.
const maxFailure = 400

func noteFailure(ctx context.Context, m *feature.Manager, v *api.VolumeImport, failure error) {
	_, err := m.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		now := present(snap, v)
		if now == nil {
			return nil, nil
		}
		now.Failure = fmt.Sprintf("%.*s", maxFailure, failure.Error())
		return api.VolumeImports.Put(snap, now.Volume, now)
	})
	if err != nil && ctx.Err() == nil {
		m.Log.Warn("cannot store the failure of a copy", "volume", v.Volume, "err", err)
	}
}
