package planner

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// FullName returns the name that a service of the stack has in orch.
func (s *Stack) FullName(svc *Service) string { return s.Name + "_" + svc.Key }

// checkNames refuses a stack whose names or ports are taken.
func (p *planner) checkNames(stack *Stack) {
	for i := range p.Services {
		other := &p.Services[i].Spec
		_, inStack := other.Labels[labelStack]
		if name := StackOf(other); orchName(name) == stack.Name && (name != stack.SwarmName || !inStack && len(stack.Services) > 1) {
			p.refuse("%s: the service %s would get a stack with the same name, %s", stack.SwarmName, other.Name, stack.Name)
		}
	}
	if stack.Name != stack.SwarmName {
		p.note("%s becomes %s, and its volumes and networks keep their names: your own compose file needs these as `name:`, as in %s",
			stack.SwarmName, stack.Name, stack.FileName())
	}
	for _, s := range stack.Services {
		if name := stack.FullName(s); name != s.Spec.Name {
			p.note("%s becomes %s of the stack %s; its old name still resolves", s.Spec.Name, name, stack.Name)
		}
		for i := range p.Orch.Services {
			switch taken := &p.Orch.Services[i]; {
			case taken.Stack == stack.Name:
				p.refuse("orch has a stack %s already: remove it with `orch stack rm %[1]s`", shell.Word(stack.Name))
			case taken.Spec.Name == stack.FullName(s):
				p.refuse("orch has a service %s already: remove it with `orch service rm %[1]s`", taken.Spec.Name)
			default:
				p.checkPorts(s, taken)
			}
		}
		p.checkOwnPorts(s)
	}
}

func portsOf(s *Service) []swarm.PortConfig {
	if s.Spec.EndpointSpec == nil {
		return nil
	}
	return s.Spec.EndpointSpec.Ports
}

func (p *planner) checkPorts(s *Service, other *api.Service) {
	for _, port := range portsOf(s) {
		host := port.PublishMode == swarm.PortConfigPublishModeHost
		if slices.ContainsFunc(other.Ports, func(o api.Port) bool {
			return uint32(o.Published) == port.PublishedPort && o.Protocol == protocolOf(port) && !(host && o.Host)
		}) {
			p.refuse("%s: %s in orch publishes port %d/%s already", s.Spec.Name, other.Spec.Name, port.PublishedPort, protocolOf(port))
		}
	}
}

// checkOwnPorts refuses the ports of orch's daemons.
func (p *planner) checkOwnPorts(s *Service) {
	for _, port := range portsOf(s) {
		for _, n := range p.Orch.Nodes {
			own := []uint16{n.GossipPort, n.APIPort, api.MetricsPort}
			if protocolOf(port) == api.UDP {
				own = []uint16{n.GossipPort, api.TunnelPort, api.TunnelPort + 1}
			}
			if port.PublishedPort != 0 && slices.Contains(own, uint16(port.PublishedPort)) {
				p.refuse("%s: orch itself uses port %d/%s", s.Spec.Name, port.PublishedPort, protocolOf(port))
			}
		}
	}
}
