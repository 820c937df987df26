package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// managerSecurity returns the credentials of the only manager of a cluster.
func managerSecurity(t *testing.T) *rpc.Security {
	t.Helper()
	id := pki.Identity{Cluster: api.NewID(rand.Reader), Role: api.RoleManager, Node: api.NodeID(api.NewID(rand.Reader))}
	authority, err := pki.NewAuthority(rand.Reader, id.Cluster, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, keyErr := pki.NewKey(rand.Reader)
	request, requestErr := pki.Request(key)
	cert, certErr := authority.Issue(rand.Reader, request, id, pki.DefaultLife, time.Now())
	stored, storeErr := authority.Store()
	own, err := pki.NewCredentials(key, api.Certificate{Node: cert, Roots: [][]byte{stored.Certificate}})
	if err := errors.Join(keyErr, requestErr, certErr, storeErr, err); err != nil {
		t.Fatal(err)
	}
	return &rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
}

// serveReports answers all reports with err, which may be nil.
func serveReports(t *testing.T, sec *rpc.Security, err error) (addr string) {
	t.Helper()
	return answerReports(t, sec, func(*api.Report) error { return err })
}

// answerReports starts a manager that answers reports with the results of answer.
func answerReports(t *testing.T, sec *rpc.Security, answer func(*api.Report) error) (addr string) {
	t.Helper()
	l, lerr := net.Listen("tcp", "127.0.0.1:0")
	if lerr != nil {
		t.Fatal(lerr)
	}
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallReport, func(_ context.Context, r *api.Report) (*api.ReportResponse, error) {
		return &api.ReportResponse{Version: api.Version{Index: 1}, Lease: time.Second}, answer(r)
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- rpc.NewServer(mux, sec, slog.New(slog.DiscardHandler)).ServePeers(ctx, l, nil) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// A worker moves on from a manager that has no leader. It stays if the cluster refuses the report.
func TestReportMovesOn(t *testing.T) {
	sec := managerSecurity(t)
	good := serveReports(t, sec, nil)
	tests := []struct {
		name  string
		first error
		moves bool
	}{
		{"no quorum", api.Errorf(api.CodeUnavailable, "no quorum"), true},
		{"not a member", api.Errorf(api.CodeDenied, "not a member"), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			first := serveReports(t, sec, tt.first)
			peers := rpc.NewPool(sec)
			t.Cleanup(peers.Reset)
			d := NewDirectory("n1", peers, "", []string{first, good}, func([]string) {})
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			if _, err := d.Report(ctx, &api.Report{Node: "n1"}); err == nil {
				t.Fatal("no error")
			}
			if moved := d.Addr() == good; moved != tt.moves {
				t.Errorf("moved on: %v, want %v", moved, tt.moves)
			}
		})
	}
}

// A manager that missed its removal from the Raft group cannot forward reports. None of them is
// lost: after a few, the node's lease would end and its tasks would be replaced.
func TestReportPastHome(t *testing.T) {
	sec := managerSecurity(t)
	noQuorum := api.Errorf(api.CodeUnavailable, "no quorum")
	var atHome atomic.Int32
	home := answerReports(t, sec, func(*api.Report) error { atHome.Add(1); return noQuorum })
	good, lost := serveReports(t, sec, nil), serveReports(t, sec, noQuorum)
	peers := rpc.NewPool(sec)
	t.Cleanup(peers.Reset)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const reports = 4
	for _, tt := range []struct {
		name         string
		others, live []string
		arrive       int
	}{
		{"one other manager", []string{good}, nil, reports},
		{"gossip knows which one is alive", []string{lost, good}, []string{good}, reports},
		{"they take turns until one has a leader", []string{good, lost}, nil, reports - 1},
		{"no other manager", nil, nil, 0},
	} {
		d := NewDirectory("n1", peers, home, append(tt.others, home), func([]string) {})
		d.UseGossip(func() []string { return tt.live })
		arrived := 0
		for range reports {
			if _, err := d.Report(ctx, &api.Report{Node: "n1"}); err == nil {
				arrived++
			}
		}
		if tried := atHome.Swap(0); arrived != tt.arrive || tried != reports {
			t.Errorf("%s: %d reports arrived, want %d; home got %d of %d", tt.name, arrived, tt.arrive, tried, reports)
		}
	}

	d := NewDirectory("n1", peers, home, []string{home, good}, func([]string) {})
	d.SetHome("") // demoted
	if _, err := d.Report(ctx, &api.Report{Node: "n1"}); err != nil || atHome.Load() > 0 {
		t.Errorf("a worker reports to %s: %v", d.Addr(), err)
	}
	d.SetHome(home)
	if _, err := d.Report(ctx, &api.Report{Node: "n1"}); err != nil || atHome.Load() != 1 {
		t.Errorf("a manager does not report to its own process first: %v", err)
	}
}

// A report hangs at home if the leader has just died, and gossip may still name that leader. Another
// timeout there would delay the next report until the lease has ended.
func TestNoDetourAfterATimeout(t *testing.T) {
	sec := managerSecurity(t)
	home := answerReports(t, sec, func(*api.Report) error { <-t.Context().Done(); return nil })
	peers := rpc.NewPool(sec)
	t.Cleanup(peers.Reset)
	d := NewDirectory("n1", peers, home, []string{home, serveReports(t, sec, nil)}, func([]string) {})
	if _, err := d.Report(t.Context(), &api.Report{Node: "n1"}); err == nil {
		t.Error("the report went to another manager after its time was over")
	}
}

// A starting node sends empty reports to the other managers. One that hangs does not delay them.
func TestAnnounce(t *testing.T) {
	sec := managerSecurity(t)
	ctx, cancel := context.WithCancel(t.Context())
	var atHome, atHung, atGood atomic.Int32
	count := func(reports *atomic.Int32, hangs bool) string {
		return answerReports(t, sec, func(r *api.Report) error {
			if reports.Add(1); r.Node != "n1" || r.Acked != 0 || r.Info != nil || len(r.Statuses) != 0 {
				t.Errorf("a report is not empty: %+v", r)
			}
			if hangs {
				<-ctx.Done()
			}
			return nil
		})
	}
	home, hung, good := count(&atHome, false), count(&atHung, true), count(&atGood, false)
	peers := rpc.NewPool(sec)
	t.Cleanup(peers.Reset)
	ended := make(chan error)
	go func() {
		ended <- NewDirectory("n1", peers, home, []string{home, hung, good}, func([]string) {}).Announce(ctx)
	}()
	await(t, "more reports have arrived than have hung", func() bool { return atGood.Load() > atHung.Load()+2 })
	cancel()
	if err := <-ended; err != nil || atHome.Load() != 0 {
		t.Errorf("%v: home got %d reports", err, atHome.Load())
	}
}

// A manager may know no managers at all.
func TestDirectoryWithoutAddresses(t *testing.T) {
	d := NewDirectory("n1", nil, "192.0.2.1:2377", nil, func([]string) {})
	d.MoveOn()
	if got := d.Addr(); got != "192.0.2.1:2377" {
		t.Errorf("selected %q", got)
	}
}

// Managers that are alive according to gossip are tried more often than the others.
func TestDirectoryPrefersLiveManagers(t *testing.T) {
	var live []string
	d := NewDirectory("n1", nil, "", []string{"a", "b", "c"}, func([]string) {})
	d.UseGossip(func() []string { return live })
	for _, step := range []struct {
		name string
		live []string
		want string // managers tried, in order
	}{
		{"no gossip", nil, "bcab"},
		{"one manager with a new address", []string{"x"}, "xaxbxcx"},
		{"two managers with new addresses", []string{"x", "y"}, "yaxybxyc"},
		{"one known manager", []string{"b"}, "babcb"},
		{"all known managers", []string{"a", "b", "c"}, "cabcab"},
		{"no gossip again", nil, "cab"},
	} {
		live = step.live
		var tried string
		for range len(step.want) {
			d.MoveOn()
			tried += d.Addr()
		}
		if tried != step.want {
			t.Errorf("%s: tried %s, want %s", step.name, tried, step.want)
		}
	}
}

// The stream ends as soon as gossip takes its manager for dead. The next one is from a live
// manager, or from this node. A manager that gossip never mentioned keeps its stream.
func TestDirectoryFollowsGossip(t *testing.T) {
	changed := make(chan struct{})
	var mu sync.Mutex
	live := []string{"a", "b"}
	setLive := func(addrs ...string) {
		mu.Lock()
		defer mu.Unlock()
		live = addrs
		close(changed)
		changed = make(chan struct{})
	}
	d := NewDirectory("n1", nil, "home", []string{"home", "a", "b", "silent"}, func([]string) {})
	d.UseGossip(func() []string { mu.Lock(); defer mu.Unlock(); return live })
	ctx, cancel := context.WithCancel(context.Background())
	looks, ended := 0, make(chan error, 1)
	go func() {
		ended <- d.FollowGossip(ctx, func() <-chan struct{} {
			mu.Lock()
			defer mu.Unlock()
			looks++
			return changed
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	use := func(addr string) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.current, d.liveTried = addr, 0
	}
	await(t, "gossip has been read", func() bool { d.mu.Lock(); defer d.mu.Unlock(); return len(d.lastLive) > 0 })
	for _, step := range []struct {
		at   string
		live []string
		want string
	}{
		{"a", []string{"b"}, "b"},
		{"b", []string{"b", "c"}, "b"},
		{"c", []string{"b"}, "b"},
		{"silent", []string{"b", "c"}, "silent"},
		{"home", []string{"b"}, "home"},
	} {
		use(step.at)
		for range 2 { // the second read follows the reaction to the first
			mu.Lock()
			before := looks
			mu.Unlock()
			setLive(step.live...)
			await(t, "gossip is read", func() bool { mu.Lock(); defer mu.Unlock(); return looks > before })
		}
		await(t, "the state comes from "+step.want, func() bool { return d.Addr() == step.want })
	}
	use("b")
	if d.MoveOn(); d.Addr() != "home" {
		t.Errorf("after the only other manager alive: %s", d.Addr())
	}
}
