package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// askFirewalls returns State.Firewalls. If the call fails, each node has that error.
func (m *migration) askFirewalls(ports []api.OpenPort, state *planner.State) map[string]api.Answer[api.Bypassed] {
	if len(ports) == 0 {
		return nil
	}
	found := make(map[string]api.Answer[api.Bypassed])
	answers, err := m.askBypassed(ports)
	if err != nil {
		for _, n := range state.Orch.Nodes {
			found[n.Hostname] = api.Answer[api.Bypassed]{Error: err.Error()}
		}
		return found
	}
	for _, a := range answers.Nodes {
		found[a.Hostname] = a
	}
	return found
}

func (m *migration) askBypassed(ports []api.OpenPort) (*api.Answers[api.Bypassed], error) {
	return cli.Call(m.cmd, m.daemon, api.CallAskBypassed, &api.Ask[api.BypassRequest]{Request: api.BypassRequest{Ports: ports}})
}

// firewallWarnings names the rules of the nodes' firewalls that seem to guard those ports of the services that get no allow.
func (m *migration) firewallWarnings(services []*planner.Service) []string {
	ports := planner.OpenPorts(services)
	if len(ports) == 0 {
		return nil
	}
	answers, err := m.askBypassed(ports)
	if err != nil {
		return []string{notRead(err.Error())}
	}
	return warningsOf(answers)
}

// warningsOf says once what several nodes have found.
func warningsOf(answers *api.Answers[api.Bypassed]) (warnings []string) {
	var texts []string
	nodes := make(map[string][]string)
	add := func(node, text string) {
		if nodes[text] = append(nodes[text], node); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	for _, a := range answers.Nodes {
		if a.Answer == nil {
			add(a.Hostname, notRead(a.Error))
			continue
		}
		if a.Answer.Error != "" {
			add(a.Hostname, notRead(a.Answer.Error))
		}
		for _, f := range doctor.Bypassed(a.Answer) {
			add(a.Hostname, "in orch, "+f.Found+". What to do: "+cli.WithLocalPages(f.Do))
		}
	}
	for _, text := range texts {
		warnings = append(warnings, plain.Visible(strings.Join(nodes[text], ", ")+": "+text))
	}
	return warnings
}

func notRead(why string) string {
	return fmt.Sprintf("the firewall was not read (%s). Its rules do not apply to orch's published ports: use `allow` in their place", why)
}
