package agents

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/oversize"
)

// A report is stored only within limits, whatever fields it has. A new text, list or map fails this test until
// NodeInfo.Bounded or TaskStatus.Bounded cuts it.
func TestEachFieldOfAReportHasALimit(t *testing.T) {
	const self = "x" // the name of each text that is not the oversized one
	for name, task := range map[string]*api.Task{
		"a running task": {ID: self, NodeID: self, Status: api.TaskStatus{State: api.TaskRunning}},
		"an absent task": {ID: self, NodeID: self, ServiceID: self, Slot: 1, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskOrphaned}},
	} {
		node := &api.Node{ID: self, State: api.NodeReady, Info: api.NodeInfo{}.WithProtocol()}
		svc := &api.Service{ID: self, Spec: api.ServiceSpec{Mode: api.ModeReplicated, Replicas: 1}}
		snap := (&api.Snapshot{}).With([]api.Change{{Node: node}, {Service: svc}, {Task: task}})
		for field, report := range oversize.Each[api.Report]() {
			report.Node = self
			if strings.HasPrefix(field, "Statuses") {
				report.Info = nil // the node keeps its features
			}
			for id, status := range report.Statuses {
				if field != "Statuses[].State" {
					status.State = api.TaskRunning
				}
				report.Statuses[id] = status
			}
			changes := PlanReport(snap, report, t0)
			if excess := oversize.Find(changes); excess != "" {
				t.Errorf("%s: an oversized %s is stored in %s", name, field, excess)
			}
			if field == "Statuses[].Message" && len(changes) != 1 {
				t.Errorf("%s: the report makes %d changes, want that of the task", name, len(changes))
			}
		}
	}
}

// The scheduler calculates with a node's size. An overflow would divide by zero on the leader.
func TestReportedSizeHasALimit(t *testing.T) {
	snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Addr: netip.MustParseAddr("192.0.2.1")}}}
	for reported, want := range map[int64]string{8: "8 8", -1: "0 0", 1 << 58: "65536 1125899906842624"} {
		report := &api.Report{Node: "a", Info: &api.NodeInfo{OS: "linux", CPUs: int(reported), MemoryBytes: reported}}
		info := snap.With(PlanReport(snap, report, time.Time{})).Nodes["a"].Info
		if got := fmt.Sprint(info.CPUs, info.MemoryBytes); got != want {
			t.Errorf("%d CPUs and bytes are stored as %s, want %s", reported, got, want)
		}
	}
}
