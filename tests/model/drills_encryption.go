package model

import (
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// encryptionDrills follow the advice for nodes with public addresses, as all machines of the model have.
var encryptionDrills = []drill{
	{code: api.ProblemUnencrypted, name: "upgrade, and open the ports", managers: 3, run: func(d drilling) {
		d.expectPairsAt(api.PairEncrypted)
		d.must("service create --name web --mode global app:1")
		before := d.running("web")
		for _, m := range d.machines {
			m.old = true
			m.restartDaemon()
			d.sleep(d.ctx, 5*time.Second)
		}
		d.expectPairsAt(api.PairClear)
		d.node(3).closesWireGuard = true
		d.follow("`orch cluster upgrade`", func(overview.Problem) {
			d.upgradeAll()
			d.follow("open UDP ports 7947 and 7948", func(overview.Problem) {
				d.expectPairsAt(api.PairTries)
				d.leader().restartDaemon()
				d.node(3).closesWireGuard = false
			})
		})
		d.expectPairsAt(api.PairEncrypted)
		d.holds(adviceMends, "no task is replaced", slices.Equal(before, d.running("web")))
	}},
	{code: api.ProblemTunnelBroken, name: "turn encryption off", run: func(d drilling) {
		d.must("service create --name web --mode global app:1")
		d.node(2).closesWireGuard = true
		d.followCommand("--encryption off")
		d.expectPairsAt(api.PairClear)
		d.node(2).closesWireGuard = false
		d.mustSay(d.must("cluster update --encryption auto"), "is encrypted")
		d.expectPairsAt(api.PairEncrypted)
	}},
	{name: "a machine without WireGuard joins", run: func(d drilling) {
		m := d.addMachine()
		m.lacksWireGuard = "no module"
		refused := d.orchAt(on(m), "join %s", strings.TrimSpace(d.must("join-token -q worker").stdout))
		d.holds(adviceMends, "the join is refused", !refused.succeeded() && len(d.state.Nodes) == 3)
		d.typeAdvised(refused.stderr, "--encryption off")
		d.mustSucceed(d.join(m, api.RoleWorker))
	}},
}

// expectPairsAt waits until all kernels have a step for all other nodes.
func (d drilling) expectPairsAt(step api.PairStep) {
	d.expect("all pairs are at one step", func() bool {
		return !slices.ContainsFunc(d.machines, func(m *machine) bool {
			return slices.ContainsFunc(m.kernel.plan.Members, func(other api.Member) bool { return other.Addr != m.addr && other.Step != step })
		})
	})
}

// tunnelTrials describes a machine's WireGuard sessions. A session needs both keys in both kernels.
func (m *machine) tunnelTrials() (trials []api.TunnelTrial) {
	for _, key := range m.kernel.keys {
		trial := api.TunnelTrial{Epoch: key.Epoch}
		for _, member := range m.kernel.plan.Members {
			if member.Step < api.PairTries {
				continue
			}
			trial.Peers++
			at := slices.IndexFunc(m.machines, func(other *machine) bool { return other.identity.Node == member.Node })
			switch {
			case at < 0 || !m.machines[at].powered || m.closesWireGuard || m.machines[at].closesWireGuard:
				trial.Silent = append(trial.Silent, member.Node)
			case m.hasKeyOf(m.machines[at], key.Epoch) && m.machines[at].hasKeyOf(m, key.Epoch):
				trial.Reached++
			}
		}
		if trial.Peers > 0 {
			trials = append(trials, trial)
		}
	}
	return trials
}

// hasKeyOf reports whether a machine's kernel has the present key of another.
func (m *machine) hasKeyOf(other *machine, epoch uint64) bool {
	isPresent := func(key api.TunnelKey) bool {
		return key.Epoch == epoch && slices.ContainsFunc(other.kernel.keys, func(own api.TunnelKey) bool { return slices.Equal(own.Public, key.Public) })
	}
	return slices.ContainsFunc(m.kernel.plan.Members, func(member api.Member) bool { return slices.ContainsFunc(member.Keys, isPresent) })
}
