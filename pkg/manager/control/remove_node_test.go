package control

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

func (p *peer) setRole(ctx context.Context, node api.NodeID, role api.Role) error {
	_, err := rpc.Do(ctx, p.client, api.CallUpdateNode, &api.UpdateNodeRequest{Node: string(node), Role: role})
	return err
}

func (p *peer) removeNode(ctx context.Context, node api.NodeID, force bool) error {
	_, err := rpc.Do(ctx, p.client, api.CallRemoveNode, &api.RemoveNodeRequest{Node: string(node), Force: force})
	return err
}

// depart calls what a leaving node calls.
func (p *peer) depart(ctx context.Context, prepare bool) error {
	_, err := rpc.Do(ctx, p.client, api.CallDepart, &api.DepartRequest{Node: p.node.ID, Prepare: prepare})
	return err
}

// awaitVoters waits until the Raft group consists of these managers, all with a vote.
func (g *group) awaitVoters(t *testing.T, want ...*peer) {
	t.Helper()
	var ids []api.NodeID
	for _, p := range want {
		ids = append(ids, p.node.ID)
	}
	slices.Sort(ids)
	until(t, "the group follows the roles", func() error {
		for _, p := range want {
			var got []api.NodeID
			for _, m := range p.Replica.Raft.Stats().Peers {
				if m.Voter {
					got = append(got, m.ID)
				}
			}
			slices.Sort(got)
			if diff := cmp.Diff(ids, got); diff != "" {
				return fmt.Errorf("by %s (-want +got):\n%s", p.node.Hostname, diff)
			}
		}
		return nil
	})
}

// Users who move several managers wait for the vote of each. The list shows none that the others cannot reach.
func TestVoteOfAMovedManager(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, moved := g.leader(t), g.followers(t)[0]
	to := moved.node.Addr.Next() // on loopback
	g.commit(t, func(snap *api.Snapshot) []api.Change {
		node := *snap.Nodes[moved.node.ID]
		node.Addr = to
		return []api.Change{{Node: &node}}
	})
	until(t, "it is listed with a vote", func() error {
		list, err := rpc.Do(deadline(t), leader.client, api.CallNodes, &api.NodesRequest{Nodes: []string{string(moved.node.ID)}})
		if err == nil && (list.Nodes[0].Addr != to || !list.Nodes[0].Voter) {
			return fmt.Errorf("it is listed as %+v", list.Nodes[0])
		}
		return err
	})
	want := consensus.Peer{ID: moved.node.ID, Addr: netip.AddrPortFrom(to, moved.node.APIPort).String(), Voter: true}
	if peers := leader.Replica.Raft.Stats().Peers; !slices.Contains(peers, want) {
		t.Errorf("the group is %+v, without %+v", peers, want)
	}
}

// Any manager can demote the leader, which transfers leadership first.
func TestRolesAndMembers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, followers := g.leader(t), g.followers(t)
	if err := followers[0].setRole(deadline(t), leader.node.ID, api.RoleWorker); err != nil {
		t.Fatal(err)
	}
	g.awaitVoters(t, followers...)
	leader.stop()
	g.setManagers(followers)

	// It comes back as a manager, and a fourth joins.
	g.call(t, func(p *peer) error { return p.setRole(deadline(t), leader.node.ID, api.RoleManager) })
	if err := leader.Replica.Raft.(*consensus.Node).Shutdown(); err != nil {
		t.Fatal(err)
	}
	again := g.run(t, leader.node.ID, t.TempDir(), leader.node.APIAddr(), api.RoleManager)
	g.joinGroup(t, again)
	fourth := g.add(t)
	g.awaitVoters(t, followers[0], followers[1], again, fourth)

	// A removed manager has no access.
	if err := followers[1].removeNode(deadline(t), fourth.node.ID, false); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("a node that is up was removed without --force: %v", err)
	}
	if err := followers[1].removeNode(deadline(t), fourth.node.ID, true); err != nil {
		t.Error(err)
	}
	g.awaitVoters(t, followers[0], followers[1], again)
	if err := fourth.label(deadline(t), fourth.node.ID, "x"); api.CodeOf(err) == "" || err == nil {
		t.Errorf("a removed manager can still write: %v", err)
	}
}

