package membership_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/agent/membership"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/need"
)

// limit ends each wait. Gossip may miss a node, which then learns the news by an exchange of states every 30 s.
const limit = 2 * time.Minute

var key = bytes.Repeat([]byte{7}, 32)

// ring is a group of members.
type ring struct {
	t       *testing.T
	network *network // nil: real sockets on loopback
	mu      sync.Mutex
	// addrs has the gossip addresses of all members, for their peers function.
	addrs map[api.NodeID]string
}

type member struct {
	*membership.Members
	id   api.NodeID
	addr string
	kill func() // stops the member without Leave
}

func newRing(t *testing.T) *ring { return &ring{t: t, addrs: map[api.NodeID]string{}} }

func (r *ring) peers() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.addrs))
}

func (r *ring) start(id api.NodeID, port int, key []byte) *member {
	r.t.Helper()
	m, err := membership.New(membership.Config{
		ID: id, BindAddr: "127.0.0.1", Port: port, Keys: [][]byte{key}, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		r.t.Fatal(err)
	}
	if r.network != nil {
		m.UseTransport(r.network.listen(port))
	}
	ctx, cancel := context.WithCancel(r.t.Context())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx, r.peers) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			r.t.Errorf("run %s: %v", id, err)
		}
	})
	r.t.Cleanup(stop)
	within, cancelWithin := context.WithTimeout(ctx, limit)
	defer cancelWithin()
	if !wait.Poll(within, time.Millisecond, func() bool { return m.Addr() != "" }) {
		r.t.Fatalf("%s does not listen", id)
	}
	addr := m.Addr()
	r.mu.Lock()
	r.addrs[id] = addr
	r.mu.Unlock()
	return &member{Members: m, id: id, addr: addr, kill: stop}
}

// waitAlive waits until Alive returns want.
func waitAlive(t *testing.T, m *member, want map[api.NodeID]bool) {
	t.Helper()
	if err := awaitAlive(m, want); err != nil {
		t.Fatal(err)
	}
}

// waitRefused waits until m has tried in vain to join another member.
func waitRefused(t *testing.T, m, by *member) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if !wait.Until(ctx, m.Changed, func() bool { return m.Unanswered()[by.addr] }) {
		t.Errorf("%s has not refused %s, which has another key", by.id, m.id)
	}
}

func awaitAlive(m *member, want map[api.NodeID]bool) error {
	timeout := time.After(limit)
	for {
		changed := m.Changed()
		diff := cmp.Diff(want, m.Alive())
		if diff == "" {
			return nil
		}
		select {
		case <-changed:
		case <-timeout:
			return fmt.Errorf("%s: view after %v (-want +got):\n%s", m.id, limit, diff)
		}
	}
}

func (r *ring) startAll(n int) ([]*member, map[api.NodeID]bool) {
	r.t.Helper()
	var all []*member
	want := map[api.NodeID]bool{}
	for i := range n {
		m := r.start(api.NodeID(fmt.Sprintf("node%d", i)), 0, key)
		all = append(all, m)
		want[m.id] = true
	}
	for _, m := range all {
		waitAlive(r.t, m, want)
	}
	return all, want
}

func TestRealSockets(t *testing.T) {
	need.Quiet(t)
	t.Run("death and return", func(t *testing.T) { testDeathAndReturn(t, newRing(t)) })
	t.Run("hints", func(t *testing.T) { testHintReachesEveryOtherNodeOnce(t, newRing(t)) })
	t.Run("reports", func(t *testing.T) { testReportsReachAllOthers(t, newRing(t)) })
}

func TestDeathAndReturn(t *testing.T) { simulate(t, testDeathAndReturn) }

func testDeathAndReturn(t *testing.T, r *ring) {
	all, want := r.startAll(5)
	dead, rest := all[4], all[:4]

	began := time.Now()
	dead.kill()
	want[dead.id] = false
	for _, m := range rest {
		waitAlive(t, m, want)
	}
	t.Logf("the death was known to all after %v", time.Since(began).Round(time.Millisecond))

	var port int
	if _, err := fmt.Sscanf(dead.addr, "127.0.0.1:%d", &port); err != nil {
		t.Fatal(err)
	}
	began = time.Now()
	all[4] = r.start(dead.id, port, key)
	want[dead.id] = true
	for _, m := range all {
		waitAlive(t, m, want)
	}
	t.Logf("the return was known to all after %v", time.Since(began).Round(time.Millisecond))
}

// A death is known to all in about a second.
func TestDetectionTime(t *testing.T) {
	const nodes, deaths = 9, 4
	r := newRing(t)
	all, want := r.startAll(nodes)
	var took []time.Duration
	for range deaths {
		last := len(all) - 1
		dead := all[last]
		all = all[:last]
		began := time.Now()
		dead.kill()
		want[dead.id] = false
		for _, m := range all {
			waitAlive(t, m, want)
		}
		took = append(took, time.Since(began).Round(10*time.Millisecond))
	}
	slices.Sort(took)
	t.Logf("%d of %d nodes die: known to all after %v", deaths, nodes, took)
	if took[0] > 2*time.Second {
		t.Errorf("the fastest detection took %v, want about 1 s", took[0])
	}
}

func TestLastOfThreeNoticesBothDeaths(t *testing.T) { simulate(t, testLastOfThreeNoticesBothDeaths) }

func testLastOfThreeNoticesBothDeaths(t *testing.T, r *ring) {
	all, want := r.startAll(3)
	began := time.Now()
	all[1].kill()
	all[2].kill()
	want[all[1].id], want[all[2].id] = false, false
	waitAlive(t, all[0], want)
	t.Logf("known after %v", time.Since(began).Round(time.Millisecond))
}

