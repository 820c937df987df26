package backups

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

const (
	// tick is the interval at which the leader looks for work that is due.
	tick = time.Second
	// startPatience is how long a backup of files waits for a task that is starting.
	startPatience = 5 * time.Minute
)

// schedule starts the backups and test restores that are due, and cleans up after finished work. A node runs one
// scheduled backup at a time.
func (s *server) schedule(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	var inherited map[api.NodeID][]work.OrderRef // from earlier leaders
	for ticker := time.Tick(tick); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker:
		}
		if snap := s.Replica.Snapshot(); len(snap.Records) > 0 {
			if inherited == nil {
				inherited = s.runningOrders(ctx, "")
			}
			s.sweep(ctx, snap, &jobs)
			if err := s.startDue(ctx, snap, inherited, &jobs); err != nil && ctx.Err() == nil {
				s.Log.Warn("cannot schedule backups", "err", err)
			}
		}
	}
}

func (s *server) startDue(ctx context.Context, snap *api.Snapshot, inherited map[api.NodeID][]work.OrderRef, jobs *sync.WaitGroup) error {
	if snap.IsRehearsal() {
		return nil
	}
	c, now := newCatalog(snap), s.Timestamp()
	list, err := c.statuses(now)
	if err != nil {
		return err
	}
	if changes, err := c.planStatuses(list); err != nil {
		return err
	} else if len(changes) > 0 {
		_, err = s.Replica.Commit(ctx, changes)
		return err
	}
	// Work that is running comes first. Then comes the longest wait, so that a frequent backup cannot keep the node's turn.
	rank := func(one *copyStatus) int {
		if slices.ContainsFunc(inherited[one.node], func(o work.OrderRef) bool {
			return strings.HasPrefix(o.ID, c.backupOwner(one)) || strings.HasPrefix(o.ID, one.testOwner())
		}) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(list, func(a, b copyStatus) int { return cmp.Or(rank(&a)-rank(&b), a.Backup.last().Compare(b.Backup.last())) })
	for _, one := range list {
		if group := c.backedUpWith(one.volumeCopy); c.backupDue(&one, group, now) {
			s.background(ctx, jobs, append(backupClaims(group), claim{claimTurn, string(one.node)}), func(ctx context.Context) {
				if again, _ := statusRecords.Get(s.Replica.Snapshot(), one.key()); again != nil && again.Backup == one.Backup { // else a job has ended since snap
					_, _ = s.take(ctx, c.backupOwner(&one), group, "", func(*api.BackupProgress) error { return nil }) // the status has the error
				}
			})
		}
		if c.testDue(&one, now) {
			s.background(ctx, jobs, []claim{{claimVerify, one.key()}, {claimTest, string(one.node)}}, func(ctx context.Context) {
				if again, _ := statusRecords.Get(s.Replica.Snapshot(), one.key()); again != nil && again.Verify == one.Verify {
					_ = s.verify(ctx, one.testOwner(), one.Last, func(*api.Progress) error { return nil })
				}
			})
		}
	}
	return nil
}

func (c *catalog) backupOwner(one *copyStatus) string {
	return scheduled("backup", c.backedUpWith(one.volumeCopy)[0].key(), one.Since, one.Backup)
}

func (s *copyStatus) testOwner() string { return scheduled("test", s.key(), s.Since, s.Verify) }

// scheduled returns the owner of the scheduled work on a copy that follows these attempts.
func scheduled(kind, key string, since time.Time, before attempts) string {
	return kind + "-" + digest(key, since.Format(time.RFC3339Nano), before.last().Format(time.RFC3339Nano)) + "/"
}

// background starts a job, unless another one is in its way.
func (s *server) background(ctx context.Context, jobs *sync.WaitGroup, claims []claim, run func(context.Context)) {
	if ctx, finish, other := s.TryStart(ctx, claims...); other == nil {
		jobs.Go(func() {
			defer finish()
			run(ctx)
		})
	}
}

// planStatuses gives each scheduled copy a status, and deletes the statuses of volumes without a policy.
func (c *catalog) planStatuses(list []copyStatus) (changes []api.Change, _ error) {
	snap := c.snap
	stored, err := statusRecords.All(snap)
	if err != nil {
		return nil, err
	}
	added := slices.DeleteFunc(slices.Clone(list), func(one copyStatus) bool { return stored[one.key()] != nil })
	changes, err = planEach(added, func(one copyStatus) ([]api.Change, error) { return statusRecords.Put(snap, one.key(), &one.status) })
	for _, key := range api.SortedKeys(stored) {
		if _, has := c.policies[volumeOfKey(key)]; !has {
			changes = append(changes, statusRecords.Delete(snap, key)...)
		}
	}
	return changes, err
}

// backedUpWith returns a copy and the other copies of its services that have a policy, sorted by volume.
func (c *catalog) backedUpWith(one *volumeCopy) []*volumeCopy {
	group := slices.DeleteFunc(c.together(one), func(o *volumeCopy) bool {
		p, has := c.policies[o.volume]
		return o != one && (!has || o.node != one.node || p.Dump != nil && p.Service.Spec.Replicas == 0 && o.slot() != 0 || c.onlyRead(o))
	})
	slices.SortFunc(group, byVolume)
	return group
}

// backupDue reports whether a scheduled backup of a group should start now.
func (c *catalog) backupDue(one *copyStatus, group []*volumeCopy, now time.Time) bool {
	times, _ := timetableOf(&one.policy.BackupPolicy) // checkPolicies has refused a wrong one
	isDue := times.due(group[0].key(), one.Backup, now) || c.hasFilesAgain(one, now)
	return !one.idle && isDue && c.obstacle(group, now) == ""
}

// testDue reports whether a scheduled test restore of a copy should start now.
func (c *catalog) testDue(one *copyStatus, now time.Time) bool {
	every := one.policy.Verify
	if every == 0 || one.Last == nil {
		return false
	}
	if one.state != api.CopyCurrent || !one.Verify.due(one.key(), every, now) {
		return false
	}
	_, err := c.nodeForTest(one.Last, now)
	return !isInterruption(err)
}

// obstacle says why the scheduled backup of a group has to wait; "" if it can start.
func (c *catalog) obstacle(group []*volumeCopy, now time.Time) string {
	for _, one := range group {
		if one.state == api.CopyLost {
			return one.lossText()
		}
		if c.dispute(one) != nil {
			return "a node has seen a newer copy"
		}
		if phase := c.records.Phase(one.volume); !phase.Allows(volume.BackUp) {
			return "its mirror is " + string(phase)
		}
		if t := c.records.Transfer(one.volume); t != nil {
			return "the " + volume.Describe(t) + " has not ended"
		}
		if v := volume.ImportOf(c.snap, one.volume); v != nil {
			return v.String() + " has not ended"
		}
		if change := mirrorChange(c.snap, c.records.Mirror(one.volume)); change != "" {
			return change
		}
		for _, t := range tasksWith(c.snap, one.volume, one.node) {
			if isStarting(t, now) {
				return "task " + c.snap.TaskName(t) + " is starting"
			}
		}
		if p := c.policies[one.volume]; p.Dump != nil && c.dumper(one) == nil && p.Service.Update.Running() {
			return "service " + p.Service.Spec.Name + " is being updated"
		}
	}
	return ""
}

// isStarting reports whether a task will probably run soon. It may have waited long for its node, as for a new mirror.
func isStarting(t *api.Task, now time.Time) bool {
	isRecent := now.Sub(t.CreatedAt).Abs() < startPatience || now.Sub(t.Status.At).Abs() < startPatience
	return t.Status.State.Before(api.TaskRunning) && t.NotBefore.IsZero() && isRecent
}

// keptTransfer is how long the record of an ended transfer stays, for the command that follows it.
const keptTransfer = 10 * time.Minute

// sweep removes the scratch volumes, loaders and records of work that has ended, also under an earlier leader.
func (s *server) sweep(ctx context.Context, snap *api.Snapshot, jobs *sync.WaitGroup) {
	transfers, err := transferRecords.All(snap)
	if err != nil {
		return // the loop of transfers reports it
	}
	left := func(name string) bool {
		id := scratchOwner(name)
		if id == "" || s.With(claim{claimScratch, id}, func(*api.Progress) {}) {
			return false
		}
		if t := transfers[id]; t != nil {
			return t.Phase.Ended()
		}
		return s.leftovers.due(id)
	}
	var changes []api.Change
	for _, svc := range api.Sorted(snap.Services) {
		if left(svc.Spec.Name) {
			changes = append(changes, planKill(snap, svc)...)
		}
	}
	for _, n := range api.Sorted(snap.Nodes) {
		names := slices.DeleteFunc(slices.Clone(n.Info.Volumes), func(name string) bool { return !left(name) || len(tasksWith(snap, name, n.ID)) > 0 })
		if len(names) > 0 && n.State == api.NodeReady {
			s.background(ctx, jobs, []claim{{claimSweep, string(n.ID)}}, func(ctx context.Context) { s.deleteScratch(ctx, n, names) })
		}
	}
	for id, t := range transfers {
		if t.Phase.Ended() && s.Now().Sub(t.Ended).Abs() > keptTransfer {
			changes = append(changes, transferRecords.Delete(snap, id)...)
		}
	}
	if len(changes) > 0 {
		_, _ = s.Replica.Commit(ctx, changes) // the next sweep tries again
	}
}

func (s *server) deleteScratch(ctx context.Context, n *api.Node, names []string) {
	ctx, stop := s.whileReady(ctx, n.ID)
	defer stop()
	if _, err := rpc.Do(ctx, s.Peers.Node(n), api.CallDeleteVolumes, &api.VolumeNames{Names: names}); err != nil && ctx.Err() == nil {
		s.Log.Warn("cannot remove scratch volumes", "node", n.Hostname, "err", err)
		wait.Sleep(ctx, firstRetry)
	}
}
