package model

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/operate/reboots"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
)

var rebootOperations = []operation{
	loseAsForetold,
	{name: "reboot", weight: 4, run: func(s *step) { s.rebootTogether(s.victim()) }},
	{name: "reboot all", weight: 1, run: func(s *step) { s.rebootTogether(s.machines...) }},
	{name: "a turn of cluster reboot", weight: 3, calls: []string{api.CallReboot.Path}, run: func(s *step) { s.newRebootRun().takeTurn(s.victim()) }},
}

func watchReboots(w *world) watcher {
	return watcher{
		committed: func(_, after *api.Snapshot, _ []byte) {
			taken := slices.DeleteFunc(api.Sorted(after.Nodes), func(n *api.Node) bool { return reboot.PhaseOf(after, n.ID) != reboot.Taken })
			if len(taken) > 1 {
				w.violate(oneAtATime, "%s and %s have their turns", taken[0].Hostname, taken[1].Hostname)
			}
		},
		unsettled: func() string {
			for _, n := range find.ReadyNodes(w.state, find.AnyNode) {
				if reboot.ShutsDown(w.state, n.ID) {
					return n.Hostname + " still counts as shutting down"
				}
			}
			return ""
		},
	}
}

func (d *daemon) newShutdown() *reboots.Machine {
	return &reboots.Machine{
		Node: d.identity.Node, View: d.agent.View, ViewChanged: d.agent.ViewChanged, Manager: d.directory.Reporting, Log: d.log,
		HandOverAddresses: func(ctx context.Context) { d.addresses.HandOver(ctx, "is shutting down") },
		StopTasks:         d.agent.Halt,
	}
}

// shutDown is `poweroff`. It returns the containers that still ran when the daemon had ended.
func (m *machine) shutDown() (left []*container) {
	m.say("%v$ poweroff", m)
	if d, began := m.daemon, time.Now(); m.runs() {
		m.outside(func() { d.shutdown.ShutDown(d.ctx) })
		if took := time.Since(began); took > reboots.ShutdownLimit {
			m.violate(commandsEnd, "the shutdown of %v has taken %v", m, took)
		}
		if !d.dead() {
			d.handOver()
		}
	}
	left = slices.DeleteFunc(api.Sorted(m.engine.containers), func(c *container) bool { return !c.isRunning() })
	m.powerOff()
	return left
}

// rebootTogether reboots machines at the same time. It returns the containers that their daemons have not stopped.
func (s *step) rebootTogether(machines ...*machine) (left []*container) {
	busy := 0
	for _, m := range machines {
		if !m.powered {
			continue
		}
		busy++
		boot := 5*time.Second + s.awhile()
		s.spawn(func() {
			running := m.shutDown()
			left = append(left, running...)
			s.sleep(s.ctx, boot)
			m.powerOn()
			busy--
		})
	}
	s.within(time.Hour, func() bool { return busy == 0 })
	return left
}

// rebootRun makes the calls of `orch cluster reboot`. The command itself needs ssh.
type rebootRun struct {
	*step
	id     string
	agreed []api.RiskKey
}

func (s *step) newRebootRun() *rebootRun { return &rebootRun{step: s, id: fmt.Sprint(s.Uint64())} }

// plan agrees to the costs of the machines' reboots. It returns no turns if the leader refuses.
func (r *rebootRun) plan(machines ...*machine) []api.RebootTurn {
	req := &api.RebootPlanRequest{Job: r.id}
	for _, m := range machines {
		req.Nodes = append(req.Nodes, m.identity.Node)
	}
	plan, err := call(r.ctx, r.world, r.anyManager().localClient(nil), api.CallPlanReboots, req)
	if err != nil {
		return nil
	}
	for _, turn := range plan.Turns {
		for _, cost := range turn.Costs {
			r.agreed = append(r.agreed, cost.RiskKey)
		}
	}
	return plan.Turns
}

// await repeats a step for a minute. It returns why the step is not done then, or "".
func (r *rebootRun) await(step api.RebootStep, m *machine) (waiting string) {
	defer r.begin(&command{args: []string{"cluster", "reboot"}})()
	req := &api.RebootRequest{Run: r.id, Job: r.id, Step: step, Node: m.identity.Node, Agreed: r.agreed}
	r.within(time.Minute, func() bool {
		progress, err := call(r.ctx, r.world, r.anyManager().localClient(nil), api.CallReboot, req)
		if err != nil {
			waiting = err.Error()
			return api.CodeOf(err) == api.CodeConflict
		}
		waiting = progress.Waiting
		return waiting == ""
	})
	r.say("# cluster reboot, %s of %v: %s", step, m, cmp.Or(waiting, "done"))
	return waiting
}

// takeTurn reports whether a machine was rebooted, and the protection is whole again.
func (r *rebootRun) takeTurn(m *machine) bool {
	if len(r.plan(m)) == 0 {
		return false
	}
	defer r.await(api.RebootPause, m)
	if r.await(api.RebootTake, m) != "" {
		r.await(api.RebootGiveBack, m)
		return false
	}
	r.rebootTogether(m)
	return r.await(api.RebootReturn, m) == ""
}
