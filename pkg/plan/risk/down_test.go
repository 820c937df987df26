package risk_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

func TestNoMachineMayGoWhileAServiceIsDown(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.deploy("{services: {web: {image: web}, off: {image: web, deploy: {replicas: 0}}, once: {image: web, deploy: {mode: replicated-job}}}}")
	compare(t, nil, c.forecast().Down)
	web := ""
	for _, task := range c.Snapshot.Tasks {
		if task.Status.State == api.TaskRunning {
			starting := *task
			starting.Status.State, starting.Endpoint.State = api.TaskStarting, api.EndpointPending
			c.commit([]api.Change{{Task: &starting}}, nil)
			web = task.ServiceName
		}
	}
	report := c.forecast()
	compare(t, web+" has no running task", overview.RiskSummary(report))
	for i, n := range report.Nodes {
		if n.MayGo || !risk.OfStack(c.Snapshot, report, "other").Nodes[i].MayGo {
			t.Errorf("%s may go, or may not for another stack", n.Hostname)
		}
	}
}
