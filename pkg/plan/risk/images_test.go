package risk_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestImageOfARegistry(t *testing.T) {
	for name, tt := range map[string]struct {
		image            string
		holders          []api.NodeID
		outage, question bool
	}{
		"private, on one node":  {image: "private:1", holders: []api.NodeID{"n1"}, outage: true},
		"private, on two nodes": {image: "private:1", holders: []api.NodeID{"n1", "n3"}},
		"public, on one node":   {image: "public:1", holders: []api.NodeID{"n1"}, question: true},
		"public, on two nodes":  {image: "public:1", holders: []api.NodeID{"n1", "n3"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 0)
			c.deploy("services: {web: {image: '" + tt.image + "'}}")
			c.Holders = c.holders(tt.holders...)
			report := c.forecast()
			outage := slices.ContainsFunc(report.Risks, func(r api.Risk) bool { return r.Kind == api.RiskOutage })
			question := slices.ContainsFunc(report.Unknown, func(q api.OpenQuestion) bool { return strings.Contains(q.Text, tt.image) })
			if outage != tt.outage || question != tt.question {
				t.Errorf("the forecast has %+v, and asks %+v", report.Risks, report.Unknown)
			}
		})
	}
}

// orch copies a registry's image only to a node that could run it. Nobody is asked about a copy that would be useless.
func TestImageOfAServiceOnOneNode(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.deploy("services: {web: {image: 'public:1', deploy: {placement: {constraints: [node.hostname==n1]}}}}")
	c.Holders = c.holders("n1")
	compare(t, nil, c.forecast().Unknown)
}
