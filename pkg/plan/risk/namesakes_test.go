package risk_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// An empty machine does not get the risks of another one with its name.
func TestNodesWithOneName(t *testing.T) {
	c := newCluster(t, 3, 2)
	c.deploy("{services: {db: {image: db, volumes: [data:/data], deploy: {placement: {constraints: [node.id == n4]}}}}, volumes: {data: {}}}")
	c.editNode("n5", func(n *api.Node) { n.Hostname = "n4" })
	mayGo := map[api.NodeID]bool{}
	for _, n := range c.forecast().Nodes {
		mayGo[n.ID] = n.MayGo
	}
	compare(t, map[api.NodeID]bool{"n1": true, "n2": true, "n3": true, "n4": false, "n5": true}, mayGo)
}
