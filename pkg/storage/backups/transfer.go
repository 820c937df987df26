package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A transfer changes no volume that tasks use before its last phase. Each phase can be repeated from its start, and
// then finds its orders on the nodes again. So a new leader needs only the record.

// errEnded: the transfer's record was ended by a user, or by another transfer.
var errEnded = errors.New("the transfer has ended")

// runTransfers runs each transfer that has not ended.
func (s *server) runTransfers(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	_ = s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { // until ctx ends
		all, _ := transferRecords.All(snap) // problems reports the error
		for id, t := range all {
			if !t.Phase.Ended() {
				s.background(ctx, &jobs, []claim{{claimScratch, id}}, func(ctx context.Context) { s.runTransfer(ctx, id) })
			}
		}
		return false, nil
	})
}

func (s *server) runTransfer(ctx context.Context, id string) {
	for ctx.Err() == nil {
		t, _ := transferRecords.Get(s.Replica.Snapshot(), id)
		if t == nil || t.Phase.Ended() {
			return
		}
		r, phase := &runner{s, t}, t.Phase
		failure := r.runPhase(ctx)
		if ctx.Err() != nil || errors.Is(failure, errEnded) {
			continue
		}
		if failure != nil && s.interruptedByLeader(ctx, failure) {
			wait.Sleep(ctx, tick/4)
			continue
		}
		err := s.editTransfer(ctx, id, phase, func(snap *api.Snapshot, next *api.Transfer) []api.Change {
			next.Volumes = t.Volumes
			return advance(snap, next, failure, s.Timestamp())
		})
		if failure != nil {
			s.Log.Warn("a transfer of volumes failed", "transfer", volume.Describe(t), "phase", phase, "err", failure)
		}
		if failure != nil || err != nil {
			wait.Sleep(ctx, tick)
		}
	}
}

// editTransfer changes a transfer that is still in a phase, together with the changes that edit returns.
func (s *server) editTransfer(ctx context.Context, id string, phase api.TransferPhase, edit func(*api.Snapshot, *api.Transfer) []api.Change) error {
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		t, err := transferRecords.Get(snap, id)
		if err != nil {
			return nil, err
		}
		if t == nil || t.Phase != phase {
			return nil, errEnded
		}
		changes := edit(snap, t)
		put, err := transferRecords.Put(snap, id, t)
		return append(changes, put...), err
	})
	return err
}

// advance gives a transfer the phase that follows its present one, and returns the changes that go with that.
func advance(snap *api.Snapshot, t *api.Transfer, failure error, now time.Time) []api.Change {
	if leaveOutGivenUp(snap, t) {
		return nil // the phase is repeated for the other volumes
	}
	if failure == nil {
		failure = checkViable(snap, t)
	}
	if failure == nil && t.Phase == api.TransferCopying {
		failure = newCatalog(snap).checkAgain(t, now)
	}
	unmade := func(v api.TransferVolume) bool { m := volume.Read(snap).Mirror(v.Name); return m != nil && !m.Made }
	switch { // an earlier attempt may have begun, or a mirror may have ended without its files
	case failure != nil && mustFinish(snap, t) && (!isRefusal(failure) || t.Error != "" || slices.ContainsFunc(t.Volumes, unmade)):
		t.Error = failure.Error()
	case hasGoneBack(snap, t) && api.CodeOf(failure) == api.CodeDenied: // the target does not know its new manager yet
	case failure != nil:
		return fail(snap, t, failure.Error(), now)
	case t.Phase == api.TransferCopying:
		t.Phase, t.Stopped = api.TransferStopping, now
	case t.Phase == api.TransferStopping:
		t.Phase = api.TransferInstalling
	default:
		t.Phase, t.Ended, t.Error = api.TransferDone, now, ""
		return append(volume.PlanRelocate(snap, t, now), api.Merge(planResume(snap, t, now), planMigrations(snap, t, now))...)
	}
	return nil
}

// fail ends a transfer. Its target may have got volumes already, which no task may use. If the state has gone back, tasks
// may have used them since, and their stamps decide.
func fail(snap *api.Snapshot, t *api.Transfer, why string, now time.Time) (changes []api.Change) {
	if t.Phase == api.TransferInstalling && !hasGoneBack(snap, t) {
		changes = volume.PlanShun(snap, t)
	}
	t.Phase, t.Ended, t.Error = api.TransferFailed, now, why
	return changes
}

// mustFinish reports whether a transfer may have replaced some of the content that tasks use. It then cannot be
// given up: the tasks could find old content in one volume and new content in another.
func mustFinish(snap *api.Snapshot, t *api.Transfer) bool {
	return t.Phase == api.TransferInstalling && slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool {
		return v.From == t.TargetOf(v) && !isGivenUp(snap, t, v)
	})
}

