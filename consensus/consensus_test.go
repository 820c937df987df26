package consensus_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// limit ends each wait that would otherwise last forever.
const limit = 2 * time.Minute

// peer is a manager of a test: a Raft node with its own log and listener, and its store.
type peer struct {
	*consensus.Node
	store    *store.Store
	id       api.NodeID
	dir      string
	addr     string
	unlisten func()
}

type settings func(*consensus.Config)

// keep limits the number of entries that stay in the log after a snapshot.
func keep(entries uint64) settings {
	return func(c *consensus.Config) { c.Tune(func(r *raft.Config) { r.TrailingLogs = entries }) }
}

// start starts a node. An empty addr selects a free port.
func start(t testing.TB, id api.NodeID, dir, addr string, set ...settings) *peer {
	t.Helper()
	p, err := tryStart(t, id, dir, addr, set...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// tryStart is start for nodes that may fail to start.
func tryStart(t testing.TB, id api.NodeID, dir, addr string, set ...settings) (*peer, error) {
	t.Helper()
	layer, unlisten := listen(t, addr)
	p := &peer{store: store.New(), id: id, dir: dir, addr: layer.Addr().String(), unlisten: unlisten}
	cfg := consensus.Config{
		ID: id, Dir: dir, Transport: layer, FSM: p.store, Keys: ringOf(dir),
		Log: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})).With("node", id),
	}
	cfg.ProbeDisk = func(context.Context, consensus.Peer) error { return nil } // the other disks work
	for _, s := range set {
		s(&cfg)
	}
	var err error
	p.Node, err = consensus.New(cfg)
	if err != nil {
		unlisten()
		return nil, err
	}
	t.Cleanup(func() { p.stop(t) })
	return p, nil
}

// stop stops a node without a leadership transfer, like a crash. It may be called repeatedly.
func (p *peer) stop(t testing.TB) {
	t.Helper()
	p.unlisten()
	if err := p.Shutdown(); err != nil {
		t.Errorf("shut down %s: %v", p.id, err)
	}
}

// testLog writes to the log of a running test.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if l.t.Context().Err() == nil {
		l.t.Log(string(bytes.TrimSpace(b)))
	}
	return len(b), nil
}

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// waitLeader waits until a peer leads.
func waitLeader(t testing.TB, peers ...*peer) (leader *peer) {
	t.Helper()
	await(t, "a peer leads", func() error {
		for _, p := range peers {
			if p.IsLeader() {
				leader = p
				return nil
			}
		}
		return errors.New("none leads")
	})
	return leader
}

// undisturbed calls fn with the leader, and again after each change of leader, until fn
// succeeds. The test fails if fn fails without a change of leader. Clients follow the leader
// in the same way.
func undisturbed(t testing.TB, peers []*peer, fn func(leader *peer) error) *peer {
	t.Helper()
	timeout := time.After(limit)
	for {
		leader := waitLeader(t, peers...)
		term := leader.Stats().Term
		err := fn(leader)
		if err == nil {
			return leader
		}
		if now := leader.Stats(); now.State == "leader" && now.Term == term && !errors.Is(err, consensus.ErrNotLeader) && !errors.Is(err, consensus.ErrSuspended) {
			t.Fatalf("at %s: %v", leader.id, err)
		}
		select {
		case <-leader.Changed():
		case <-time.After(50 * time.Millisecond):
		case <-timeout:
			t.Fatalf("at %s: %v", leader.id, err)
		}
	}
}

// makeLead transfers leadership until next leads. The leader chooses its successor itself.
func makeLead(t testing.TB, peers []*peer, next *peer) {
	t.Helper()
	await(t, string(next.id)+" leads", func() error {
		leader := waitLeader(t, peers...)
		if leader == next {
			return nil
		}
		return cmp.Or(leader.TransferLeadership(within(t)), errors.New("another peer leads"))
	})
}

