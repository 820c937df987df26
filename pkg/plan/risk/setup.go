package risk

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// missingSetup returns the results of a loss that a floating address and a notification would prevent.
func (l *loss) missingSetup() (risks []api.Risk) {
	services := usersServices(l.Snapshot)
	if len(services) == 0 || len(l.Snapshot.Nodes) == 1 {
		return nil
	}
	add := func(kind api.RiskKind, then, fix string) {
		risks = append(risks, api.Risk{RiskKey: api.RiskKey{Kind: kind}, Then: then, Fix: fix})
	}
	entrances := network.Entrances(l.Snapshot)
	hasHook := slices.ContainsFunc(services, func(svc *api.Service) bool { return svc.Spec.OnAddressChange != nil })
	if len(l.Addresses) == 0 && !hasHook && entrances.Matches(l.node) && slices.ContainsFunc(services, hasClients) {
		add(api.RiskNoAddress, "clients that call its own address get no answer", "`orch address add IP`, or a load balancer")
	}
	managerIsLeft := slices.ContainsFunc(l.Snapshot.Managers(), func(n *api.Node) bool { return l.survives(n.ID) })
	switch {
	case l.handsOver, !l.hasLeader && l.Heartbeat:
	case !l.Notifies:
		add(api.RiskUnnoticed, "nobody is told", "`orch notify add NAME URL`")
	case !managerIsLeft:
		add(api.RiskUnnoticed, "nobody is told, because no manager is left", "`orch notify add NAME URL --heartbeat`")
	}
	return risks
}

func hasClients(svc *api.Service) bool { return svc.Spec.ServedByAllNodes() }

// hasData reports whether a service has a volume that orch could back up.
func hasData(svc *api.Service) bool { return slices.ContainsFunc(svc.Spec.Task.Mounts, isOwnData) }

func isOwnData(m api.Mount) bool {
	return m.NamedVolume() && !m.Shared && !m.IsCache() && cmp.Or(m.Driver, "local") == "local" && len(m.DriverOptions) == 0
}

const createStore = "`orch volume store create NAME LOCATION`"

// missingBackups returns the data that would be lost with several machines. Other rows tell of unmirrored volumes.
func missingBackups(in Input) (risks []api.Risk) {
	services := usersServices(in.Snapshot)
	if len(in.Stores) == 0 && slices.ContainsFunc(services, hasData) {
		return []api.Risk{{RiskKey: api.RiskKey{Kind: api.RiskNoBackup}, IfLost: "all", Then: "all data is gone: there is no store for backups", Fix: createStore}}
	}
	records := volume.Read(in.Snapshot)
	for _, svc := range services {
		for _, m := range mirrorsOf(in.Snapshot, svc) {
			v := records.Get(m.Volume)
			if !m.Current || v.Current(1) == nil {
				continue
			}
			last := records.BackupOf(v.Current(1))
			hasBackup := last != nil && !last.IsEmpty()
			if hasBackup && v.Policy != nil || isUnused(in.Snapshot, svc, last) {
				continue
			}
			r := riskOf(svc, api.RiskNoBackup, "loses its data: no backup of "+m.Volume, overrideFix(svc))
			r.Volume, r.IfLost = m.Volume, m.Primary.Hostname+" and "+m.Second.Hostname
			switch {
			case hasBackup:
				r.Then = svc.Spec.Name + " loses the last " + overview.Duration(in.Now.Sub(last.At)) + " of " + m.Volume + ", and no further backup is scheduled"
			case last != nil:
				r.Then = svc.Spec.Name + " loses its data: " + withoutFiles(in, last)
				r.Fix = "if it should have files, check the path at which it is mounted"
			case slices.Contains(in.FailingBackups, m.Volume):
				r.Fix = "its backup fails: see `orch doctor`"
			case v.Policy != nil:
				r.Fix, r.Passing = "wait for the first one, or `orch volume backup "+shell.Word(m.Volume)+"`", true
			}
			risks = append(risks, *r)
		}
	}
	return risks
}
