package change

import "github.com/orch-dev/orch/pkg/api"

// Leaving is a service that returns to Docker Swarm, which has no rules of the network.
type Leaving struct {
	Service *api.Service
	// Ports are those that Swarm will publish. Their allow stands for the rules of the nodes' firewalls.
	Ports []api.Port
}

// RefuseLeaving is Plan.Refusal for services that go on outside the cluster.
func RefuseLeaving(services []Leaving, consent api.Consent) error {
	empty := new(api.Snapshot)
	p := &Plan{in: Input{Snapshot: empty, Consent: consent}, after: empty}
	for _, leaving := range services {
		next := *leaving.Service
		next.Spec.Ports = leaving.Ports
		next.Spec.Reach = nil
		if len(leaving.Ports) > 0 { // otherwise no client is left to limit
			next.Spec.Connections = api.Rate{}
		}
		s := succession{leaving.Service, &next}
		p.checkServiceGuards(s)
		p.checkPortGuards(s, nil)
	}
	for i := range p.lapses {
		p.lapses[i].Do = "Swarm has no such rule: first put one into the nodes' firewalls, or keep the stack in orch"
	}
	return p.Refusal()
}
