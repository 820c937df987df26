package outliers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/outlier"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// silentFor is how long a path must be silent to be a problem. A single short outage needs nobody.
const silentFor = 10 * time.Second

// link is a bad path between two ready nodes, as from has probed it. A probe cannot tell which direction fails.
type link struct {
	outlier.Path
	from, to *api.Node
}

// badLinks returns one link for each pair of live nodes with a bad path.
func (l *ledger) badLinks(snap *api.Snapshot, reports []nodeReport) (links []link) {
	known := make(map[[2]api.NodeID]bool)
	unplanned := make(map[api.NodeID]bool)
	for _, r := range reports {
		unplanned[r.node.ID] = r.Unplanned
	}
	for _, r := range reports {
		for _, p := range r.Paths {
			if unplanned[p.Node] && p.State == loadbalancer.PathSilent {
				continue
			}
			to := snap.Nodes[p.Node]
			bad := p.Flaps || p.State == loadbalancer.PathLossy || p.State == loadbalancer.PathSilent && p.For >= silentFor
			if !bad || to == nil || to.State != api.NodeReady {
				continue
			}
			if l.isAlive(r.node.ID) && l.isAlive(to.ID) && !known[[2]api.NodeID{to.ID, r.node.ID}] {
				known[[2]api.NodeID{r.node.ID, to.ID}] = true
				links = append(links, link{p, r.node, to})
			}
		}
	}
	return links
}

func (l link) String() string {
	if l.State == loadbalancer.PathSilent && l.For >= silentFor {
		return fmt.Sprintf("no probe between %s and %s has been answered for %s", l.from.Hostname, l.to.Hostname, overview.Duration(l.For))
	}
	if l.Flaps {
		return fmt.Sprintf("the path between %s and %s has failed several times, for seconds each", l.from.Hostname, l.to.Hostname)
	}
	return fmt.Sprintf("%s of the probes between %s and %s are lost", overview.Percent(l.Loss), l.from.Hostname, l.to.Hostname)
}

func (l link) ends(n *api.Node) bool { return l.from == n || l.to == n }

// pathProblems blames as few nodes as explain all links. A node with a bad card has bad paths to all others.
func pathProblems(links []link, proven map[api.NodeID]bool) (problems []api.Problem) {
	for len(links) > 0 {
		blamed := mostLinked(links, proven)
		var own, rest []link
		for _, l := range links {
			if l.ends(blamed) {
				own = append(own, l)
			} else {
				rest = append(rest, l)
			}
		}
		problems, links = append(problems, pathProblem(blamed, own)), rest
	}
	return problems
}

// provenNodes returns the nodes that have a good path.
func provenNodes(reports []nodeReport) map[api.NodeID]bool {
	proven := make(map[api.NodeID]bool)
	for _, r := range reports {
		for _, p := range r.Paths {
			if p.State == loadbalancer.PathGood {
				proven[r.node.ID], proven[p.Node] = true, true
			}
		}
	}
	return proven
}

// mostLinked returns the node at the most links. Of several, it prefers one without a good path, and then the first by
// name. Only nodes with tasks are probed, so a node with a bad card may have just one link.
func mostLinked(links []link, proven map[api.NodeID]bool) *api.Node {
	count := make(map[*api.Node]int)
	for _, l := range links {
		count[l.from]++
		count[l.to]++
	}
	suspicion := func(n *api.Node) int {
		if proven[n.ID] {
			return 0
		}
		return 1
	}
	return slices.MinFunc(slices.Collect(maps.Keys(count)), func(a, b *api.Node) int {
		return cmp.Or(count[b]-count[a], suspicion(b)-suspicion(a), cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.ID, b.ID))
	})
}

func pathProblem(n *api.Node, links []link) api.Problem {
	p := api.Problem{Kind: api.KindNode, Name: n.Hostname, Code: api.ProblemPathBroken}
	var texts []string
	for _, l := range links[:min(len(links), mostNamed)] {
		texts = append(texts, l.String())
	}
	if more := len(links) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("likewise with %s", overview.Counted(more, "more node")))
	}
	p.Why = strings.Join(texts, "; ")
	if len(links) > 1 {
		p.Do = fmt.Sprintf("repair the network of %[1]s: its card, its cable, its firewall, or a full uplink. Until then, `orch node drain %[1]s` moves its tasks away", n.Hostname)
	} else {
		p.Do = fmt.Sprintf("repair the network between %s and %s: a route, a firewall or a VPN. Until then, draining one of them with `orch node drain` moves its tasks away",
			links[0].from.Hostname, links[0].to.Hostname)
	}
	return p
}
