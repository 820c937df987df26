package backups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// verifyNow answers `orch volume verify`: it tests the newest backup of each copy of a volume.
func (s *server) verifyNow(ctx context.Context, req *api.VolumeRequest, send func(*api.BackupProgress) error) error {
	ctx, stop := s.whileLeading(ctx)
	defer stop()
	all := newCatalog(s.Replica.Snapshot()).backupsFor(req.Volume)
	if len(all) == 0 {
		return noBackup(req.Volume)
	}
	newest := map[string]*api.VolumeBackup{}
	for _, b := range all {
		newest[keyOf(b)] = b
	}
	result := &api.BackupProgress{}
	for _, key := range api.SortedKeys(newest) {
		running, finish, err := s.startInTurn(ctx, claim{claimVerify, key})
		if err != nil {
			return err
		}
		err = s.verifyWithRepeats(running, ownerOf(rpc.AttemptOf(ctx).ID), newest[key], func(p *api.Progress) error {
			_ = send(&api.BackupProgress{Progress: *p}) // a lost client also ends ctx, and is no failure of the test
			return nil
		})
		finish()
		switch {
		case err == nil:
		case s.interruptedByLeader(ctx, err):
			return errNotLeading
		case isInterruption(err):
			return api.Errorf(api.CodeConflict, "the test restore of %s has no result: %v. That says nothing about the backup: run the command again later", req.Volume, err)
		default:
			return api.Errorf(api.CodeConflict, "the test restore of backup %.8s of %s failed: %v", newest[key].ID, req.Volume, err)
		}
		result.Backups = append(result.Backups, *newest[key])
		c := newCatalog(s.Replica.Snapshot())
		result.Warnings = slices.Concat(result.Warnings, c.formatWarnings(req.Volume, newest[key]), c.contentWarnings(newest[key]))
	}
	if err := send(result); err != nil {
		return err
	}
	return newCatalog(s.Replica.Snapshot()).checkTested(result.Backups, s.Now())
}

// testAttempts limits how often `orch volume verify` starts one test.
const testAttempts = 3

// verifyWithRepeats is verify, and repeats an interrupted test.
func (s *server) verifyWithRepeats(ctx context.Context, owner string, b *api.VolumeBackup, report func(*api.Progress) error) error {
	err := s.verify(ctx, owner, b, report)
	for attempt := 1; attempt < testAttempts && isInterruption(err); attempt++ {
		_ = report(&api.Progress{Step: "repeating the interrupted test: " + err.Error()})
		if !wait.Sleep(ctx, endPatience) {
			return context.Cause(ctx)
		}
		if owner != "" { // the next test gets its own order and scratch volume
			owner += "again/"
		}
		err = s.verify(ctx, owner, b, report)
	}
	return err
}

// verify restores a backup into a scratch volume, and records the outcome. The sweep removes the volume.
// Calls with the same owner make one test. Without an owner, the test ends with this call.
func (s *server) verify(ctx context.Context, owner string, b *api.VolumeBackup, report func(*api.Progress) error) error {
	began, id, order := s.Timestamp(), s.newID(), ""
	if owner != "" {
		id = digest(owner, b.ID)
		order = owner + id
	}
	ctx, finish, err := s.Start(ctx, claim{claimScratch, id})
	if err != nil {
		return err
	}
	defer finish()
	node, failure := newCatalog(s.Replica.Snapshot()).nodeForTest(b, began)
	if failure == nil {
		st := staging{order: order, node: s.holderOf(scratchName(id, 0), node.ID), volume: b.Volume, slot: b.Slot, scratch: scratchName(id, 0), backup: b, compare: true}
		failure = s.stageTest(ctx, st, report)
	}
	due := time.Now()
	if owner != "" && ctx.Err() != nil { // the test may be resumed
		due = due.Add(work.Abandoned)
	}
	s.leftovers.note(id, owner, due)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	at := began
	if isInterruption(failure) {
		at = s.Timestamp()
		s.Log.Info("test restore interrupted", "volume", b.Volume, "backup", b.ID, "err", failure)
	} else if failure != nil {
		at = s.Timestamp()
		s.Log.Warn("test restore failed", "volume", b.Volume, "backup", b.ID, "err", failure)
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) { return planTestOutcome(snap, b, at, failure) })
	if failure == nil && err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	return failure
}

// planTestOutcome records a test restore of a volume that has a policy.
func planTestOutcome(snap *api.Snapshot, b *api.VolumeBackup, at time.Time, failure error) ([]api.Change, error) {
	if volume.Read(snap).Get(b.Volume).Policy == nil {
		return nil, nil
	}
	return editStatus(snap, keyOf(b), at, func(s *status) {
		if isInterruption(failure) {
			s.Verify = s.Verify.interrupted(at)
		} else {
			s.Verify = s.Verify.after(at, failure)
		}
	})
}

// holderOf returns the node that has a scratch volume and can go on with its test, or else the given node.
func (s *server) holderOf(scratch string, otherwise api.NodeID) api.NodeID {
	snap := s.Replica.Snapshot()
	holds := func(n *api.Node) bool { return n.Info.HasVolume(scratch) && checkStays(snap, n.ID) == nil }
	if holders := find.ReadyNodes(snap, holds); len(holders) > 0 {
		return holders[0].ID
	}
	return otherwise
}
