package control

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Invalid addresses, and those of other nodes, are refused together with the whole report. All
// nodes plan their networks with them.
func TestReportedAddressRefused(t *testing.T) {
	s := newSite(t)
	worker, other := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	s.Tracker = leader.NewTracker()
	s.Tracker.Lead(s.Replica.Raft.Term(), nil, time.Now())
	of := func(addr netip.Addr, port uint16) string { return netip.AddrPortFrom(addr, port).String() }
	before := s.Replica.Snapshot().Nodes[worker.node.ID].APIAddr()
	for _, tt := range []struct {
		name, addr string
		says       string // "": accepted
	}{
		{"IPv6", "[2001:db8::1]:2377", "must be the node's IPv4 address"},
		{"IPv4 as IPv6", "[::ffff:192.0.2.9]:2377", "must be the node's IPv4 address"},
		{"unspecified", "0.0.0.0:2377", "must be the node's IPv4 address"},
		{"multicast", "224.0.0.1:2377", "must be the node's IPv4 address"},
		{"no port", "192.0.2.9:0", "the API port is missing"},
		{"another node's", of(other.node.Addr, other.node.APIPort), "is the address of node " + other.node.Hostname},
		{"its own", before, ""},
		{"another", "192.0.2.9:2377", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			req := &api.Report{Node: worker.node.ID, Addr: netip.MustParseAddrPort(tt.addr), Info: new(api.NodeInfo{}.WithProtocol())}
			_, err := rpc.Do(deadline(t), worker.client, api.CallReport, req)
			seen, _ := s.Tracker.Contact(worker.node.ID)
			at := s.Replica.Snapshot().Nodes[worker.node.ID].APIAddr()
			if tt.says == "" {
				if err != nil || at != tt.addr || seen.IsZero() {
					t.Errorf("%v: it is at %s, seen at %v", err, at, seen)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.says) || at != before || !seen.IsZero() {
				t.Errorf("%v, want %q: it is at %s, seen at %v", err, tt.says, at, seen)
			}
		})
	}
}

// After a recovery, indexes of the former group of managers do not count as acknowledged.
func TestAcknowledgedBeforeRecovery(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	s.Tracker = leader.NewTracker()
	s.Tracker.Lead(s.Replica.Raft.Term(), nil, time.Now())
	if _, err := s.Replica.CommitPlan(deadline(t), func(snap *api.Snapshot) ([]api.Change, error) {
		next := *snap.Cluster
		next.Epoch = 7
		return []api.Change{{Cluster: &next}}, nil
	}); err != nil {
		t.Fatal(err)
	}
	for epoch, want := range map[uint64]api.Index{0: 0, 6: 0, 7: 1000} {
		req := &api.Report{Node: worker.node.ID, Acked: 1000, Epoch: epoch}
		res, err := rpc.Do(deadline(t), worker.client, api.CallReport, req)
		if err != nil {
			t.Fatal(err)
		}
		if _, acked := s.Tracker.Contact(worker.node.ID); acked != want || res.Epoch != 7 {
			t.Errorf("1000 of group %d counts as %d, want %d; the answer is of group %d", epoch, acked, want, res.Epoch)
		}
	}
}

// A node that reports too many changes is refused. Other nodes are not affected, and its plain
// heartbeats are still accepted.
func TestReportsAreBounded(t *testing.T) {
	s := newSite(t)
	s.Agents.Entries = rpc.NewLimiter[api.NodeID](3, time.Hour, time.Now)
	ctx := t.Context()
	for _, id := range []api.NodeID{"w", "v"} {
		must(s.Replica.Commit(ctx, []api.Change{
			{Node: &api.Node{ID: id, Role: api.RoleWorker}}, {Task: &api.Task{ID: api.TaskID(id), ServiceID: "s", NodeID: id, Status: api.TaskStatus{State: api.TaskRunning}}},
		}))
	}
	report := func(node api.NodeID, message string) error {
		_, err := s.Agents.Report(onSocket(ctx), &api.Report{Node: node, Statuses: map[api.TaskID]api.TaskStatus{api.TaskID(node): {State: api.TaskRunning, Message: message}}})
		return err
	}
	for i := range 4 {
		if err := report("w", fmt.Sprint("news ", i)); (err != nil) != (i == 3) || err != nil && api.CodeOf(err) != api.CodeUnavailable {
			t.Errorf("report %d: %v", i, err)
		}
	}
	if got := s.Replica.Snapshot().Tasks["w"].Status.Message; got != "news 2" {
		t.Errorf("stored: %q", got)
	}
	if err := report("w", "news 2"); err != nil {
		t.Errorf("nothing new: %v", err)
	}
	if err := report("v", "news"); err != nil {
		t.Errorf("another node: %v", err)
	}
}