// propose adds a network with that name, and returns the leader and the entry's index.
func propose(t testing.TB, peers []*peer, name string) (*peer, api.Index) {
	t.Helper()
	var index api.Index
	attempts := 0
	leader := undisturbed(t, peers, func(leader *peer) (err error) {
		attempts++
		index, err = tryPropose(within(t), leader, name)
		if attempts > 1 && errors.Is(err, store.ErrConflict) {
			return nil // an earlier attempt was committed after all
		}
		return err
	})
	return leader, index
}

func tryPropose(ctx context.Context, p *peer, name string) (api.Index, error) {
	data, err := store.Encode([]api.Change{{Network: &api.Network{ID: api.NetworkID(name), Name: name}}})
	if err != nil {
		return 0, err
	}
	index, _, err := p.Propose(ctx, data)
	return index, err
}

// cluster starts a group of n nodes.
func cluster(t testing.TB, n int, set ...settings) []*peer {
	t.Helper()
	var peers []*peer
	for i := range n {
		peers = append(peers, start(t, api.NodeID(fmt.Sprintf("m%d", i)), t.TempDir(), "", set...))
	}
	if err := peers[0].Bootstrap(); err != nil {
		t.Fatal(err)
	}
	for _, p := range peers[1:] {
		add(t, peers, p)
	}
	return peers
}

// add makes p a voter, and waits until p knows of its vote. Only then does p take part in
// elections.
func add(t testing.TB, peers []*peer, p *peer) {
	t.Helper()
	undisturbed(t, peers, func(leader *peer) error { return join(t, leader, p) })
	await(t, string(p.id)+" has a vote", func() error {
		if stats := p.Stats(); !stats.Votes(p.id) {
			return fmt.Errorf("%s knows the group %+v", p.id, stats.Peers)
		}
		return nil
	})
}

// join makes p a voter.
func join(t testing.TB, leader, p *peer) error {
	return cmp.Or(leader.AddToGroup(within(t), p.id, p.addr), leader.Promote(within(t), p.id, p.addr))
}

// others returns the peers except one.
func others(peers []*peer, without *peer) []*peer {
	return slices.DeleteFunc(slices.Clone(peers), func(p *peer) bool { return p == without })
}

// awaitIndex waits until the peer has applied the entry with that index.
func (p *peer) awaitIndex(ctx context.Context, index api.Index) error {
	if !wait.Poll(ctx, time.Millisecond, func() bool { return p.store.Index() >= index }) {
		return fmt.Errorf("wait for index %d, now %d: %w", index, p.store.Index(), ctx.Err())
	}
	return nil
}

func waitState(t testing.TB, p *peer, index api.Index, want []byte) {
	t.Helper()
	if err := p.awaitIndex(within(t), index); err != nil {
		t.Fatalf("%s: %v", p.id, err)
	}
	if got := state(t, p); !bytes.Equal(want, got) {
		t.Errorf("%s: state at %d:\n%s\nwant\n%s", p.id, index, got, want)
	}
}