func TestIsolated(t *testing.T) { simulate(t, testIsolated) }

func testIsolated(t *testing.T, r *ring) {
	members, _ := r.startAll(20)
	last := members[0]
	isolatedWithin := func(limit time.Duration) bool {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		return wait.Poll(ctx, 50*time.Millisecond, last.Isolated)
	}
	members[1].kill()
	members[2].kill()
	if isolatedWithin(10 * time.Second) {
		t.Fatal("the loss of two nodes isolates another")
	}
	for _, m := range members[3:] {
		m.kill()
	}
	if !isolatedWithin(api.DefaultLease) {
		t.Error("the last node does not notice that it reaches nobody")
	}
}

func TestLeave(t *testing.T) { simulate(t, testLeave) }

func testLeave(t *testing.T, r *ring) {
	all, want := r.startAll(3)
	if err := all[2].Leave(limit); err != nil {
		t.Fatal(err)
	}
	want[all[2].id] = false
	for _, m := range all[:2] {
		waitAlive(t, m, want)
	}
}

// A node that is expelled while it leaves has stopped its gossip already.
func TestLeaveAfterTheEnd(t *testing.T) { simulate(t, testLeaveAfterTheEnd) }

func testLeaveAfterTheEnd(t *testing.T, r *ring) {
	all, _ := r.startAll(1)
	all[0].kill()
	if err := all[0].Leave(limit); err != nil {
		t.Error(err)
	}
}

func TestWrongKey(t *testing.T) { simulate(t, testWrongKey) }

func testWrongKey(t *testing.T, r *ring) {
	all, want := r.startAll(2)
	stranger := r.start("stranger", 0, bytes.Repeat([]byte{8}, 32))
	waitRefused(t, stranger, all[0])
	waitRefused(t, stranger, all[1])
	waitAlive(t, stranger, map[api.NodeID]bool{"stranger": true})
	for _, m := range all {
		if diff := cmp.Diff(want, m.Alive()); diff != "" {
			t.Errorf("%s: view (-want +got):\n%s", m.id, diff)
		}
	}
}

func TestHintReachesEveryOtherNodeOnce(t *testing.T) { simulate(t, testHintReachesEveryOtherNodeOnce) }

func testHintReachesEveryOtherNodeOnce(t *testing.T, r *ring) {
	all, _ := r.startAll(5)
	tasks := []api.TaskID{"aaaaaaaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbbbbbbb"}
	began := time.Now()
	for _, task := range tasks {
		all[0].Broadcast(task)
		all[0].Broadcast(task) // ignored
	}
	for _, m := range all[1:] {
		got := map[api.TaskID]int{}
		for range tasks {
			select {
			case task := <-m.Hints():
				got[task]++
			case <-time.After(limit):
				t.Fatalf("%s: got only the hints %v", m.id, got)
			}
		}
		if diff := cmp.Diff(map[api.TaskID]int{tasks[0]: 1, tasks[1]: 1}, got); diff != "" {
			t.Errorf("%s: hints (-want +got):\n%s", m.id, diff)
		}
	}
	t.Logf("known to all after %v", time.Since(began).Round(100*time.Microsecond))
	for _, m := range all {
		select {
		case task := <-m.Hints():
			t.Errorf("%s: repeated hint of %s, or one of its own", m.id, task)
		default:
		}
	}
}

func TestInvalidConfigs(t *testing.T) {
	for name, cfg := range map[string]membership.Config{
		"no ID":       {BindAddr: "127.0.0.1", Keys: [][]byte{key}},
		"no key":      {ID: "a", BindAddr: "127.0.0.1"},
		"short key":   {ID: "a", BindAddr: "127.0.0.1", Keys: [][]byte{key, key[:15]}},
		"bad address": {ID: "a", BindAddr: "localhost", Keys: [][]byte{key}},
	} {
		if _, err := membership.New(cfg); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// Other nodes learn when a node becomes a manager or a worker.
func TestManagers(t *testing.T) { simulate(t, testManagers) }

func testManagers(t *testing.T, r *ring) {
	all, _ := r.startAll(3)
	await := func(m *member, want ...string) {
		t.Helper()
		within := time.Now().Add(limit)
		for diff := "-"; diff != ""; time.Sleep(10 * time.Millisecond) {
			if diff = cmp.Diff(want, m.Managers(), cmpopts.EquateEmpty()); diff != "" && time.Now().After(within) {
				t.Fatalf("%s: managers after %v (-want +got):\n%s", m.id, limit, diff)
			}
		}
	}
	await(all[2])
	all[0].SetManager(netip.MustParseAddrPort("192.0.2.1:2377"))
	all[1].SetManager(netip.MustParseAddrPort("[2001:db8::1]:2377"))
	await(all[2], "192.0.2.1:2377", "[2001:db8::1]:2377")
	await(all[0], "[2001:db8::1]:2377")
	all[1].SetManager(netip.AddrPort{})
	await(all[2], "192.0.2.1:2377")
	all[0].kill()
	await(all[2])
}

func TestReportsReachAllOthers(t *testing.T) { simulate(t, testReportsReachAllOthers) }

func testReportsReachAllOthers(t *testing.T, r *ring) {
	all, _ := r.startAll(3)
	all[0].SendReport([]byte("mine"))
	for _, m := range all[1:] {
		select {
		case got := <-m.Reports():
			if string(got) != "mine" {
				t.Errorf("%s got %q", m.id, got)
			}
		case <-time.After(limit):
			t.Fatalf("%s got no report", m.id)
		}
	}
}
