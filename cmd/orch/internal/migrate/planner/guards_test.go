package planner

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// firewall is what one node says about a port.
type firewall func(api.OpenPort) *api.Bypassed

func noRules(api.OpenPort) *api.Bypassed { return &api.Bypassed{} }
func silent(api.OpenPort) *api.Bypassed  { return nil }

func unreadable(api.OpenPort) *api.Bypassed { return &api.Bypassed{Error: "nft: timeout"} }

func closedByDefault(port api.OpenPort) *api.Bypassed {
	return &api.Bypassed{Ports: []api.BypassedPort{{OpenPort: port, ByDefault: true}}}
}

func admitsThousands(port api.OpenPort) *api.Bypassed {
	return &api.Bypassed{Ports: []api.BypassedPort{{OpenPort: port, Admitted: 5000}}}
}

func admits(clients api.Sources) firewall {
	return func(port api.OpenPort) *api.Bypassed {
		return &api.Bypassed{Ports: []api.BypassedPort{{OpenPort: port, Admitted: len(clients.Ranges()), Allow: clients.Ranges()}}}
	}
}

func TestMoveKeepsAPortGuarded(t *testing.T) {
	const office, home = "198.51.100.0/24", "2001:db8::/48"
	const ingress, host = swarm.PortConfigPublishModeIngress, swarm.PortConfigPublishModeHost
	for name, tt := range map[string]struct {
		mode    swarm.PortConfigPublishMode
		nodes   [3]firewall // the task is on the second one
		allow   api.Sources
		refusal string
	}{
		"no rules":             {ingress, [3]firewall{noRules, noRules, noRules}, "", ""},
		"the same rules":       {ingress, [3]firewall{admits(office), admits(office), admits(office)}, office, ""},
		"different rules":      {ingress, [3]firewall{admits(office), admits(home), closedByDefault}, office + "," + home, ""},
		"closed to all":        {ingress, [3]firewall{admits(""), admits(""), admits("")}, "127.0.0.1", ""},
		"open in Swarm":        {ingress, [3]firewall{closedByDefault, closedByDefault, noRules}, "", ""},
		"the task's node":      {host, [3]firewall{noRules, admits(office), silent}, office, ""},
		"another node":         {host, [3]firewall{admits(office), noRules, noRules}, "", ""},
		"only some nodes":      {ingress, [3]firewall{noRules, admits(office), noRules}, "", "guards port 15432 on n2, but not on n1, n3"},
		"too many ranges":      {host, [3]firewall{noRules, admitsThousands, noRules}, "", "admits 5000 ranges"},
		"a node does not tell": {ingress, [3]firewall{noRules, noRules, silent}, "", "the firewall of n3 was not read"},
		"rules are not read":   {host, [3]firewall{noRules, unreadable, noRules}, "", "the firewall of n2 was not read"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.service("shop_db", "s2").EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 15432, TargetPort: 5432, PublishMode: tt.mode}}}
			port := PublishedPorts(w.State, Group{Stacks: []string{"shop"}})[0]
			w.Firewalls = map[string]api.Answer[api.Bypassed]{}
			for i, rules := range tt.nodes {
				w.Firewalls[w.Orch.Nodes[i].Hostname] = api.Answer[api.Bypassed]{Answer: rules(port)}
			}
			move := w.plan(t, "shop")
			refusals := strings.Join(move.Refusals, "\n")
			if (refusals == "") != (tt.refusal == "") || !strings.Contains(refusals, tt.refusal) {
				t.Errorf("the refusals are %q, want %q", refusals, tt.refusal)
			}
			project, err := move.Stacks[0].Load(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got := project.Services[0].Ports[0].Allow; got != tt.allow {
				t.Errorf("allow is %q, want %q:\n%s", got, tt.allow, move.Stacks[0].Compose)
			}
			if isOpen := len(OpenPorts(move.Services())) > 0; isOpen != (tt.allow == "") {
				t.Errorf("the port counts as open: %v", isOpen)
			}
		})
	}
}

// The firewalls guard a port again after the return. Nothing takes the place of the rules that came later.
func TestReturnLosesLaterRules(t *testing.T) {
	port := func(number uint16, allow api.Sources) api.Port {
		return api.Port{Published: number, Target: number, Protocol: api.TCP, Allow: allow}
	}
	saved := &Service{Key: "db", Guards: []Guard{{port(5432, ""), "203.0.113.7"}}}
	saved.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 5432, TargetPort: 5432}, {PublishedPort: 9187, TargetPort: 9187}}}
	move := &Move{Stacks: []*Stack{{Name: "shop", Services: []*Service{saved}}}}
	deployed := []api.ServiceEntry{{Service: api.Service{Stack: "shop", Spec: api.ServiceSpec{Name: "shop_db", Alias: "db"}}}}
	spec := &deployed[0].Spec
	spec.Ports = []api.Port{port(5432, "203.0.113.7"), port(9187, "")}
	if err := change.RefuseLeaving(move.Leaving(deployed), api.Consent{}); err != nil {
		t.Errorf("as it has moved: %v", err)
	}
	spec.Ports[1].Allow, spec.Reach = "203.0.113.7", &api.Reach{}
	ids := api.Unaccepted(change.RefuseLeaving(move.Leaving(deployed), api.Consent{}))
	if got := api.JoinLapseIDs(ids); got != "reach:shop_db,allow:shop_db" {
		t.Errorf("with later rules: %q", got)
	}
	if err := change.RefuseLeaving(move.Leaving(deployed), api.Consent{Accepted: ids}); err != nil {
		t.Errorf("after the confirmation: %v", err)
	}
}
