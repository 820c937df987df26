package overview

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

// The statuses have only the fields that a leader of version 0.5 sends.
func TestJudge(t *testing.T) {
	server := api.ServiceSpec{Name: "web", Ports: []api.Port{{Published: 80, Target: 80}}}
	exited := api.ServiceStatus{Desired: 1, Completed: 1, Converged: true}
	awaiting := api.ServiceEntry{Service: api.Service{Spec: api.ServiceSpec{DependsOn: []api.Dependency{{Service: "web", Condition: api.DependencyCompleted}}}}}
	for name, tt := range map[string]struct {
		spec    api.ServiceSpec
		status  api.ServiceStatus
		cluster Cluster
		want    Verdict
	}{
		"all tasks run":             {status: api.ServiceStatus{Desired: 2, Running: 2, UpToDate: 2, Converged: true}, want: Verdict{Standing: Well, Wanted: 2}},
		"scaled to 0":               {status: api.ServiceStatus{Converged: true}, want: Verdict{Standing: Idle}},
		"starting":                  {status: api.ServiceStatus{Desired: 2}, want: Verdict{Standing: Busy, Wanted: 2}},
		"a worker between two runs": {status: api.ServiceStatus{Desired: 1, UpToDate: 1, Converged: true}, want: Verdict{Standing: Idle}},
		"a replica has no node": {
			status: api.ServiceStatus{Desired: 3, Running: 2, Unplaceable: true},
			want:   Verdict{Standing: Impaired, Code: api.ProblemNoNode, Wanted: 3},
		},
		"all tasks fail":                        {status: api.ServiceStatus{Desired: 1, Failures: 1}, want: Verdict{Standing: Broken, Code: api.ProblemTasksFailing, Wanted: 1}},
		"a one-off container has completed":     {status: exited, want: Verdict{Standing: Idle}},
		"a migration with a port has completed": {spec: server, status: exited, cluster: Cluster{Services: []api.ServiceEntry{awaiting}}, want: Verdict{Standing: Idle}},
		"a server has exited": {spec: server, status: exited, want: Verdict{
			Standing: Broken, Code: api.ProblemServerExited, Wanted: 1,
			Do: "`orch restart web` starts it again; `orch service logs web` may say why it has exited",
		}},
		"its tasks run, and fail their clients": {
			spec: server, status: api.ServiceStatus{Desired: 1, Running: 1, UpToDate: 1, Converged: true},
			cluster: Cluster{Found: []api.Problem{{Kind: api.KindService, Name: "web", Code: api.ProblemFailsClients, Why: "5xx", Do: "roll back", FailsClients: true}}},
			want:    Verdict{Standing: Broken, Code: api.ProblemFailsClients, Do: "roll back", Wanted: 1},
		},
	} {
		got := Judge(&api.ServiceEntry{Service: api.Service{Spec: tt.spec}, Status: tt.status}, &tt.cluster)
		if diff := cmp.Diff(tt.want, got, cmpopts.IgnoreFields(Verdict{}, "Why", "Cause")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
