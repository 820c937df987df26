package scheduler

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// branch is a heap with the next task's node on top. Its elements are nodes, or one branch for each
// value of a preferred attribute. A placement changes only the node on top, so only the tops must
// be sorted again.
//
// Branches are compared by their number of the service's tasks. So each value of an attribute gets
// the same number, however many nodes have it.
type branch struct {
	f        *fit
	keys     []string // attributes that divide the nodes
	staying  int      // tasks of the service
	nodes    []int    // if keys is empty
	branches []*branch
	byValue  map[string]*branch
}

func (f *fit) spread() *branch {
	return &branch{f: f, keys: f.svc.Spec.Placement.Preferences}
}

// grow counts the tasks on node i and adds the node if it suits. Call order after the last node.
func (b *branch) grow(i int, suits bool) {
	b.staying += b.f.shares[i].staying
	if len(b.keys) == 0 {
		if suits {
			b.nodes = append(b.nodes, i)
		}
		return
	}
	value := api.Attribute(b.f.nodes[i], b.keys[0])
	below := b.byValue[value]
	if below == nil {
		if b.byValue == nil {
			b.byValue = map[string]*branch{}
		}
		below = &branch{f: b.f, keys: b.keys[1:]}
		b.byValue[value] = below
		b.branches = append(b.branches, below)
	}
	below.grow(i, suits)
}

// order builds the heaps.
func (b *branch) order() {
	for _, below := range b.branches {
		below.order()
	}
	b.branches = slices.DeleteFunc(b.branches, func(below *branch) bool { return below.Len() == 0 })
	heap.Init(b)
}

// top returns the next task's node; false if none is left.
func (b *branch) top() (int, bool) {
	switch {
	case b.Len() == 0:
		return 0, false
	case len(b.keys) == 0:
		return b.nodes[0], true
	}
	return b.branches[0].top()
}

// settle counts a task placed on the top node. It moves the node to its new position, or removes it
// if it no longer suits.
func (b *branch) settle(suits bool) {
	b.staying++
	if len(b.keys) > 0 {
		b.branches[0].settle(suits)
		suits = b.branches[0].Len() > 0
	}
	if suits {
		heap.Fix(b, 0)
	} else {
		heap.Pop(b)
	}
}

// The following methods implement heap.Interface.

func (b *branch) Len() int { return len(b.nodes) + len(b.branches) }

func (b *branch) Less(i, j int) bool {
	if len(b.keys) == 0 {
		return b.f.better(b.nodes[i], b.nodes[j]) < 0
	}
	x, y := b.branches[i], b.branches[j]
	atX, _ := x.top()
	atY, _ := y.top()
	return cmp.Or(
		b.f.avoided(atX)-b.f.avoided(atY),
		cmp.Compare(x.staying, y.staying),
		b.f.better(atX, atY),
	) < 0
}

func (b *branch) Swap(i, j int) {
	if len(b.keys) == 0 {
		b.nodes[i], b.nodes[j] = b.nodes[j], b.nodes[i]
		return
	}
	b.branches[i], b.branches[j] = b.branches[j], b.branches[i]
}

func (*branch) Push(any) { panic("scheduler: a node was added to a heap") }

func (b *branch) Pop() any {
	if len(b.keys) == 0 {
		b.nodes = b.nodes[:len(b.nodes)-1]
	} else {
		b.branches = b.branches[:len(b.branches)-1]
	}
	return nil
}

// better compares nodes i and j for a task of the service. The result is negative if i is better.
// Otherwise equal nodes are compared by position.
func (f *fit) better(i, j int) int {
	a, b := &f.loads[i], &f.loads[j]
	return cmp.Or(
		f.avoided(i)-f.avoided(j),
		cmp.Compare(f.shares[i].staying, f.shares[j].staying),
		cmp.Compare(a.fill(f.nodes[i]), b.fill(f.nodes[j])),
		cmp.Compare(a.staying, b.staying),
		cmp.Compare(a.all, b.all),
		cmp.Compare(i, j),
	)
}

// best returns the best of the nodes that suit, or -1.
func (f *fit) best(nodes []int, suits func(i int) bool) int {
	best := -1
	for _, i := range nodes {
		if suits(i) && (best < 0 || f.better(i, best) < 0) {
			best = i
		}
	}
	return best
}

// avoided is 1 for a node on which the service keeps failing, else 0.
func (f *fit) avoided(i int) int {
	if f.shares[i].failures >= failuresToAvoid {
		return 1
	}
	return 0
}
