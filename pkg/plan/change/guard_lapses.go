package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// findLostGuards records a lapse for each guard of guards.go that the plan loses, and for each new port that exposes something.
func (p *Plan) findLostGuards() {
	p.checkNetworkGuards()
	replaced := p.replacedServices()
	var changed []succession
	for _, next := range p.services() {
		s := succession{old: p.in.Snapshot.Services[next.ID], next: next}
		isDerived := next.Spec.PreStartStep != nil || next.Editable() != nil // no user writes their specs
		if s.old == next || isDerived {
			continue
		}
		if s.old == nil {
			s.old = renamedFrom(replaced, next)
		}
		changed = append(changed, s)
	}
	given := portsGivenUp(replaced)
	for _, s := range changed {
		p.checkServiceGuards(s)
		p.checkPortGuards(s, given)
		p.checkNewPorts(s, given)
		p.checkBypassedRoutes(s)
	}
	p.checkRouteGuards(replaced, changed)
}

// succession has a service before and after the plan. old is nil for a new service.
type succession struct{ old, next *api.Service }

// replacedServices pairs each stored service that the plan changes with its next version, which is nil if it is removed.
func (p *Plan) replacedServices() (replaced []succession) {
	for _, c := range p.Changes {
		if c.Service == nil {
			continue
		}
		if old := p.in.Snapshot.Services[c.Service.ID]; old != nil {
			replaced = append(replaced, succession{old, p.after.Services[old.ID]})
		}
	}
	return replaced
}

// renamedFrom returns the removed service of the stack that has the image of a new one, with any tag; nil if there is none.
func renamedFrom(replaced []succession, next *api.Service) *api.Service {
	for _, s := range replaced {
		if s.next == nil && s.old.Stack == next.Stack && ImageName(s.old.Spec.Task.Image) == ImageName(next.Spec.Task.Image) {
			return s.old
		}
	}
	return nil
}

// lost returns the guards that each of the earlier forms has, and that the next form lacks. If one earlier form was
// open, nothing new is exposed.
func lost[T any](guards []guard[T], earlier []T, next T) (found []guard[T]) {
	for _, g := range guards {
		wasOpen := slices.ContainsFunc(earlier, func(old T) bool { return !g.isLost(old, next) })
		if len(earlier) > 0 && !wasOpen {
			found = append(found, g)
		}
	}
	return found
}

// lapse returns the loss of the guard by a part of a service. subject begins the message.
func (g guard[T]) lapse(svc *api.Service, subject, do string) Lapse {
	why := subject + " loses " + g.what
	return Lapse{
		Loss: g.loss, Name: svc.Spec.Name, Stack: svc.Stack, Kind: api.KindService, Object: svc.Spec.Name,
		State: "less protected", Cause: why, Why: why, Do: do,
	}
}

// howToKeepGuards is the advice of a lapse, with its likely cause.
func (p *Plan) howToKeepGuards() string {
	switch _, isDeploy := p.deploy(); {
	case p.isRollback():
		return "The earlier version is without this protection: to keep it, deploy that version with today's settings"
	case isDeploy || p.IsPart():
		return "Is a compose file or a variable missing, or does a further file override it? Deploy with the protection"
	case slices.ContainsFunc(p.Outcomes, func(o Outcome) bool { return o.Action == api.ActionRemoved }):
		return "To keep the protection, first give the other service a route with it, or remove both together"
	}
	return "To keep the protection, leave that setting as it is"
}

// isRollback reports whether the plan takes a stack or a service back to an earlier version.
func (p *Plan) isRollback() bool {
	deploy, _ := p.deploy()
	rollsBack := func(o Outcome) bool { return o.Action == api.ActionRollingBack }
	return deploy.RollbackTo != 0 || slices.ContainsFunc(p.Outcomes, rollsBack)
}

func (p *Plan) checkNetworkGuards() {
	for _, c := range p.Changes {
		if c.Network == nil || c.Delete {
			continue
		}
		old := p.in.Snapshot.Networks[c.Network.ID]
		if old == nil || old.Removing {
			continue
		}
		for _, g := range lost(networkGuards, []*api.Network{old}, c.Network) {
			why := "network " + old.Name + " loses " + g.what
			p.Lapse(Lapse{
				Loss: g.loss, Name: old.Name, Stack: old.Stack, Kind: api.KindNetwork,
				State: "less protected", Cause: why, Why: why, Do: p.howToKeepGuards(),
			})
		}
	}
}