// isGivenUp reports whether a volume's target has been removed, or its copy there abandoned.
func isGivenUp(snap *api.Snapshot, t *api.Transfer, v api.TransferVolume) bool {
	to := t.TargetOf(v)
	abandoned := func(c volume.Copy) bool { return c.Node == to && c.Abandoned && slices.Contains(v.Slots, c.Slot) }
	return snap.Nodes[to] == nil || slices.ContainsFunc(volume.Read(snap).Get(v.Name).Copies, abandoned)
}

// leaveOutGivenUp takes the volumes of lost targets out of a stack's restore that must finish on other nodes. It would
// wait for them without end. The result reports whether t has changed.
func leaveOutGivenUp(snap *api.Snapshot, t *api.Transfer) bool {
	if t.Stack == nil || !mustFinish(snap, t) {
		return false
	}
	var rest []api.TransferVolume
	for _, v := range t.Volumes {
		v.To, v.ToName = t.TargetOf(v), t.TargetName(v)
		if volume.IsReady(snap, v.To) || !isGivenUp(snap, t, v) {
			rest = append(rest, v)
		} else {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s was not restored, because node %s is lost: repeat the restore", v.Name, v.ToName))
		}
	}
	if len(rest) == len(t.Volumes) {
		return false
	}
	t.Volumes, t.To, t.ToName = rest, rest[0].To, rest[0].ToName
	return true
}

// hasGoneBack reports whether the cluster was recovered or restored after a transfer had begun.
func hasGoneBack(snap *api.Snapshot, t *api.Transfer) bool { return t.Epoch != snap.Cluster.Epoch }

// mayHaveFailed reports whether the outcome of an installing transfer is unknown, because the state has gone back. Tasks may
// have written to the source since, or to the target. The transfer then ends without a verdict, and the stamps decide.
func mayHaveFailed(snap *api.Snapshot, t *api.Transfer) bool {
	hasSource := slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.From != t.TargetOf(v) && snap.Nodes[v.From] != nil })
	return hasGoneBack(snap, t) && hasSource && !mustFinish(snap, t)
}

// errPartlyInstalled marks the error of a target if an earlier target has installed its volumes.
var errPartlyInstalled = errors.New("only some volumes have their new content")

// isRefusal reports whether a node has refused a request before any node changed anything.
func isRefusal(err error) bool {
	if errors.Is(err, errPartlyInstalled) {
		return false
	}
	return errors.As(err, new(*nodeError)) && slices.Contains([]api.Code{api.CodeConflict, api.CodeInvalid, api.CodeNotFound}, api.CodeOf(err))
}

// checkViable returns an error if a transfer cannot go on.
func checkViable(snap *api.Snapshot, t *api.Transfer) error {
	for _, v := range t.Volumes {
		if !volume.IsReady(snap, t.TargetOf(v)) {
			return fmt.Errorf("node %s is not available", t.TargetName(v))
		}
	}
	if t.Phase == api.TransferInstalling && !mayHaveFailed(snap, t) {
		return nil
	}
	if hasGoneBack(snap, t) {
		return errors.New("the cluster was recovered or restored meanwhile")
	}
	for _, v := range t.Volumes {
		if v.Moved && !volume.IsReady(snap, v.From) {
			return fmt.Errorf("node %s, which has %s, is not available", v.FromName, v.Name)
		}
	}
	return nil
}

// runner does the work of one phase. It notes results in the volumes of t.
type runner struct {
	*server
	t *api.Transfer
}

func (r *runner) runPhase(ctx context.Context) error {
	check := func(snap *api.Snapshot) error {
		now, _ := transferRecords.Get(snap, r.t.ID)
		if now == nil || now.Phase != r.t.Phase {
			return errEnded
		}
		return checkViable(snap, now)
	}
	if err := check(r.Replica.Snapshot()); err != nil {
		return err
	}
	ctx, stop := r.while(ctx, check)
	defer stop()
	switch r.t.Phase {
	case api.TransferCopying:
		return r.fill(ctx)
	case api.TransferStopping:
		return r.stopTasks(ctx)
	}
	if err := r.install(ctx); err != nil {
		return err
	}
	return r.awaitListing(ctx)
}

// listingPatience is how long a transfer waits for its target to report the installed volumes. Nodes report at once.
const listingPatience = 30 * time.Second

// awaitListing waits until the state shows the installed volumes: until then they would count as vanished. If the wait
// times out, they have.
func (r *runner) awaitListing(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, listingPatience)
	defer cancel()
	_ = r.Replica.Await(limited, func(snap *api.Snapshot) (bool, error) { return isListed(snap, r.t), nil })
	return context.Cause(ctx)
}