// A node may report many tasks with large specs at once. Then it has to wait.
func TestLargeReports(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	report := &api.Report{Node: "w", Statuses: make(map[api.TaskID]api.TaskStatus)}
	changes := []api.Change{{Node: &api.Node{ID: "w", Role: api.RoleWorker}}}
	for i := range 40 { // 10 MB, more than fits into an entry
		id := api.TaskID(fmt.Sprint("t", i))
		changes = append(changes, api.Change{Task: &api.Task{
			ID: id, ServiceID: "s", NodeID: "w", Spec: api.TaskSpec{Env: []string{strings.Repeat("x", 250<<10)}}, Status: api.TaskStatus{State: api.TaskAssigned},
		}})
		report.Statuses[id] = api.TaskStatus{State: api.TaskRunning}
	}
	for _, c := range changes {
		must(s.Replica.Commit(deadline(t), []api.Change{c}))
	}
	until(t, "all is reported", func() error {
		_, err := s.Agents.Report(onSocket(ctx), report)
		return err
	})
	for id := range report.Statuses {
		if state := s.Replica.Snapshot().Tasks[id].Status.State; state != api.TaskRunning {
			t.Errorf("%s is %s", id, state)
		}
		report.Statuses[id] = api.TaskStatus{State: api.TaskRunning, Message: "news"}
	}
	s.Agents.Kilobytes = rpc.NewLimiter[api.NodeID](1, time.Hour, time.Now)
	until(t, "it has to wait", func() error {
		if _, err := s.Agents.Report(onSocket(ctx), report); err == nil || !strings.Contains(err.Error(), "reports too much") {
			return fmt.Errorf("the answer is %v", err)
		}
		return nil
	})
}

// A leader that has lost its quorum, and has not noticed that, still answers heartbeats. It does not
// answer a report that asks for a quorum, also if another manager forwards that report.
func TestReportAsksForAQuorum(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4)
	leader, followers := g.leader(t), g.followers(t)
	left := followers[0]
	report := func(ctx context.Context, read api.Read) error {
		_, err := rpc.Do(rpc.WithRead(ctx, read), left.client, api.CallReport, &api.Report{Node: left.node.ID})
		return err
	}
	if err := report(deadline(t), api.ReadConsistent); err != nil {
		t.Fatalf("with a quorum: %v", err)
	}
	followers[1].stop()
	followers[2].stop()
	if err := report(deadline(t), api.ReadLeased); err != nil || !leader.Leads() {
		t.Fatalf("a heartbeat before the leader has noticed the loss: %v", err)
	}

	before := leader.Replica.Raft.Stats().LastIndex
	outcome := make(chan error, 1)
	go func() { outcome <- report(deadline(t), api.ReadConsistent) }()
	until(t, "the leader waits for a quorum", func() error {
		if leader.Replica.Raft.Stats().LastIndex == before && len(outcome) == 0 {
			return errors.New("it has written no entry")
		}
		return nil
	})
	if err := leader.Replica.Raft.(*consensus.Node).Shutdown(); err != nil {
		t.Fatal(err)
	}
	// An agent takes any other code for the answer of a leader.
	if err := <-outcome; err == nil || api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("a leader without a quorum answers: %v, with the code %q", err, api.CodeOf(err))
	}
}

// The stamp changes with the node, and not with a report of the same info. Otherwise nodes would repeat
// their info forever.
func TestInfoStamp(t *testing.T) {
	s := newSite(t)
	worker := s.member(t, api.RoleWorker)
	info := api.NodeInfo{Kernel: "another"}.WithProtocol()
	report := func() api.InfoStamp {
		req := &api.Report{Node: worker.node.ID, Info: &info}
		return must(rpc.Do(deadline(t), worker.client, api.CallReport, req)).Stored
	}
	before, stored, again := report(), report(), report()
	if before == stored || stored != again || stored.Term != s.Replica.Raft.Term() {
		t.Errorf("stamps %+v, %+v and %+v, want a change only after the first report", before, stored, again)
	}
	if diff := cmp.Diff(info.Features, s.Replica.Snapshot().Nodes[worker.node.ID].Info.Features); diff != "" {
		t.Errorf("features (-reported +stored):\n%s", diff)
	}
}
