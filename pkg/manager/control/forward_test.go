package control

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/need"
)

// A graceful shutdown of the leader loses no write, whichever manager received it.
func TestGracefulStopLosesNoWrite(t *testing.T) {
	need.Quiet(t) // the followers must learn of the next leader within farewell
	g := newGroup(t, 3)
	leader, followers := g.leader(t), g.followers(t)
	stopped := make(chan struct{})
	var longest time.Duration
	var clients errgroup.Group
	for i, p := range followers {
		clients.Go(func() error {
			for n := 0; ; n++ {
				began := time.Now()
				if err := p.label(deadline(t), p.node.ID, fmt.Sprint(n)); err != nil {
					return fmt.Errorf("write %d through %s: %w", n, p.node.Hostname, err)
				}
				if took := time.Since(began); i == 0 && took > longest {
					longest = took
				}
				select {
				case <-stopped:
					return nil
				default:
				}
			}
		})
	}
	time.Sleep(200 * time.Millisecond) // of writes
	if err := leader.HandOver(deadline(t)); err != nil {
		t.Errorf("hand over: %v", err)
	}
	leader.stop()
	g.setManagers(followers)
	for range 10 {
		g.call(t, func(p *peer) error { return p.label(deadline(t), leader.node.ID, "after") })
	}
	close(stopped)
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
	t.Logf("the slowest write took %v", longest.Round(time.Millisecond))
}

// Calls wait for the next leader.
func TestCallsWaitForALeader(t *testing.T) {
	need.Quiet(t) // an election with the default timeout must end within leaderWait
	g := newTimedGroup(t, 3, api.DefaultElectionTimeout)
	leader := g.leader(t)
	followers := g.others(leader)
	leader.stop()
	g.setManagers(followers)
	began := time.Now()
	if err := followers[0].label(deadline(t), leader.node.ID, "after"); err != nil {
		t.Errorf("the first write after the leader's end: %v", err)
	}
	t.Logf("the first write took %v", time.Since(began).Round(time.Millisecond))
}

// Concurrent writers of one object all succeed.
func TestWritersOfOneObject(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader := g.leader(t)
	var clients errgroup.Group
	for _, p := range g.followers(t) {
		clients.Go(func() error {
			for n := range 300 {
				if err := p.label(deadline(t), leader.node.ID, fmt.Sprint(n)); err != nil {
					return fmt.Errorf("write %d through %s: %w", n, p.node.Hostname, err)
				}
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
}

func TestReadsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, followers := g.leader(t), g.followers(t)
	g.call(t, func(p *peer) error { return p.label(deadline(t), leader.node.ID, "written") })
	left := followers[0]
	for _, read := range []api.Read{api.ReadLeased, api.ReadConsistent} {
		if got, err := left.labelOf(deadline(t), leader.node.ID, read); err != nil || got != "written" {
			t.Errorf("read %q: %q, %v", read, got, err)
		}
	}
	until(t, "the remaining manager has the write", func() error {
		if got, err := left.labelOf(deadline(t), leader.node.ID, api.ReadStale); err != nil || got != "written" {
			return fmt.Errorf("%q, %w", got, err)
		}
		return nil
	})
	followers[1].stop()
	leader.stop()
	left.forgetLeader(t)

	if got, err := left.labelOf(deadline(t), leader.node.ID, api.ReadStale); err != nil || got != "written" {
		t.Errorf("a stale read without a quorum: %q, %v", got, err)
	}
	var calls errgroup.Group // in parallel: each waits for a leader
	refused := func(what string, call func() error) {
		calls.Go(func() error {
			if err := call(); api.CodeOf(err) != api.CodeUnavailable || !strings.Contains(err.Error(), "no quorum") || !strings.Contains(err.Error(), "`orch node ls --stale`") {
				return fmt.Errorf("%s without a quorum: %w", what, err)
			}
			return nil
		})
	}
	refused("a write", func() error { return left.label(deadline(t), leader.node.ID, "lost") })
	for _, read := range []api.Read{api.ReadLeased, api.ReadConsistent} {
		refused(fmt.Sprintf("read %q", read), func() error {
			_, err := left.labelOf(deadline(t), leader.node.ID, read)
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		t.Error(err)
	}
}

// A leader that lost its quorum answers no consistent read, even if a manager without a vote
// still follows it.
func TestConsistentReadNeedsVoters(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	silent := g.start(t, api.RoleManager)
	g.setManagers(g.managers[:2]) // the third one never reports that it has caught up
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: silent.node}} })
	until(t, "it is a member", func() error {
		_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallAddToGroup, &api.AddToGroupRequest{Node: silent.node.ID})
		return err
	})
	leader, follower := g.leader(t), g.followers(t)[0]
	until(t, "all follow the leader", func() error {
		if _, _, known := silent.Replica.Raft.Leader(); !known || leader.Replica.Raft.Stats().Votes(silent.node.ID) {
			return fmt.Errorf("known %v, members %+v", known, leader.Replica.Raft.Stats().Peers)
		}
		_, err := leader.labelOf(deadline(t), leader.node.ID, api.ReadConsistent)
		return err
	})
	if err := follower.Replica.Raft.(*consensus.Node).Shutdown(); err != nil {
		t.Fatal(err)
	}
	if got, err := leader.labelOf(deadline(t), leader.node.ID, api.ReadConsistent); err == nil {
		t.Errorf("a leader without a quorum answers %q", got)
	} else if errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("no answer at all: %v", err)
	}
}

// A leader without any followers answers none either.
func TestConsistentReadNeedsFollowers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3)
	leader, followers := g.leader(t), g.followers(t)
	for _, p := range followers {
		p.stop()
	}
	if got, err := leader.labelOf(deadline(t), leader.node.ID, api.ReadConsistent); err == nil {
		t.Errorf("a leader without followers answers %q", got)
	} else if errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("no answer at all: %v", err)
	}
}
