package control

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/agents"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/tests/anything"
)

// machine is the managers' replicated state without Raft. An entry that the store refuses is a
// bug of the proposer.
type machine struct {
	*store.Store
	t     *testing.T
	index api.Index
}

func (m *machine) commit(who string, changes []api.Change) {
	m.t.Helper()
	data, err := store.Encode(changes)
	if err != nil {
		m.t.Fatalf("%s: %v", who, err)
	}
	m.index++
	if answer := m.Apply(m.index, data); answer != nil {
		m.t.Fatalf("%s is refused by the store: %v", who, answer)
	}
}

// fuzzMachine is a cluster of two nodes with one stack.
func fuzzMachine(t *testing.T) *machine {
	m := &machine{Store: store.New(), t: t}
	var changes []api.Change
	for i, id := range []api.NodeID{"n1", "n2"} {
		changes = append(changes, api.Change{Node: &api.Node{
			ID: id, Hostname: string(id), Role: api.RoleManager, Availability: api.AvailabilityActive, State: api.NodeReady,
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}), APIPort: 2377, GossipPort: 7946,
			Info: api.NodeInfo{OS: "linux", Arch: "amd64", CPUs: 4, MemoryBytes: 8 << 30},
		}})
	}
	from := state()
	from.Services["web"].Meta, from.Networks["net"].Meta = api.Meta{}, api.Meta{} // create them anew
	changes = append(changes, api.Change{Cluster: from.Cluster}, api.Change{Network: from.Networks["net"]}, api.Change{Service: from.Services["web"]})
	m.commit("the first state", changes)
	return m
}

// plan runs the leader's planners until nothing is left to plan, or five times.
func (m *machine) plan(now time.Time, newID func() string) {
	for range 5 {
		snap := m.Snapshot()
		planned := (&reconcile.Planner{Steps: features().Steps()}).Plan(orchestrator.Input{
			Snapshot: snap, Now: now, Acked: snap.Index, Fenced: func(api.NodeID) bool { return true },
			NewID: func() api.TaskID { return api.TaskID(newID()) },
		})
		if len(planned.Changes) == 0 {
			return
		}
		m.commit("what the leader plans", planned.Changes)
	}
}

// words are values that are likely in specs and reports.
var words = []string{
	"blog", "blog_web", "blog_default", "blog_db", "web", "i:1", "n1", "node.role", "node.labels.zone", "manager", "==", "!=",
	"replicated", "global", "replicated-job", "global-job", "vip", "dnsrr", "tcp", "udp", "ingress", "host", "secret", "config",
	"any", "on-failure", "none", "start-first", "stop-first", "pause", "continue", "rollback", "volume", "bind", "tmpfs", "linux", "amd64",
	"service_started", "service_healthy", "service_completed_successfully", "10.128.0.9", "::1", "CMD",
	"192.0.2.7:2377", "192.0.2.2:1", "[2001:db8::1]:2377",
	"pending", "assigned", "preparing", "starting", "running", "complete", "failed", "rejected", "shutdown", "orphaned",
}

// FuzzDeploy looks for stacks and reports that crash managers or nodes. All of them process the
// same state, so that a panic would return after every restart.
func FuzzDeploy(f *testing.F) {
	f.Add([]byte("one service"), []byte{}, []byte{1, 2, 3})
	f.Add(bytes.Repeat([]byte{1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233}, 40), []byte{0, 4, 1, 3}, bytes.Repeat([]byte{1, 47, 0, 2}, 30))
	f.Add(bytes.Repeat([]byte{3, 17, 1, 0, 201, 9}, 100), bytes.Repeat([]byte{1, 9, 2}, 20), bytes.Repeat([]byte{2, 50, 1}, 30))
	f.Fuzz(func(t *testing.T, spec, more, report []byte) {
		req, err := anything.Of[api.DeployRequest](spec, words...)
		if err != nil {
			t.Fatal(err)
		}
		plausible(req, more)
		if req.Validate() != nil {
			return
		}
		tasks := 0
		for _, s := range req.Services {
			tasks += s.Replicas
		}
		if tasks > 20 {
			return // valid, but slow
		}
		m, newID, now := fuzzMachine(t), ids(), t0
		changes, err := planDeploy(m.Snapshot(), req, newID, now)
		if err != nil {
			return
		}
		m.commit("the stack", changes)
		for range 3 {
			m.plan(now, newID)
			m.report(report, now)
			now = now.Add(time.Minute)
		}
		m.plan(now, newID)
		m.readBack()
	})
}