func isListed(snap *api.Snapshot, t *api.Transfer) bool {
	return !slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool {
		to := snap.Nodes[t.TargetOf(v)]
		return to != nil && v.Staged != "" && to.Info.LacksVolume(v.Name)
	})
}

// report makes progress known to the commands that watch the transfer.
func (r *runner) report(p *api.Progress) error {
	r.With(claim{claimScratch, r.t.ID}, func(shown *api.Progress) { *shown = *p })
	return nil
}

// fill gives the scratch volumes their content while the tasks run. Moves come last: they age.
func (r *runner) fill(ctx context.Context) error {
	for _, v := range r.t.Volumes {
		if v.Backup != nil {
			if err := r.stage(ctx, staging{order: v.Staged + "/restore", node: r.t.TargetOf(v), volume: v.Name, slot: v.Slots[0], scratch: v.Staged, backup: v.Backup}, r.report); err != nil {
				return err
			}
		}
	}
	if err := r.awaitMirrors(ctx); err != nil {
		return err
	}
	if err := r.copyMoved(ctx, false); err != nil {
		return err
	}
	return r.addSecondVolumes(ctx)
}

// stopTasks waits until the hold has stopped the tasks, and copies what they have written since fill.
func (r *runner) stopTasks(ctx context.Context) error {
	err := r.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		step := inTheWay(snap, r.t)
		if step == "" {
			return true, nil
		}
		return false, r.report(&api.Progress{Step: step})
	})
	if err != nil {
		return err
	}
	return r.copyMoved(ctx, true)
}

// copyMoved has the target copy the moved volumes from their nodes.
func (r *runner) copyMoved(ctx context.Context, final bool) error {
	for i := range r.t.Volumes {
		if v := &r.t.Volumes[i]; v.Moved {
			if err := r.copyVolume(ctx, v, final); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyVolume makes the first or the final copy of a volume. The final copy has the changes since v.Copied, so that
// time is a part of the first copy's order, and is stored before the order starts.
func (r *runner) copyVolume(ctx context.Context, v *api.TransferVolume, final bool) error {
	to := r.t.TargetOf(*v)
	order := func() string { return fmt.Sprintf("%s/copy/%d/%t", v.Staged, v.Copied.UnixNano(), final) }
	if found, err := r.resume(ctx, to, order(), r.report); found {
		return err
	}
	req := &api.PullVolumeRequest{Scratch: v.Staged, From: v.From, Grant: api.VolumeGrant{Volume: v.Name, To: to, Token: r.NewID(), Final: final}}
	if final {
		req.Grant.Since = v.Copied
	}
	err := r.attend(ctx, v.From, "", func(ctx context.Context, source *rpc.Client) error {
		granted, err := rpc.Do(ctx, source, api.CallGrantVolume, &req.Grant)
		if err == nil && !final {
			v.Copied, req.Bytes = granted.At, granted.Bytes
		}
		return err
	})
	if err == nil && !final {
		err = r.editTransfer(ctx, r.t.ID, r.t.Phase, func(_ *api.Snapshot, next *api.Transfer) []api.Change {
			next.Volumes = r.t.Volumes
			return nil
		})
	}
	if err != nil {
		return err
	}
	return runOrder(ctx, r.server, to, order(), api.CallPullVolume, req, r.report)
}

// install has the targets put the scratch volumes' content in place.
func (r *runner) install(ctx context.Context) error {
	if err := r.awaitMirrors(ctx); err != nil {
		return err
	}
	for i, to := range r.t.Targets() {
		if err := r.installOn(ctx, to); err != nil && i > 0 {
			return fmt.Errorf("%w: %w", errPartlyInstalled, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) installOn(ctx context.Context, to api.NodeID) error {
	c, req := newCatalog(r.Replica.Snapshot()), &api.InstallRequest{}
	for _, v := range r.t.Volumes {
		if v.Staged == "" || r.t.TargetOf(v) != to {
			continue
		}
		one := api.Install{Volume: v.Name, Staged: v.Staged, Kept: v.Kept}
		if users := c.users[v.Name]; len(users) > 0 {
			one.Stack, one.Labels = users[0].Stack, users[0].mount.Labels
		}
		req.Volumes = append(req.Volumes, one)
	}
	if len(req.Volumes) == 0 {
		return nil
	}
	return r.onNode(ctx, to, func(ctx context.Context, n *api.Node) error {
		_ = r.report(&api.Progress{Step: "putting the content in place on " + n.Hostname})
		kept, err := rpc.Do(ctx, r.Peers.Node(n), api.CallInstallVolumes, req)
		for i := range r.t.Volumes {
			if v := &r.t.Volumes[i]; err == nil && r.t.TargetOf(*v) == to && !slices.Contains(kept.Names, v.Kept) {
				v.Kept = ""
			}
		}
		return err
	})
}
