package capacity

import (
	"slices"
	"strings"
)

// networkSet is a distinct combination of networks, which tasks or a virtual IP have.
type networkSet struct {
	names []string
	tasks int
}

// countNetworkPairs returns how many pairs of sets a node needs if the tasks are spread evenly. A node pairs the set of each
// of its tasks with every other set that has a network in common with it.
//
// The worst case would limit a cluster of any size to 511 stacks on one shared network. A node that gets much more than its
// share reports that it cannot apply its plan, and its new tasks move on.
func (c *counter) countNetworkPairs() int {
	sets, nodes := c.networkSets(), max(1, len(c.snap.Nodes))
	withNetwork := make(map[string][]int)
	for i, set := range sets {
		for _, name := range set.names {
			withNetwork[name] = append(withNetwork[name], i)
		}
	}
	onAllNodes := 0
	pairedWith := slices.Repeat([]int{-1}, len(sets)) // the last set that was paired with each
	for i, set := range sets {
		for _, name := range set.names {
			for _, other := range withNetwork[name] {
				if other != i && pairedWith[other] != i {
					pairedWith[other] = i
					onAllNodes += min(set.tasks, nodes)
				}
			}
		}
	}
	return onAllNodes / nodes
}

// networkSets returns the sets of all services.
func (c *counter) networkSets() (sets []networkSet) {
	index := make(map[string]int)
	add := func(tasks int, lists ...[]string) {
		names := slices.Concat(lists...)
		slices.Sort(names)
		names = slices.Compact(names)
		key := strings.Join(names, " ")
		if _, seen := index[key]; !seen {
			index[key] = len(sets)
			sets = append(sets, networkSet{names: names})
		}
		sets[index[key]].tasks += tasks
	}
	var all []string
	for id, svc := range c.snap.Services {
		add(c.tasks[id], svc.Spec.Networks)
		if updates := svc.Update.Running() || svc.Update.Paused(); updates && svc.Previous != nil && !slices.Equal(svc.Spec.Networks, svc.Previous.Networks) {
			add(c.tasks[id], svc.Spec.Networks, svc.Previous.Networks) // the old tasks have the networks of both specs
		}
		all = append(all, svc.Spec.Networks...)
	}
	add(len(c.snap.Nodes), all) // the cluster's reverse proxy may be on every network
	return sets
}
