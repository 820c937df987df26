package promotion

import (
	"fmt"
	"iter"
	"slices"
)

// model is the rules with the limits of a search.
type model struct {
	faults, writes uint8
	twoMachines    bool
	prompt         bool // Raft answers in the step that asks it, and no message is late
	marks          bool // false: a join is one step, which copies everything
	oneRegion      bool // false: each write is a region of its own
	snapshots      bool // a disk can return to a snapshot, but is never lost

	mistake mistake
	ignores violation // so that the search goes on to the harm that follows
}

// move is a step of one machine.
type move struct {
	step *step
	at   machine
}

func (m move) String() string {
	if m.at == nobody {
		return m.step.name
	}
	return fmt.Sprint(m.at, " ", m.step.name)
}

// graph has the states that a search has reached, in their canonical forms.
type graph struct {
	model
	faultSteps   []step
	routineSteps [clearing + 1][]step

	states  []world
	parents []int32 // the state from which each was reached first
	edges   []edge  // the moves without a fault
}

type edge struct{ from, to int32 }

// moves yields the states that follow w. Each is valid until the next one.
func (g *graph) moves(w world) iter.Seq2[move, *world] {
	return func(yield func(move, *world) bool) {
		next := new(world)
		try := func(steps []step, at machine, cost uint8) bool {
			if w.faults+cost > g.faults {
				return true
			}
			for i := range steps {
				*next = w
				next.faults += cost
				if steps[i].try(g.model, next, at) && !yield(move{&steps[i], at}, next) {
					return false
				}
			}
			return true
		}
		for _, at := range machines {
			var due []step
			if p := &w.processes[at]; p.routine != noRoutine {
				due = g.routineSteps[p.routine][p.done:][:1]
			}
			if !w.gone[at] && (!try(steps, at, 0) || !try(due, at, 0) || !try(g.faultSteps, at, 1)) {
				return
			}
		}
		if !g.prompt {
			try(arrivals, nobody, 0)
		}
	}
}

// finding is the result of a search. The trace is one of the shortest.
type finding struct {
	states    int
	violation violation
	trace     []string
}

// search visits all states, breadth first, until one breaks a promise.
func (m model) search() finding {
	first := m.healthy()
	g := &graph{model: m, faultSteps: m.faultKinds(), routineSteps: m.routines(), states: []world{first}, parents: []int32{0}}
	index := map[world]int32{first: 0}
	for i := int32(0); int(i) < len(g.states); i++ {
		w := g.states[i]
		if v := m.check(&w); v != noViolation {
			return g.found(i, v)
		}
		for _, next := range g.moves(w) {
			m.canonical(next)
			j, known := index[*next]
			if !known {
				j = int32(len(g.states))
				index[*next] = j
				g.states, g.parents = append(g.states, *next), append(g.parents, i)
			}
			if next.faults == w.faults {
				g.edges = append(g.edges, edge{i, j})
			}
		}
	}
	for i, heals := range g.healing() {
		if !heals && g.states[i].mustHeal() {
			return g.found(int32(i), stuck)
		}
	}
	return finding{states: len(g.states)}
}

// healing reports for each state whether steps without a fault lead to two copies without marks.
func (g *graph) healing() []bool {
	heals := make([]bool, len(g.states))
	for i := range g.states {
		heals[i] = g.states[i].isHealed()
	}
	for grown := true; grown; {
		grown = false
		for _, e := range slices.Backward(g.edges) {
			if heals[e.to] && !heals[e.from] {
				heals[e.from], grown = true, true
			}
		}
	}
	return heals
}

// found plays the history of a state again, so that each machine keeps its name in the trace.
func (g *graph) found(i int32, v violation) finding {
	var path []world
	for ; i != 0; i = g.parents[i] {
		path = append(path, g.states[i])
	}
	f := finding{states: len(g.states), violation: v}
	w := g.healthy()
	for _, want := range slices.Backward(path) {
		var by move
		by, w = g.moveTo(w, want)
		f.trace = append(f.trace, by.String())
	}
	return f
}

// moveTo returns the move from w to a state with the wanted canonical form, and that state.
func (g *graph) moveTo(w, want world) (move, world) {
	for by, next := range g.moves(w) {
		form := *next
		g.canonical(&form)
		if form == want {
			return by, *next
		}
	}
	panic("two states with one canonical form behave differently")
}