func (p *Plan) checkServiceGuards(s succession) {
	if s.old == nil {
		return
	}
	subject, next := "service "+s.next.Spec.Name, placedSpec{&s.next.Spec, p.after}
	for _, g := range lost(ruleGuards, []placedSpec{{&s.old.Spec, p.in.Snapshot}}, next) {
		p.Lapse(g.lapse(s.next, subject, p.howToKeepGuards()))
	}
	if s.old.Spec.SameTasks(&s.next.Spec) {
		return
	}
	var specs []placedSpec
	var tasks []*api.TaskSpec
	for _, spec := range versionsInUse(s.old) {
		specs = append(specs, placedSpec{spec, p.in.Snapshot})
		tasks = append(tasks, &spec.Task)
	}
	for _, g := range lost(membershipGuards, specs, next) {
		p.Lapse(g.lapse(s.next, subject, p.howToKeepGuards()))
	}
	if p.isRollback() {
		return
	}
	for _, g := range lost(fenceGuards, specs, next) {
		p.Lapse(g.lapse(s.next, subject, p.howToKeepGuards()))
	}
	for _, g := range lost(containerGuards, tasks, &s.next.Spec.Task) {
		p.Lapse(g.lapse(s.next, subject, p.howToKeepGuards()))
	}
}

// versionsInUse returns a service's spec, and the one before it until the update has completed. So a user can take
// back a guard with which the new tasks have failed.
func versionsInUse(svc *api.Service) []*api.ServiceSpec {
	isUpdating := (svc.Update.Running() || svc.Update.Paused()) && !svc.Update.IsRollback()
	if before := svc.Before(); isUpdating && before != nil {
		return []*api.ServiceSpec{&svc.Spec, before}
	}
	return []*api.ServiceSpec{&svc.Spec}
}

// portNumber is what clients call.
type portNumber struct {
	published uint16
	protocol  api.Protocol
}

func numberOf(p api.Port) portNumber { return portNumber{p.Published, p.Protocol} }

// portsGivenUp returns the ports that services stop publishing. Other services may take their numbers.
func portsGivenUp(replaced []succession) map[portNumber][]servicePort {
	given := make(map[portNumber][]servicePort)
	for _, s := range replaced {
		for _, port := range s.old.Spec.Ports {
			stays := s.next != nil && slices.ContainsFunc(s.next.Spec.Ports, port.SamePlace)
			if port.Published != 0 && !stays {
				given[numberOf(port)] = append(given[numberOf(port)], servicePort{port, &s.old.Spec})
			}
		}
	}
	return given
}

// formerPorts returns the earlier forms of one of the next version's ports: the service's own, or else another's.
func (s succession) formerPorts(port api.Port, given map[portNumber][]servicePort) (former []servicePort) {
	if s.old != nil {
		for _, like := range s.old.Spec.PortsLike(port) {
			former = append(former, servicePort{like, &s.old.Spec})
		}
	}
	if len(former) == 0 {
		return given[numberOf(port)]
	}
	return former
}

// checkPortGuards records one lapse for all ports of a service that lose the same guard, as those of a range do.
func (p *Plan) checkPortGuards(s succession, given map[portNumber][]servicePort) {
	if s.old != nil && !Ports(&s.old.Spec, &s.next.Spec) {
		return
	}
	losers := make(map[Loss][]api.Port)
	for _, port := range s.next.Spec.Ports {
		for _, g := range lostByPort(s.formerPorts(port, given), servicePort{port, &s.next.Spec}) {
			losers[g.loss] = append(losers[g.loss], port)
		}
	}
	for _, g := range portGuards {
		if ports := losers[g.loss]; len(ports) > 0 {
			p.Lapse(g.lapse(s.next, namePorts(s.next, ports), p.howToKeepGuards()))
		}
	}
}

// lostByPort is lost for a port, whose earlier forms may each have had another guard, such as a loopback address and an
// allow. Nothing new is exposed only if one of them loses no guard at all.
func lostByPort(earlier []servicePort, next servicePort) (found []guard[servicePort]) {
	losesNone := func(old servicePort) bool { return len(lost(portGuards, []servicePort{old}, next)) == 0 }
	if slices.ContainsFunc(earlier, losesNone) {
		return nil
	}
	for _, g := range portGuards {
		if slices.ContainsFunc(earlier, func(old servicePort) bool { return g.isLost(old, next) }) {
			found = append(found, g)
		}
	}
	return found
}

// namePorts returns a subject in the singular, such as "port 5432 of service shop_db".
func namePorts(svc *api.Service, ports []api.Port) string {
	const most = 4
	var numbers []string
	for _, port := range ports {
		number := fmt.Sprint(cmp.Or(port.Published, port.Target))
		if port.Protocol != api.TCP {
			number += "/" + string(port.Protocol)
		}
		numbers = append(numbers, number)
	}
	numbers = slices.Compact(numbers)
	if len(numbers) == 1 {
		return fmt.Sprintf("port %s of service %s", numbers[0], svc.Spec.Name)
	}
	if len(numbers) > most {
		numbers = append(numbers[:most], fmt.Sprint(len(numbers)-most, " more"))
	}
	return fmt.Sprintf("each of the ports %s of service %s", strings.Join(numbers, ", "), svc.Spec.Name)
}
