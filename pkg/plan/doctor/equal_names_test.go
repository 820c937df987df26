package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Equal names are allowed, because a reinstalled machine joins before its former node is removed.
func TestLivingNodesWithOneName(t *testing.T) {
	node := func(id api.NodeID, name string, last byte, facts *api.NodeFacts) api.Answer[api.NodeFacts] {
		return api.Answer[api.NodeFacts]{Node: id, Hostname: name, Addr: netip.AddrFrom4([4]byte{192, 0, 2, last}), Answer: facts}
	}
	first := node("a", "db", 1, &api.NodeFacts{})
	reachesB := node("a", "db", 1, &api.NodeFacts{Peers: []api.PeerFacts{{Node: "b"}}})
	both := []string{"2 nodes have the name db: a at 192.0.2.1 and b at 192.0.2.2. Each satisfies node.hostname==db"}
	for name, test := range map[string]struct {
		nodes []api.Answer[api.NodeFacts]
		want  []string
	}{
		"other names":                    {[]api.Answer[api.NodeFacts]{first, node("b", "web", 2, &api.NodeFacts{})}, nil},
		"one name":                       {[]api.Answer[api.NodeFacts]{first, node("b", "db", 2, &api.NodeFacts{})}, both},
		"constraints ignore the case":    {[]api.Answer[api.NodeFacts]{first, node("b", "DB", 2, &api.NodeFacts{})}, both},
		"one is lost":                    {[]api.Answer[api.NodeFacts]{first, node("b", "db", 2, nil)}, nil},
		"one lives, but gives no answer": {[]api.Answer[api.NodeFacts]{reachesB, node("b", "db", 2, nil)}, both},
	} {
		var got []string
		for _, f := range slices.DeleteFunc(Evaluate(&api.Answers[api.NodeFacts]{Nodes: test.nodes}), func(f Finding) bool { return f.Check != "node names" }) {
			got = append(got, f.Found)
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// The command line refuses a name that two nodes have, so the advice gives the ID.
func TestLostNodeWithItsSuccessorsName(t *testing.T) {
	lost := api.PeerFacts{Node: "old", Hostname: "db", APIError: "timeout", GossipTCPError: "timeout", GossipUDPError: "timeout"}
	findings := Evaluate(&api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{
		{Node: "new", Hostname: "db", Answer: &api.NodeFacts{Peers: []api.PeerFacts{lost}}},
		{Node: "old", Hostname: "db", Addr: netip.MustParseAddr("192.0.2.2"), Error: "does not answer"},
	}})
	if !slices.ContainsFunc(findings, func(f Finding) bool { return strings.HasSuffix(f.Do, "`orch node rm old`") }) {
		t.Errorf("no advice names the lost node by its ID: %+v", findings)
	}
	if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Found == "does not answer (the node old at 192.0.2.2)" }) {
		t.Errorf("no finding says which of the two is silent: %+v", findings)
	}
}