// A manager that is lost before it gets a vote does not keep others from getting theirs, even
// if its address has changed.
func TestLostWithoutVote(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		moves bool
	}{{"silent", false}, {"moved", true}} {
		t.Run(tt.name, func(t *testing.T) {
			g := newGroup(t, 1)
			lost := g.start(t, api.RoleManager)
			lost.silent = true
			g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: lost.node}} })
			g.addMember(t, lost)
			if tt.moves {
				g.commit(t, func(snap *api.Snapshot) []api.Change {
					next := *snap.Nodes[lost.node.ID]
					next.APIPort = 1 // nothing listens there
					return []api.Change{{Node: &next}}
				})
			}
			g.add(t)
		})
	}
}

// A manager gets a vote only once it has the state. Earlier it could slow down the others.
func TestVoteComesWithTheState(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	const entries = 300 // more than a voter may lag behind
	for i := range entries {
		g.commit(t, func(snap *api.Snapshot) []api.Change {
			next := *snap.Nodes[g.managers[0].node.ID]
			next.Labels = map[string]string{"value": fmt.Sprint(i)}
			return []api.Change{{Node: &next}}
		})
	}
	leader, late := g.leader(t), g.start(t, api.RoleManager)
	late.lags.Store(true)
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: late.node}} })
	g.addMember(t, late)
	until(t, "the leader asks it several times", func() error {
		if n := late.asked.Load(); n < 4 {
			return fmt.Errorf("%d times", n)
		}
		return nil
	})
	if stats := leader.Replica.Raft.Stats(); !stats.Has(late.node.ID) || stats.Votes(late.node.ID) {
		t.Errorf("without the state it has a vote, or is no member: %+v", stats.Peers)
	}
	late.lags.Store(false)
	g.awaitVoters(t, leader, late)
}

func TestManagersNeededForQuorum(t *testing.T) {
	t.Parallel()
	t.Run("the only one", func(t *testing.T) {
		g := newGroup(t, 1)
		only := g.leader(t)
		for what, err := range map[string]error{
			"demote": only.setRole(deadline(t), only.node.ID, api.RoleWorker),
			"remove": only.removeNode(deadline(t), only.node.ID, true),
		} {
			if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "is the only manager") {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
	t.Run("one of two that answer", func(t *testing.T) {
		g := newGroup(t, 3)
		leader, followers := g.leader(t), g.followers(t)
		down := followers[0]
		down.stop()
		g.commit(t, func(snap *api.Snapshot) []api.Change {
			next := *snap.Cluster
			next.LeaseTimeout = 3 * time.Second
			return []api.Change{{Cluster: &next}}
		})
		until(t, "its lease has run out", func() error {
			if state := leader.Replica.Snapshot().Nodes[down.node.ID].State; state != api.NodeDown {
				return fmt.Errorf("it is %s", state)
			}
			return nil
		})
		want := fmt.Sprintf("without %s the cluster would have no quorum: of the others (2), 2 must answer, but only 1 would (%s does not answer)",
			followers[1].node.Hostname, down.node.Hostname)
		err := leader.setRole(deadline(t), followers[1].node.ID, api.RoleWorker)
		if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), want) {
			t.Errorf("demote: %v, want %q", err, want)
		}
		for _, prepare := range []bool{true, false} {
			err := followers[1].depart(deadline(t), prepare)
			if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), want) {
				t.Errorf("leave, prepare: %t: %v, want %q", prepare, err, want)
			}
		}
		if now := leader.Replica.Snapshot().Nodes[followers[1].node.ID]; now.Availability == api.AvailabilityDrain {
			t.Error("it is drained, although leaving was refused")
		}
		// The manager that is down can be removed, and then the other one demoted.
		if err := leader.removeNode(deadline(t), down.node.ID, false); err != nil {
			t.Error(err)
		}
		g.awaitVoters(t, leader, followers[1])
		g.call(t, func(*peer) error { return leader.setRole(deadline(t), followers[1].node.ID, api.RoleWorker) })
		g.awaitVoters(t, leader)
	})
}