func state(t testing.TB, p *peer) []byte {
	t.Helper()
	write, err := p.store.Save()
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestProposalsReachEveryManager(t *testing.T) { simulate(t, testProposalsReachEveryManager) }

func testProposalsReachEveryManager(t *testing.T) {
	peers := cluster(t, 3)
	for i := range 20 {
		leader, index := propose(t, peers, fmt.Sprint("net", i))
		if got := leader.store.Index(); got < index {
			t.Fatalf("entry %d was acknowledged while the leader had applied %d", index, got)
		}
	}
	leader, last := propose(t, peers, "last")
	want := state(t, leader)
	for _, p := range peers {
		waitState(t, p, last, want)
	}
}

func TestWhoLeads(t *testing.T) { simulate(t, testWhoLeads) }

func testWhoLeads(t *testing.T) {
	peers := cluster(t, 3)
	leader, index := propose(t, peers, "something")
	for _, p := range peers {
		waitState(t, p, index, state(t, leader)) // then each knows all managers
	}
	undisturbed(t, peers, func(leader *peer) error {
		var errs []error
		fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
		if err := leader.VerifyLeader(within(t)); err != nil {
			fail("verify leadership: %w", err)
		}
		if s := leader.Stats(); s.State != "leader" || s.Term == 0 || s.CommitIndex == 0 || len(s.Peers) != 3 || !s.LastContact.IsZero() {
			fail("stats: %+v", s)
		}
		for _, p := range others(peers, leader) {
			if id, addr, err := p.WaitLeader(within(t)); err != nil || id != leader.id || addr != leader.addr {
				fail("%s reports the leader %s at %s: %w", p.id, id, addr, err)
			}
			if err := p.VerifyLeader(within(t)); !errors.Is(err, consensus.ErrNotLeader) {
				fail("verify leadership of %s: %v", p.id, err)
			}
			if _, err := tryPropose(within(t), p, "more"); !errors.Is(err, consensus.ErrNotLeader) {
				fail("propose at %s: %v", p.id, err)
			}
			if s := p.Stats(); s.State != "follower" || len(s.Peers) != 3 || s.LastContact.IsZero() {
				fail("stats of %s: %+v", p.id, s)
			}
		}
		return errors.Join(errs...)
	})
}

func TestRefusalComesBackAsError(t *testing.T) { simulate(t, testRefusalComesBackAsError) }

func testRefusalComesBackAsError(t *testing.T) {
	peers := cluster(t, 1)
	propose(t, peers, "net")
	undisturbed(t, peers, func(leader *peer) error {
		index, err := tryPropose(within(t), leader, "net")
		if !errors.Is(err, store.ErrConflict) || index == 0 {
			return fmt.Errorf("second proposal: index %d, %w", index, err)
		}
		return nil
	})
	if _, _, err := peers[0].Propose(within(t), make([]byte, consensus.MaxEntry+1)); err == nil {
		t.Error("a too large entry was accepted")
	}
}

func TestLeaderKilledAndBack(t *testing.T) { simulate(t, testLeaderKilledAndBack) }

func testLeaderKilledAndBack(t *testing.T) {
	peers := cluster(t, 3)
	killed, index := propose(t, peers, "before")
	rest := others(peers, killed)
	for _, p := range rest {
		waitState(t, p, index, state(t, killed))
	}

	began := time.Now()
	killed.stop(t)
	waitLeader(t, rest...)
	elected := time.Since(began)
	leader, last := propose(t, rest, "after")
	t.Logf("new leader after %v, next write after %v", elected.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))

	// The old leader returns as a follower, with its state.
	back := start(t, killed.id, killed.dir, killed.addr)
	waitState(t, back, last, state(t, leader))
	undisturbed(t, append(rest, back), func(leader *peer) error {
		for _, p := range others(append(rest, back), leader) {
			id, _, err := p.WaitLeader(within(t))
			if got, want := p.Stats().Term, leader.Stats().Term; err != nil || id != leader.id || got != want {
				return fmt.Errorf("%s follows %s in term %d, not %d: %w", p.id, id, got, want, err)
			}
		}
		return nil
	})
}

func TestAllRestartedAtOnce(t *testing.T) { simulate(t, testAllRestartedAtOnce) }

func testAllRestartedAtOnce(t *testing.T) {
	peers := cluster(t, 3)
	leader, last := propose(t, peers, "kept")
	want := state(t, leader)
	for _, p := range peers {
		waitState(t, p, last, want)
	}
	for _, p := range peers {
		p.stop(t)
	}
	for i, p := range peers {
		peers[i] = start(t, p.id, p.dir, p.addr)
	}
	for _, p := range peers {
		waitState(t, p, last, want)
	}
	if err := peers[0].Bootstrap(); err == nil {
		t.Error("a node with state was bootstrapped again")
	}
	propose(t, peers, "more")
}

func TestRestartFromSnapshotAndLateFollower(t *testing.T) {
	simulate(t, testRestartFromSnapshotAndLateFollower)
}

