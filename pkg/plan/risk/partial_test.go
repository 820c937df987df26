package risk_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/plan/risk"
)

// keepBusy gives the leader other work as long as isBusy is true. With 1,000 services, a rehearsal has under 200 rounds.
func (c *cluster) keepBusy(isBusy func(*api.Snapshot) bool) {
	var idle []api.Change
	for i := range 1000 {
		name := fmt.Sprint("idle", i)
		idle = append(idle, api.Change{Service: &api.Service{ID: api.ServiceID(name), Spec: api.ServiceSpec{Name: name, Mode: api.ModeReplicated}}})
	}
	c.commit(idle, nil)
	c.settle()
	c.Steps = []reconcile.Step{func(snap *api.Snapshot, _ time.Time, _ func() string) ([]api.Change, time.Time) {
		if !isBusy(snap) {
			return nil, time.Time{}
		}
		return []api.Change{{Service: snap.Services["idle0"]}}, time.Time{}
	}}
}

func TestRebootsWaitAfterPartialRehearsal(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.deploy("services: {web: {image: web}}")
	c.keepBusy(func(*api.Snapshot) bool { return true })
	c.editNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityDrain })
	const why = "the cluster has too many steps left to foresee them all"
	compare(t, why, reboot.HandoverLeft(c.Input.Input, "n1"))
	compare(t, why, reboot.Unrest(c.Input.Input))
}

// The turn's own rehearsals are complete, but not the one that leads to its start.
func TestPlanOfRebootsAfterPartialRehearsal(t *testing.T) {
	c := newCluster(t, 3, 0)
	rounds := 0
	c.keepBusy(func(*api.Snapshot) bool { rounds++; return rounds < 250 })
	turns := risk.PlanReboots(c.Input, []api.NodeID{"n1"}, "", "n3")
	compare(t, []string{"n1 | outage | there may be further outages: the drain takes too many steps to foresee"}, rows(turns[0].Costs))
}

// A service that is down may be about to start on the lost node. The rehearsal without a loss would tell.
func TestForecastOfWaitingServiceIsPartial(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.deploy("services: {web: {image: web, deploy: {placement: {constraints: [node.hostname==n4]}}}}")
	c.keepBusy(func(snap *api.Snapshot) bool { return snap.Nodes["n1"].State == api.NodeReady })
	report := risk.Forecast(c.Input, []*api.Node{c.Snapshot.Nodes["n1"]})
	compare(t, []api.NodeRisk{{ID: "n1", Hostname: "n1", Partial: true}}, report.Nodes)
}