// Admitted managers that never started have no vote. Any number of them can be removed.
func TestManagersThatNeverStarted(t *testing.T) {
	s := newSite(t)
	for _, j := range []*joiner{s.member(t, api.RoleManager), s.member(t, api.RoleManager)} {
		if _, err := s.Members.RemoveNode(onSocket(deadline(t)), &api.RemoveNodeRequest{Node: string(j.node.ID)}); err != nil {
			t.Error(err)
		}
	}
}

// The leader has a recent sign of life from a manager that has just failed.
func TestManagerThatHasJustFailed(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, followers := g.leader(t), g.followers(t)
	failed, other := followers[0], followers[1]
	failed.stop()
	for what, err := range map[string]error{
		"demote":  leader.setRole(deadline(t), other.node.ID, api.RoleWorker),
		"node rm": leader.removeNode(deadline(t), other.node.ID, true),
		"leave":   other.depart(deadline(t), true),
	} {
		if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), failed.node.Hostname+" does not answer") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// If the cluster can lose only one more manager, only one of two demotions succeeds.
func TestDemotedAtTheSameTime(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	followers := g.followers(t)
	down := g.add(t)
	down.stop()
	g.setManagers(slices.DeleteFunc(slices.Clone(g.managers), func(p *peer) bool { return p == down }))
	leader := g.leader(t)
	var both sync.WaitGroup
	var refused atomic.Int32
	for _, p := range followers {
		both.Go(func() {
			err := leader.setRole(deadline(t), p.node.ID, api.RoleWorker)
			switch {
			case err == nil && leader.Replica.Raft.Stats().Has(p.node.ID):
				t.Errorf("%s was demoted and is in the group", p.node.Hostname)
			case api.CodeOf(err) == api.CodeConflict:
				refused.Add(1)
			case err != nil:
				t.Error(err)
			}
		})
	}
	both.Wait()
	if n := refused.Load(); n != 1 {
		t.Errorf("%d of 2 demotions were refused", n)
	}
}

// A leaving node is drained first, and then removed from the state and the Raft group.
func TestDepart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, leaver := g.leader(t), g.followers(t)[0]
	if err := leaver.depart(deadline(t), true); err != nil {
		t.Fatal(err)
	}
	if now := leader.Replica.Snapshot().Nodes[leaver.node.ID]; now.Availability != api.AvailabilityDrain || now.Role != api.RoleManager {
		t.Errorf("after it prepared to leave: %+v", now)
	}
	if err := leaver.depart(deadline(t), false); err != nil {
		t.Fatal(err)
	}
	if leader.Replica.Snapshot().Nodes[leaver.node.ID] != nil || leader.Replica.Raft.Stats().Has(leaver.node.ID) {
		t.Error("it has left and is still there")
	}
}

// A node may repeat the call if it did not receive the answer. It learns only that it has left.
func TestDepartAgain(t *testing.T) {
	s := newSite(t)
	leaver, other := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	depart := func(node api.NodeID, prepare bool) api.Code {
		_, err := rpc.Do(deadline(t), leaver.client, api.CallDepart, &api.DepartRequest{Node: node, Prepare: prepare})
		if err == nil {
			return ""
		}
		return api.CodeOf(err)
	}
	for _, tt := range []struct {
		what    string
		node    *joiner
		prepare bool
		want    api.Code
	}{
		{"leaves", leaver, false, ""},
		{"leaves again", leaver, false, ""},
		{"prepares to leave again", leaver, true, api.CodeNotFound},
		{"has another leave", other, false, api.CodeDenied},
	} {
		if got := depart(tt.node.node.ID, tt.prepare); got != tt.want {
			t.Errorf("it %s: %q, want %q", tt.what, got, tt.want)
		}
	}
	if s.Replica.Snapshot().Nodes[other.node.ID] == nil {
		t.Error("another node was removed")
	}
	_, err := rpc.Do(deadline(t), leaver.client, api.CallReport, &api.Report{Node: leaver.node.ID})
	if api.CodeOf(err) != api.CodeDenied {
		t.Errorf("it has left, and reports: %v", err)
	}
}
