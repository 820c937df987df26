package dataplane_test

import (
	"fmt"
	"testing"

	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// When a node's hardware address changes, packets soon go to the new one: the cached route is
// short-lived.
func TestNextHopChanges(t *testing.T) {
	for _, mode := range []dataplane.Mode{dataplane.ModeXDP, dataplane.ModeTC} {
		t.Run(string(mode), func(t *testing.T) {
			c := newCluster(t, mode)
			c.apply(c.backends(2)...)
			a, b := c.nodes[0], c.nodes[1]
			answers := func() bool {
				name, _, err := c.client.who(a.published())
				return err == nil && name == "web2"
			}
			c.await(answers, "no answer")
			const mac = "02:00:00:00:77:02"
			b.ip(fmt.Sprintf("link set eth0 address %s\n", mac))
			for _, s := range []*space{a.space, c.client} {
				s.ip(fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent\n", b.addr, mac))
			}
			c.await(answers, "no answer since %s has another hardware address", b.addr)
		})
	}
}