func testRestartFromSnapshotAndLateFollower(t *testing.T) {
	short := keep(1)
	first := cluster(t, 1, short)[0]
	var last api.Index
	for i := range 50 {
		_, last = propose(t, []*peer{first}, fmt.Sprint("net", i))
	}
	if err := first.Compact(); err != nil {
		t.Fatal(err)
	}
	want := state(t, first)
	first.stop(t)
	again := start(t, first.id, first.dir, first.addr, short)
	waitState(t, again, last, want)

	// The log lacks the old entries, so a new follower gets the snapshot.
	late := start(t, "late", t.TempDir(), "", short)
	add(t, []*peer{again}, late)
	leader, last := propose(t, []*peer{again, late}, "more")
	waitState(t, late, last, state(t, leader))
}

func TestWithoutAQuorumNothingIsAcknowledged(t *testing.T) {
	simulate(t, testWithoutAQuorumNothingIsAcknowledged)
}

func testWithoutAQuorumNothingIsAcknowledged(t *testing.T) {
	peers := cluster(t, 3)
	leader, _ := propose(t, peers, "before")
	rest := others(peers, leader)
	for _, p := range rest {
		p.stop(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, err := tryPropose(ctx, leader, "lost"); !errors.Is(err, consensus.ErrOutcomeUnknown) &&
		!errors.Is(err, consensus.ErrNoQuorum) && !errors.Is(err, consensus.ErrNotLeader) {
		t.Errorf("propose without a quorum: %v", err)
	}
	if leader.store.Snapshot().NetworkByName("lost") != nil {
		t.Error("applied without a quorum")
	}
	await(t, "the leader steps down", func() error {
		if leader.IsLeader() {
			return errors.New("it still leads")
		}
		return nil
	})
	// With one of the two stopped nodes there is a quorum again.
	back := start(t, rest[0].id, rest[0].dir, rest[0].addr)
	propose(t, []*peer{leader, back}, "more")
}

func TestTransferLeadership(t *testing.T) { simulate(t, testTransferLeadership) }

func testTransferLeadership(t *testing.T) {
	peers := cluster(t, 3)
	began := time.Now()
	old := undisturbed(t, peers, func(leader *peer) error {
		began = time.Now()
		return leader.TransferLeadership(within(t))
	})
	propose(t, peers, "after")
	t.Logf("next write after %v", time.Since(began).Round(time.Millisecond))
	leader := undisturbed(t, others(peers, old), func(leader *peer) error {
		if err := old.TransferLeadership(within(t)); !errors.Is(err, consensus.ErrNotLeader) {
			return fmt.Errorf("transfer by a follower: %w", err)
		}
		return leader.RemoveFromGroup(within(t), old.id)
	})
	if got := len(leader.Stats().Peers); got != 2 {
		t.Errorf("%d managers after a removal, want 2", got)
	}
	propose(t, others(peers, old), "with two")
}

func TestManagerThatDoesNotAnswer(t *testing.T) { simulate(t, testManagerThatDoesNotAnswer) }

func testManagerThatDoesNotAnswer(t *testing.T) {
	peers := cluster(t, 1)
	silent, stop := listen(t, "")
	stop()
	if err := waitLeader(t, peers...).AddToGroup(within(t), "ghost", silent.Addr().String()); err == nil {
		t.Error("a manager that does not answer was added")
	}
	propose(t, peers, "still works")
}

func TestOneNodeForEachDirectory(t *testing.T) { simulate(t, testOneNodeForEachDirectory) }

func testOneNodeForEachDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	p := start(t, "m", dir, "")
	if _, err := tryStart(t, "m", dir, ""); err == nil {
		t.Error("two nodes use one directory")
	}
	p.stop(t)
	if _, err := tryPropose(within(t), p, "late"); !errors.Is(err, consensus.ErrOutcomeUnknown) {
		t.Errorf("propose after shutdown: %v", err)
	}
}

// Followers soon learn of a commit, even if no other entry follows.
func TestCommitReachesFollowers(t *testing.T) { simulate(t, testCommitReachesFollowers) }

func testCommitReachesFollowers(t *testing.T) {
	peers := cluster(t, 3)
	for i := range 10 {
		began := time.Now()
		leader, index := propose(t, peers, fmt.Sprint("net", i))
		for _, p := range peers {
			waitState(t, p, index, state(t, leader))
		}
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("write %d reached all after %v", i, took)
		}
	}
}
