package network

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// From inside, names reach the ready tasks, or else the draining ones, or else the starting ones. Published ports
// never reach starting tasks. A task that gets no new connections keeps those that it has.
func TestWhichTasksANameReaches(t *testing.T) {
	type phase struct {
		desired  api.DesiredState
		status   api.TaskState
		endpoint api.EndpointState
	}
	var (
		waiting   = phase{api.DesiredRun, api.TaskPending, api.EndpointPending}
		preparing = phase{api.DesiredRun, api.TaskPreparing, api.EndpointPending}
		starting  = phase{api.DesiredRun, api.TaskStarting, api.EndpointPending}
		healthy   = phase{api.DesiredRun, api.TaskRunning, api.EndpointPending}
		ready     = phase{api.DesiredRun, api.TaskRunning, api.EndpointReady}
		draining  = phase{api.DesiredStop, api.TaskRunning, api.EndpointDraining}
		givenUp   = phase{api.DesiredStop, api.TaskStarting, api.EndpointPending}
		absent    = phase{api.DesiredRun, api.TaskOrphaned, api.EndpointDraining}
		replaced  = phase{api.DesiredRemove, api.TaskOrphaned, api.EndpointDraining}
		failed    = phase{api.DesiredRun, api.TaskFailed, api.EndpointPending}
	)
	type reach struct{ Names, Virtual, Kept, Published []int } // slots
	for name, tt := range map[string]struct {
		tasks []phase
		want  reach
	}{
		"all start":           {[]phase{starting, starting, healthy}, reach{Names: []int{1, 2, 3}, Virtual: []int{1, 2, 3}}},
		"some have yet to":    {[]phase{starting, preparing, waiting, failed}, reach{Names: []int{1, 2}, Virtual: []int{1}}},
		"one is ready":        {[]phase{starting, ready}, reach{Names: []int{2}, Virtual: []int{2}, Kept: []int{1}, Published: []int{2}}},
		"the only one drains": {[]phase{draining}, reach{Names: []int{1}, Virtual: []int{1}, Published: []int{1}}},
		"its successor starts": {[]phase{draining, starting},
			reach{Names: []int{1}, Virtual: []int{1}, Kept: []int{2}, Published: []int{1}}},
		"its successor is ready": {[]phase{draining, ready},
			reach{Names: []int{2}, Virtual: []int{2}, Kept: []int{1}, Published: []int{2}}},
		"the only one is absent": {[]phase{absent, waiting}, reach{Names: []int{1}, Virtual: []int{1}, Published: []int{1}}},
		"one of two is absent":   {[]phase{absent, ready}, reach{Names: []int{2}, Virtual: []int{2}, Kept: []int{1}, Published: []int{2}}},
		"a lost one is replaced": {[]phase{replaced, starting}, reach{Names: []int{2}, Virtual: []int{2}}},
		"one is given up":        {[]phase{givenUp, starting}, reach{Names: []int{2}, Virtual: []int{2}, Kept: []int{1}}},
	} {
		t.Run(name, func(t *testing.T) {
			snap := blog()
			snap.Tasks = map[api.TaskID]*api.Task{}
			for i, p := range tt.tasks {
				created := task(fmt.Sprint("w", i), "web", "b", fmt.Sprint("10.128.1.", i+1), p.endpoint, "front")
				created.Desired, created.Status.State = p.desired, p.status
				snap.Tasks[created.ID] = created
			}
			slot := func(addr netip.Addr) int { return int(addr.As4()[3]) }
			var got reach
			for _, f := range Plan(snap, "a", nil, nil).Frontends {
				for _, b := range f.Backends {
					switch {
					case f.Virtual() && b.Draining:
						got.Kept = append(got.Kept, slot(b.Addr))
					case f.Virtual():
						got.Virtual = append(got.Virtual, slot(b.Addr))
					case f.Port == 8080 && !b.Draining:
						got.Published = append(got.Published, slot(b.Addr))
					}
				}
			}
			snap.Services["web"].Spec.EndpointMode = api.EndpointDNSRR
			snap.Tasks["client"] = task("client", "db", "a", "10.128.0.20", api.EndpointReady, "front")
			named := Names(snap, "a").Names[2]["web"][0]
			for _, addr := range named.Addrs {
				got.Names = append(got.Names, slot(addr))
			}
			if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("slots (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(named.Addrs, named.Tasks, byValue); diff != "" {
				t.Errorf("(-web +tasks.web):\n%s", diff)
			}
		})
	}
}
