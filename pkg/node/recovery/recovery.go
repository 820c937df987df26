// Package recovery has the decisions of `orch cluster recover` and `orch cluster restore`. pkg/node writes the disk
// and starts the node's parts.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Survivor is a manager that is to continue without the others.
type Survivor struct {
	Node     api.NodeID
	Replica  *leader.Replica
	Peers    *rpc.Pool
	Now      func() time.Time
	Describe func(context.Context) *api.Node // returns this node
}

var errNothingKept = api.Errorf(api.CodeInvalid, "this manager has no copy of the cluster's state: run this on another one, or restore a backup (`orch cluster restore`)")

// Survey reports what a recovery would do. refused says why other nodes refuse this one, if they do.
func (s Survivor) Survey(ctx context.Context, kept consensus.Survived, own api.Group, refused string) (*api.Survey, error) {
	snap := s.Replica.LastKnown() // after a restart without a leader, Snapshot lacks the entries that a recovery keeps
	if snap.Cluster == nil && !s.Replica.Raft.Stats().Votes(s.Node) {
		return nil, errNothingKept
	}
	epochs := []uint64{own.Epoch}
	if snap.Cluster != nil {
		epochs = append(epochs, snap.Cluster.Epoch)
	}
	others := []api.SurveyedManager{}
	for _, p := range s.Replica.Raft.Stats().Peers {
		if p.ID != s.Node && p.Voter {
			others = append(others, api.SurveyedManager{Node: p.ID, Name: hostname(snap, p.ID), Addr: p.Addr})
		}
	}
	survey := &api.Survey{
		Epoch: laterEpoch(s.Now(), epochs...),
		Last:  kept.Last, Committed: kept.Committed, Written: kept.Written,
		Managers: askGroups(ctx, s.Peers, others), Objection: refused,
	}
	if survey.Objection == "" {
		survey.Objection = objection(snap, own, survey.Managers)
	}
	if snap.Cluster != nil {
		records := volume.Read(snap)
		survey.Volumes = records.OnlyOn(survey.Gone)
		survey.Mirrors = records.AdviseRecovery(survey.Gone)
		survey.Databases = home.LostWith(snap, survey.Gone)
	}
	return survey, nil
}

// Check refuses a recovery against the survey.
func Check(survey *api.Survey, req *api.RecoverRequest) error {
	if survey.Objection != "" && !req.Force {
		return api.Errorf(api.CodeConflict, "%s (or give --force)", survey.Objection)
	}
	if len(survey.Volumes) > 0 && req.Volumes == api.VolumesKept {
		return api.RefuseLoss(survey.Volumes, survey.Mirrors)
	}
	return nil
}

func hostname(snap *api.Snapshot, id api.NodeID) string {
	if n := snap.Nodes[id]; n != nil {
		return n.Hostname
	}
	return string(id)
}

// objection says why a manager should not continue alone; "" if nothing speaks against it.
func objection(snap *api.Snapshot, own api.Group, others []api.SurveyedManager) string {
	groups := []api.Group{own}
	for _, o := range others {
		switch {
		case !o.Answers:
			continue
		case o.Group.Epoch > own.Epoch:
			return fmt.Sprintf("the cluster was recovered already, on %s: join this node to it", o.Name)
		case o.Group.NewerThan(own):
			return fmt.Sprintf("%s answers and has a longer log (up to entry %d, this one up to %d): run `orch cluster recover` there", o.Name, o.Group.Last, own.Last)
		}
		groups = append(groups, o.Group)
	}
	for _, group := range groups {
		if group.Leader != "" {
			return fmt.Sprintf("the managers have a leader, %s: nothing is lost. Remove a lost manager with `orch node rm`", hostname(snap, group.Leader))
		}
	}
	if all := len(others) + 1; len(groups) >= api.Quorum(all) {
		return fmt.Sprintf("%d of %d managers answer, and %d are a quorum: they will elect a leader (see `orch info`)", len(groups), all, api.Quorum(all))
	}
	return ""
}

// groupTimeout limits the wait for managers that may be lost.
const groupTimeout = 2 * time.Second

// askGroups asks managers for their view of the Raft group.
func askGroups(ctx context.Context, peers *rpc.Pool, managers []api.SurveyedManager) []api.SurveyedManager {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	var asked sync.WaitGroup
	for i := range managers {
		asked.Go(func() {
			group, err := rpc.Do(ctx, peers.Manager(managers[i].Addr), api.CallGroup, &api.Empty{})
			if err == nil {
				managers[i].Group = *group
			}
			managers[i].Answers = err == nil || errors.As(err, new(*api.Error))
		})
	}
	asked.Wait()
	return managers
}

// AskAt asks the managers at some addresses for their view of the Raft group.
func AskAt(ctx context.Context, peers *rpc.Pool, addrs ...string) []api.SurveyedManager {
	others := make([]api.SurveyedManager, len(addrs))
	for i := range addrs {
		others[i].Addr = addrs[i]
	}
	return askGroups(ctx, peers, others)
}

// FindLater returns the address and the epoch of a manager whose epoch is after own; "" if there is none.
func FindLater(own uint64, others []api.SurveyedManager) (addr string, epoch uint64) {
	epoch = own
	for _, other := range others {
		if other.Group.Epoch > epoch {
			addr, epoch = other.Addr, other.Group.Epoch
		}
	}
	return addr, epoch
}

// laterEpoch returns an epoch after the known ones. It contains the time, because another group may
// have started from the same backup.
func laterEpoch(now time.Time, known ...uint64) uint64 {
	return max(slices.Max(known)+1, uint64(max(now.Unix(), 0)))
}

// leaderTimeout limits the wait for a group of one manager, in case its disk hangs. The group waits for no other machine, but
// its election may take a minute, and a slow disk needs long for a large state.
const leaderTimeout = 10 * time.Minute

// BecomeOnlyManager writes into the state that this node is the only manager, in an epoch.
func (s Survivor) BecomeOnlyManager(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if _, _, err := s.Replica.Raft.WaitLeader(ctx); err != nil {
		return err
	}
	if err := s.Replica.Raft.Barrier(ctx); err != nil {
		return err
	}
	if s.Replica.Snapshot().Cluster == nil {
		return errNothingKept
	}
	self := s.Describe(ctx)
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if snap.Cluster.Epoch == epoch {
			return nil, nil // an earlier attempt has succeeded, and other managers may have joined since
		}
		return leader.PlanAlone(snap, self, epoch, s.Now()), nil
	})
	if err != nil {
		return fmt.Errorf("write the only manager into the state: %w", err)
	}
	return nil
}

// SettleVolumes abandons the volumes and databases of the lost managers, if that is their fate.
func (s Survivor) SettleVolumes(ctx context.Context, survey *api.Survey, fate api.VolumeFate) error {
	if fate != api.VolumesAbandoned {
		return nil
	}
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return home.PlanAbandon(snap, survey.Gone), nil
	})
	if err != nil {
		return fmt.Errorf("this node is the only manager now, but tasks still wait for volumes of lost nodes (see `orch volume forget`): %w", err)
	}
	return nil
}
