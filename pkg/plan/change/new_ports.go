package change

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// The losses by a new port. NAME is its service.
const (
	LossFirewall Loss = "firewall" // a node's firewall closes the port, but does not see its packets
	LossPublic   Loss = "public"   // a database answers everybody at a public address
)

// Firewalls has, for each of NewPorts, what the nodes whose firewalls close it have found.
type Firewalls map[api.Port]map[api.NodeID]api.BypassedPort

// NewPorts returns the ports of a spec about which the nodes' firewalls must be asked: those that no service has
// published yet, and that would answer strangers.
func NewPorts(snap *api.Snapshot, spec *api.ServiceSpec) (ports []api.Port) {
	if spec.Task.NetworkMode == api.NetworkHost { // the firewall applies
		return nil
	}
	for _, port := range spec.Ports {
		if mayExpose(port) && !isPublished(snap, spec.Name, port) {
			ports = append(ports, port)
		}
	}
	return ports
}

// mayExpose is false for a web site's ports, which are meant to be public, and for a port whose allow says who is meant.
func mayExpose(port api.Port) bool {
	isWeb := port.Published == 80 || port.Published == 443
	return !isWeb && port.Allow == "" && port.Exposure() != api.ExposedToNode
}

// isPublished reports whether a service has a port's number outside the node's own network. If that port has a guard,
// its loss is a lapse of its own.
func isPublished(snap *api.Snapshot, service string, port api.Port) bool {
	for _, svc := range snap.Services {
		isSame := func(o api.Port) bool {
			if port.Published == 0 {
				return svc.Spec.Name == service && numberOf(o) == numberOf(port) && o.Target == port.Target
			}
			return numberOf(o) == numberOf(port)
		}
		if svc.Spec.Task.NetworkMode != api.NetworkHost && slices.ContainsFunc(svc.Spec.Ports, isSame) {
			return true
		}
	}
	return false
}

func (p *Plan) checkNewPorts(s succession, given map[portNumber][]servicePort) {
	if len(s.next.Spec.Ports) == 0 {
		return
	}
	if len(p.survey.Firewalls) > 0 {
		p.checkFirewalls(s.next)
	}
	if isDatabase(&s.next.Spec) {
		p.checkPublicDatabase(s, given)
	}
}

// entrances returns the nodes on which a port may answer.
func (p *Plan) entrances(svc *api.Service, port api.Port) []*api.Node {
	return slices.DeleteFunc(find.Nodes(p.after), func(n *api.Node) bool { return port.Host && !find.Suits(&svc.Spec.Placement, n) })
}

// checkFirewalls records one lapse for the ports of a service that the same rules close, as those of a range.
func (p *Plan) checkFirewalls(svc *api.Service) {
	type closedPorts struct {
		ports   []api.Port
		nodes   string
		finding api.BypassedPort
	}
	var groups []closedPorts
	for _, port := range NewPorts(p.in.Snapshot, &svc.Spec) {
		finding, nodes := p.firewallsAgainst(svc, port)
		at := slices.IndexFunc(groups, func(g closedPorts) bool { return g.nodes == nodes && slices.Equal(g.finding.Allow, finding.Allow) })
		switch {
		case nodes == "":
		case at < 0:
			groups = append(groups, closedPorts{[]api.Port{port}, nodes, finding})
		default:
			groups[at].ports = append(groups[at].ports, port)
		}
	}
	for _, g := range groups {
		why := fmt.Sprintf("%s will answer all clients, although the firewall of %s closes it: a firewall does not see published ports", namePorts(svc, g.ports), g.nodes)
		p.Lapse(Lapse{
			Loss: LossFirewall, Name: svc.Spec.Name, Stack: svc.Stack, Kind: api.KindService,
			State: "open despite the firewall", Cause: why, Why: why, Do: "To admit the same clients as the firewall, " + g.finding.Advice(),
		})
	}
}

// firewallsAgainst returns what the firewalls admit to a port, and the names of their nodes; "" if none closes the port.
func (p *Plan) firewallsAgainst(svc *api.Service, port api.Port) (_ api.BypassedPort, nodes string) {
	var findings []api.BypassedPort
	var names []string
	for _, n := range p.entrances(svc, port) {
		if finding, closes := p.survey.Firewalls[port][n.ID]; closes {
			findings = append(findings, finding)
			names = append(names, n.Hostname)
		}
	}
	if len(findings) == 0 {
		return api.BypassedPort{}, ""
	}
	const most = 3
	if len(names) > most {
		names = append(names[:most], "other nodes")
	}
	joined := api.AdmittedByAny(findings)
	joined.Port = port
	return joined, strings.Join(names, ", ")
}

func isDatabase(spec *api.ServiceSpec) bool {
	server := database.RecognizeService(spec)
	return server.Starts() || server.Product == database.Redis
}

// checkPublicDatabase skips the ports that a database had before. They were public, or lose a guard.
func (p *Plan) checkPublicDatabase(s succession, given map[portNumber][]servicePort) {
	for _, port := range s.next.Spec.Ports {
		wasDatabase := slices.ContainsFunc(s.formerPorts(port, given), func(old servicePort) bool { return isDatabase(old.of) })
		if wasDatabase || !mayExpose(port) {
			continue
		}
		addr, isPublic := network.PublicAddressOf(p.after, port, p.entrances(s.next, port))
		if !isPublic {
			continue
		}
		why := fmt.Sprintf("%s opens its database to everybody, at the public address %v", namePorts(s.next, []api.Port{port}), addr)
		p.Lapse(Lapse{
			Loss: LossPublic, Name: s.next.Spec.Name, Stack: s.next.Stack, Kind: api.KindService, State: "open to everybody", Cause: why, Why: why,
			Do: "Services on its networks need no published port: remove it, publish it at 127.0.0.1 for an ssh tunnel, or name its clients in x-orch.allow",
		})
	}
}
