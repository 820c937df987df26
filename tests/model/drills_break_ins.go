package model

import (
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// breakInDrills run `orch node rm --compromised`.
var breakInDrills = []drill{
	{name: "a break-in on the leader", managers: 3, moreWorkers: 1, run: func(d drilling) {
		d.must("service create --name web --replicas 3 app:1")
		lost := d.leader()
		before := d.state.Cluster
		d.mustSay(d.endBreakIn(lost), "It has been a manager")
		d.check("the CA is replaced", d.state.Cluster.Authority.ID() != before.Authority.ID())
		d.readmit(lost, api.RoleManager)
	}},
	{name: "a break-in on the node with a volume", run: func(d drilling) {
		d.openBank(hourly)
		before := d.state.Cluster
		d.mustSay(d.endBreakIn(d.node(2)), "its tasks wait for it:\n  - bank_data")
		d.check("the CA stays", d.state.Cluster.Authority.ID() == before.Authority.ID())
		d.check("the join token is replaced", d.state.Cluster.WorkerToken != before.WorkerToken)
		d.readmit(d.node(2), api.RoleWorker)
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemNodeDown, name: "join again after a break-in", run: func(d drilling) {
		d.node(3).powerOff()
		d.sleep(d.ctx, 10*time.Second)
		d.mustSay(d.must("node rm --compromised --was-manager --yes n2"), "lose access")
		d.node(3).powerOn()
		d.follow("`orch node rm --await-volumes n3`", func(p overview.Problem) {
			d.typeAdvised(adviceOf(p), "orch node rm")
			d.readmit(d.node(3), api.RoleWorker)
		})
		d.readmit(d.node(2), api.RoleWorker)
	}},
	{code: api.ProblemBreakInOpen, name: "repeat the command", run: func(d drilling) {
		before := d.state.Cluster
		d.node(3).killDaemon() // the command waits for this node between its two steps
		c := &command{door: on(d.node(1)), args: strings.Fields("node rm --compromised --was-manager --yes n2")}
		d.spawn(func() {
			d.sleep(d.ctx, 3*time.Second)
			c.interrupt()
		})
		d.execute(c)
		d.node(3).startDaemon()
		d.follow("`orch node rm --compromised n2` again", func(overview.Problem) { d.endBreakIn(d.node(2)) })
		d.check("the CA is replaced", d.state.Cluster.Authority.ID() != before.Authority.ID())
		d.readmit(d.node(2), api.RoleWorker)
	}},
}

// endBreakIn runs the command on another manager. It must succeed.
func (d drilling) endBreakIn(lost *machine) *command {
	trusted := d.machinesWhere(func(m *machine) bool { return m.manages() && m != lost })[0]
	c := d.orchAt(on(trusted), "node rm --compromised --yes %s", lost.name)
	d.mustSucceed(c)
	return c
}
