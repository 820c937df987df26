package control

import (
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors"
)

// docs/security.md names the constraints that a worker cannot forge. The worker here claims all that it can, when it
// joins and in a report.
func TestConstraintsThatAWorkerCannotForge(t *testing.T) {
	s := newSite(t)
	manager := s.Replica.Snapshot().Nodes[s.Node]
	impostor := newJoiner()
	impostor.node.ID = manager.ID
	if _, err := s.join(t, impostor, s.tokens(t).Worker); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a join with a member's ID: %v", err)
	}

	worker, claimed := newJoiner(), map[string]string{"trusted": "yes"}
	worker.node.Hostname, worker.node.Role, worker.node.Labels = manager.Hostname, api.RoleManager, claimed
	must(s.join(t, worker, s.tokens(t).Worker))
	info := new(api.NodeInfo{OS: "plan9", Arch: "mips", EngineVersion: "28", EngineLabels: claimed}.WithProtocol())
	must(rpc.Do(deadline(t), worker.client, api.CallReport, &api.Report{Node: worker.node.ID, Info: info, Addr: netip.MustParseAddrPort("127.0.0.77:1")}))

	want := map[api.Constraint]bool{
		{Key: "node.role", Op: api.OpEqual, Value: "manager"}:            false,
		{Key: "node.role", Op: api.OpNotEqual, Value: "worker"}:          false,
		{Key: "node.labels.trusted", Op: api.OpEqual, Value: "yes"}:      false,
		{Key: "node.id", Op: api.OpEqual, Value: string(manager.ID)}:     false,
		{Key: "node.labels.trusted", Op: api.OpNotEqual, Value: "no"}:    true,
		{Key: "node.hostname", Op: api.OpEqual, Value: manager.Hostname}: true,
		{Key: "node.ip", Op: api.OpEqual, Value: "127.0.0.77"}:           true,
		{Key: "node.platform.os", Op: api.OpEqual, Value: "plan9"}:       true,
		{Key: "node.platform.arch", Op: api.OpEqual, Value: "mips"}:      true,
		{Key: "engine.labels.trusted", Op: api.OpEqual, Value: "yes"}:    true,
	}
	got := map[api.Constraint]bool{}
	for c := range want {
		got[c] = c.Matches(s.Replica.Snapshot().Nodes[worker.node.ID])
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the worker satisfies (-want +got):\n%s", diff)
	}
}

// An admin's decision ends the stream of keys. The node's own report of the task's end is not needed.
func TestFormerEntranceGetsNoNewKeys(t *testing.T) {
	for name, decide := range map[string]func(*api.Node, *api.Task){
		"it still is one":      nil,
		"its task must drain":  func(_ *api.Node, t *api.Task) { t.Desired = api.DesiredDrain },
		"its task must stop":   func(_ *api.Node, t *api.Task) { t.Desired = api.DesiredStop },
		"it is drained":        func(n *api.Node, _ *api.Task) { n.Availability = api.AvailabilityDrain },
		"its label forbids it": func(n *api.Node, _ *api.Task) { n.Labels = map[string]string{api.DoorLabel: "false"} },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			worker := s.member(t, api.RoleWorker)
			node := *s.Replica.Snapshot().Nodes[worker.node.ID]
			task := &api.Task{
				ID: "d", ServiceID: "door", ServiceName: api.DoorServiceName, NodeID: node.ID,
				Desired: api.DesiredRun, Spec: api.TaskSpec{Door: true}, Status: api.TaskStatus{State: api.TaskRunning},
			}
			if decide != nil {
				decide(&node, task)
			}
			must(s.Replica.Commit(deadline(t), []api.Change{{Node: &node}, {Task: task}, certificateFile("a.example", "new key", 0)}))
			hasKey := false
			err := rpc.Follow(deadline(t), worker.client, api.CallDoorSecrets, &api.Empty{}, func(m *api.DoorSecrets) error {
				hasKey = m.Certificates["a.example"] != nil
				return io.EOF
			})
			if hasKey != (decide == nil) || !hasKey && api.CodeOf(err) != api.CodeDenied {
				t.Errorf("the node gets the key: %v; %v", hasKey, err)
			}
		})
	}
}

// Each of these calls can cause an entry of the log, and the next call can undo it.
func TestWritesOfAWorkerHaveALimit(t *testing.T) {
	s := newSite(t)
	s.nodeWrites = newNodeWrites(func() time.Time { return t0 })
	worker, other := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	for name, write := range map[string]func(*joiner) error{
		"Shutdown": func(j *joiner) error {
			_, err := rpc.Do(deadline(t), j.client, reboots.CallShutdown, &reboot.Notice{Node: j.node.ID, Kind: reboot.Return})
			return err
		},
		"ProposeMirror": func(j *joiner) error {
			_, err := rpc.Do(deadline(t), j.client, mirrors.CallPropose, &volume.Proposal{Node: j.node.ID, Kind: volume.Report})
			return err
		},
		"Depart": func(j *joiner) error {
			_, err := rpc.Do(deadline(t), j.client, api.CallDepart, &api.DepartRequest{Node: j.node.ID, Prepare: true})
			return err
		},
	} {
		isLimited := func(err error) bool { return err != nil && strings.Contains(err.Error(), "too often") }
		allowed := 0
		for allowed < 300 && !isLimited(write(worker)) {
			allowed++
		}
		if allowed != 250 {
			t.Errorf("%s: %d calls in a row, want 250", name, allowed)
		}
		if err := write(other); isLimited(err) {
			t.Errorf("%s of another node: %v", name, err)
		}
	}
}

// `orch doctor` shows the facts of the cluster without a node's name, so they are only the manager's.
func TestWorkerAddsNoFactsOfTheCluster(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	manager, worker := g.leader(t), g.start(t, api.RoleWorker)
	g.setManagers(g.managers[:1])
	g.addWorker(t, worker)
	worker.facts.Store(&api.NodeFacts{
		Uplink: "eth7", HasStores: true, BackupWarnings: []string{"false"}, StoreWarnings: []string{"false"},
		HostNames: []api.HostNameFacts{{}}, Users: []api.AccessFacts{{User: "false"}}, PathWarnings: []string{"false"},
	})
	answers := must(manager.Observe.Diagnose(onSocket(deadline(t)), &api.Ask[api.Empty]{Node: string(worker.node.ID)}))
	got := *answers.Nodes[0].Answer
	got.Clock = nil
	if diff := cmp.Diff(api.NodeFacts{Uplink: "eth7"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