// plausible fixes parts of a request, as the bytes select, so that it passes more checks.
func plausible(req *api.DeployRequest, more []byte) {
	say := func(i int) bool { return i >= len(more) || more[i]&1 == 0 }
	if say(0) {
		req.Stack = "blog"
	}
	if len(req.Services) == 0 {
		req.Services = make([]api.ServiceSpec, 1)
	}
	for i := range req.Services {
		s := &req.Services[i]
		if say(1) {
			s.Name, s.Task.Image = fmt.Sprint("blog_s", i), "i:1"
		}
		if say(2) && !slices.Contains([]api.Mode{api.ModeGlobal, api.ModeGlobalJob, api.ModeReplicatedJob}, s.Mode) {
			s.Mode = api.ModeReplicated
		}
		if say(3) {
			s.Replicas = max(0, min(s.Replicas, 5))
		}
		if say(4) {
			for _, name := range s.Networks {
				if !slices.ContainsFunc(req.Networks, func(n api.NetworkSpec) bool { return n.Name == name }) {
					req.Networks = append(req.Networks, api.NetworkSpec{Name: name})
				}
			}
		}
		if say(5) {
			s.Update, s.Rollback = api.UpdateConfig{}, api.UpdateConfig{}
		}
		for p := range s.Ports {
			if say(6) {
				s.Ports[p].Target, s.Ports[p].Protocol = 80, api.TCP
			}
		}
	}
}

// report has each node send the same report about its tasks.
func (m *machine) report(text []byte, now time.Time) {
	for _, node := range []api.NodeID{"n1", "n2"} {
		said := must(anything.Of[api.Report](text, words...))
		req := &api.Report{Node: node, Addr: said.Addr, Info: said.Info, Statuses: make(map[api.TaskID]api.TaskStatus)}
		names := api.SortedKeys(said.Statuses)
		for i, t := range m.TasksByNode(node) {
			if len(names) > 0 {
				req.Statuses[t.ID] = said.Statuses[names[i%len(names)]]
			}
		}
		if agents.CheckMove(m.Snapshot(), req) != nil {
			req.Addr = netip.AddrPort{}
		}
		m.commit("a report", agents.PlanReport(m.Snapshot(), req, now))
	}
}

// readBack processes the state as nodes and restarted managers do.
func (m *machine) readBack() {
	view := (&api.Snapshot{}).With(fullView("n1", m.Snapshot()).Changes)
	view.Index = m.index
	links := make(map[api.TaskID]int)
	for id := range view.Tasks {
		links[id] = len(links) + 1
	}
	plan := network.Plan(view, "n1", map[api.NodeID]bool{"n2": true}, links)
	if a, b := plan.Members[0].Addr, plan.Members[1].Addr; a == b || !a.Is4() || !b.Is4() {
		m.t.Fatalf("the nodes are at %s and %s", a, b)
	}
	network.Names(view, "n1")

	var saved, again bytes.Buffer
	for _, step := range []struct {
		from *store.Store
		to   *bytes.Buffer
	}{{m.Store, &saved}, {store.New(), &again}} {
		if step.to == &again {
			if err := step.from.Restore(bytes.NewReader(saved.Bytes())); err != nil {
				m.t.Fatalf("the state cannot be read back: %v", err)
			}
		}
		if err := must(step.from.Save())(step.to); err != nil {
			m.t.Fatal(err)
		}
	}
	if !bytes.Equal(saved.Bytes(), again.Bytes()) {
		m.t.Fatalf("the state changed when it was saved and read back:\n%s\n%s", saved.Bytes(), again.Bytes())
	}
}
