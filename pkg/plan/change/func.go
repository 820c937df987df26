package change

import (
	"slices"
)

// Func is an edit that a feature writes itself, for example to store records together with another edit. It reads
// Plan.After, and changes it with Plan.Apply, Plan.Put and Plan.Add. It may run again with a newer state.
type Func func(*Plan) error

func (f Func) apply(p *Plan) error { return f(p) }

// Apply adds another edit to the plan of a Func.
func (p *Plan) Apply(edit Edit) error {
	p.edits = append(p.edits, edit)
	return edit.apply(p)
}

// Part changes nothing. It says that the plan may be one of several that belong together, because its client deploys
// a stack service by service.
type Part struct {
	Message string // describes the release in the stack's history
}

func (Part) apply(*Plan) error { return nil }

// IsPart reports whether the plan has a Part. It then does not know which services its stack is meant to have.
func (p *Plan) IsPart() bool {
	return slices.ContainsFunc(p.edits, func(e Edit) bool { _, is := e.(Part); return is })
}
