package backups

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// startTransfer stores the transfer that a request asks for. runTransfers does the work.
func (s *server) startTransfer(ctx context.Context, req *api.TransferRequest) (*api.Transfer, error) {
	found, err := s.findForeignBackups(ctx, req.Stack)
	if err != nil {
		return nil, err
	}
	id := s.newID()
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Transfer, error) {
		t, changes, err := prepareWith(found, snap, req, id, s.Timestamp())
		if err == nil && len(changes) > 0 {
			err = checkDirection(snap, t, api.ConsentIn(ctx), req.DryRun)
		}
		if err != nil {
			return nil, nil, err
		}
		if req.DryRun && len(changes) > 0 {
			t.ID, changes = "", nil
		}
		return changes, t, nil
	})
}

// watchInterval is the interval at which a watch looks at a transfer.
const watchInterval = 50 * time.Millisecond

// watchTransfer sends a transfer whenever it has changed. It is sent as done once its tasks are free to start,
// and its volumes have their stamps.
func (s *server) watchTransfer(ctx context.Context, ref *api.TransferRef, send func(*api.Transfer) error) error {
	ctx, stop := s.whileLeading(ctx)
	defer stop()
	var sent *api.Transfer
	for ; ctx.Err() == nil; wait.Sleep(ctx, watchInterval) {
		snap := s.Replica.Snapshot()
		t, err := findTransfer(snap, ref)
		if err != nil {
			return err
		}
		ref = &api.TransferRef{ID: t.ID}
		if t.Phase.Ended() && isHeld(snap, t) {
			continue
		}
		if t.Phase == api.TransferDone {
			s.awaitStamps(ctx, t)
		}
		if t.Phase.Ended() {
			return send(t)
		}
		s.With(claim{claimScratch, t.ID}, func(p *api.Progress) { t.Progress = *p })
		if t.Error != "" {
			t.Progress = api.Progress{Step: "trying again: " + t.Error}
		}
		if !reflect.DeepEqual(t, sent) {
			if err := send(t); err != nil {
				return err
			}
		}
		sent = t
	}
	return context.Cause(ctx)
}

// stampPatience limits the wait for the stamps of a transfer. The leader sends them again if they do not arrive.
const stampPatience = 2 * time.Second

// awaitStamps returns when the target of a transfer has stamped its volumes. Before that, a cluster that is restored
// to an earlier state would go back to the old copies without asking.
func (s *server) awaitStamps(ctx context.Context, t *api.Transfer) {
	ctx, cancel := context.WithTimeout(ctx, stampPatience)
	defer cancel()
	wait.Poll(ctx, watchInterval, func() bool {
		snap := s.Replica.Snapshot()
		missing := volume.Read(snap).MissingStamps()
		return !slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool {
			target := snap.Nodes[t.TargetOf(v)]
			if target == nil || v.Mirrored {
				return false
			}
			_, lacksStamp := missing[target.ID][v.Name]
			return lacksStamp || !target.Info.HasVolume(v.Name)
		})
	})
}

func isHeld(snap *api.Snapshot, t *api.Transfer) bool {
	return slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool {
		hold, _ := api.VolumeHolds.Get(snap, v.Name)
		return hold != nil && hold.Transfer == t.ID
	})
}

func findTransfer(snap *api.Snapshot, ref *api.TransferRef) (*api.Transfer, error) {
	if ref.ID == "" {
		if t := volume.Read(snap).Transfer(ref.Volume); t != nil && ref.Volume != "" {
			return t, nil
		}
		return nil, api.Errorf(api.CodeNotFound, "volume %s is not being restored or moved", ref.Volume)
	}
	t, err := transferRecords.Get(snap, ref.ID)
	if t == nil && err == nil {
		return nil, api.Errorf(api.CodeNotFound, "the restore or move has ended a while ago: `orch volume ls` shows where the volumes are")
	}
	return t, err
}

// cancelTransfer ends a transfer that has not changed a volume yet, or that cannot finish.
func (s *server) cancelTransfer(ctx context.Context, ref *api.TransferRef) (*api.Transfer, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Transfer, error) {
		t, err := findTransfer(snap, ref)
		switch {
		case err != nil, t.Phase.Ended():
			return nil, t, err
		case t.Phase == api.TransferInstalling && t.Error == "":
			return nil, nil, api.Errorf(api.CodeConflict, "the %s is almost done, and cannot be canceled: afterwards, `orch volume use` returns to the previous content", volume.Describe(t))
		}
		t.Warnings = nil
		if mustFinish(snap, t) {
			t.Warnings = []string{"some volumes may have their new content already: restore them again before you rely on them"}
		}
		changes := fail(snap, t, "it was canceled", s.Timestamp())
		put, err := transferRecords.Put(snap, t.ID, t)
		return append(changes, put...), t, err
	})
}
