package reconcile

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// endedTask returns a task of slot 1 that the leader has stopped for an update.
func endedTask(version api.Index, listens api.ListenScope) *api.Task {
	return &api.Task{
		ServiceID: "web", ServiceName: "web", Slot: 1, NodeID: "n1", SpecVersion: version, Spec: api.TaskSpec{Image: fmt.Sprint("v", version)},
		Desired: api.DesiredRemove, Status: api.TaskStatus{State: api.TaskShutdown, Removed: true, Listens: listens},
		Endpoint: api.Endpoint{State: api.EndpointGone}, ReadySince: time.Unix(1, 0),
	}
}

// Only an update's tasks must be reachable, and only if the service has served clients. A service that has never
// been ready has its debut instead. The service has version 3.
func TestMustBeReachable(t *testing.T) {
	served, shy, unknown := endedTask(1, api.ListensForClients), endedTask(2, api.ListensOnLoopback), endedTask(2, "")
	refused := func(version api.Index) *api.Task {
		task := endedTask(version, "")
		task.MustBeReachable, task.ReadySince = true, time.Time{}
		return task
	}
	held, opened := endedTask(2, api.ListensOnLoopback), endedTask(3, api.ListensForClients)
	held.Debut = true
	held.ReadySince = time.Time{}
	opened.Debut = true
	crashed := endedTask(3, "")
	crashed.ReadySince = time.Time{}
	for name, tt := range map[string]struct {
		update  api.UpdateState
		earlier []*api.Task // oldest first
		network api.NetworkMode
		sidecar bool
		inward  bool // the service has no published port
		want    bool
		debut   bool
	}{
		"an update":                         {update: api.UpdateRunning, earlier: []*api.Task{served}, want: true},
		"after a version that never served": {update: api.UpdateRunning, earlier: []*api.Task{served, unknown}, want: true},
		"a retry in a paused update":        {update: api.UpdatePaused, earlier: []*api.Task{refused(3)}, want: true},
		"a second bad version":              {update: api.UpdateRunning, earlier: []*api.Task{refused(2)}, want: true},

		"a first deploy":                   {debut: true},
		"after a first deploy on loopback": {update: api.UpdateRunning, earlier: []*api.Task{held}, debut: true},

		"a first deploy without ports":  {inward: true},
		"a first deploy with a sidecar": {sidecar: true},
		"healing after a first deploy":  {earlier: []*api.Task{opened}},
		"healing after many crashes":    {earlier: []*api.Task{crashed}},
		"healing on loopback":           {earlier: []*api.Task{shy}},
		"healing":                       {update: api.UpdateCompleted, earlier: []*api.Task{served}},
		"healing during an update":      {update: api.UpdateRunning, earlier: []*api.Task{served, endedTask(3, api.ListensForClients)}},
		"a rollback":                    {update: api.RollbackRunning, earlier: []*api.Task{served}},
		"on loopback before":            {update: api.UpdateRunning, earlier: []*api.Task{served, shy}},
		"a task of an older node":       {update: api.UpdateRunning, earlier: []*api.Task{unknown}},
		"the host's network":            {update: api.UpdateRunning, earlier: []*api.Task{served}, network: api.NetworkHost},
		"with a sidecar":                {update: api.UpdateRunning, earlier: []*api.Task{served}, sidecar: true},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			svc := &api.Service{ID: "web", SpecVersion: 3, Spec: api.ServiceSpec{
				Name: "web", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "v3", NetworkMode: tt.network},
			}}
			if !tt.inward {
				svc.Spec.Ports = []api.Port{{Protocol: api.TCP, Target: 80, Published: 8080}}
			}
			if tt.update != "" {
				svc.Update = &api.UpdateStatus{State: tt.update, StartedAt: now, Since: now}
			}
			state := []api.Change{{Cluster: &api.Cluster{Pool: api.DefaultPool}}, {Node: &api.Node{ID: "n1", State: api.NodeReady}}, {Service: svc}}
			if tt.sidecar {
				state = append(state, api.Change{Service: &api.Service{ID: "proxy", Spec: api.ServiceSpec{Name: "proxy", Task: api.TaskSpec{NetworkMode: "service:web"}}}})
			}
			for i, earlier := range tt.earlier {
				task := *earlier
				task.ID, task.Meta.Created = api.TaskID(fmt.Sprint("old", i)), api.Index(i+1)
				state = append(state, api.Change{Task: &task})
			}
			snap := (&api.Snapshot{}).With(state)
			planned := new(Planner).Plan(orchestrator.Input{Snapshot: snap, Now: now, NewID: func() api.TaskID { return "new" }})
			created := snap.With(planned.Changes).Tasks["new"]
			if created == nil || created.MustBeReachable != tt.want || created.Debut != tt.debut {
				t.Errorf("created %+v; want MustBeReachable %v, Debut %v", created, tt.want, tt.debut)
			}
		})
	}
}

func TestOpensNoPort(t *testing.T) {
	worker, server := endedTask(1, api.ListensNowhere), endedTask(2, api.ListensForClients)
	crashed := endedTask(3, "")
	crashed.ReadySince = time.Time{}
	for name, tt := range map[string]struct {
		earlier []*api.Task // oldest first
		command []string
		want    bool
	}{
		"a first deploy":         {},
		"after a worker":         {earlier: []*api.Task{worker}, want: true},
		"after a failed release": {earlier: []*api.Task{worker, crashed}, want: true},
		"it has listened since":  {earlier: []*api.Task{worker, server}},
		"another command":        {earlier: []*api.Task{worker}, command: []string{"serve"}},
	} {
		svc := &api.Service{ID: "web", SpecVersion: 4}
		state := []api.Change{{Service: svc}}
		for i, earlier := range tt.earlier {
			task := *earlier
			task.ID, task.Meta.Created = api.TaskID(fmt.Sprint("old", i)), api.Index(i+1)
			state = append(state, api.Change{Task: &task})
		}
		next := &api.Task{ID: "new", ServiceID: "web", SpecVersion: 4, Spec: api.TaskSpec{Command: tt.command}}
		if demandReachable((&api.Snapshot{}).With(state), []api.Change{{Task: next}}); next.OpensNoPort != tt.want {
			t.Errorf("%s: OpensNoPort is %t", name, next.OpensNoPort)
		}
	}
}
