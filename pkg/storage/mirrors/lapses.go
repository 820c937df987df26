package mirrors

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// findLapses finds the data that loses its second copy by a plan. A file without `copies` ends no mirror.
func findLapses(p *change.Plan) {
	isConcerned := func(c api.Change) bool { return c.Service != nil || c.Node != nil }
	if len(api.Mirrors.Encoded(p.Before())) == 0 || !slices.ContainsFunc(p.Changes, isConcerned) || slices.ContainsFunc(p.Edits(), removesNode) {
		return
	}
	before, after := groupsByVolume(p.Before()), groupsByVolume(p.After())
	for _, name := range api.SortedKeys(before) {
		was, is := before[name], after[name]
		if m := was.mirrors[name]; m.Made && is != nil {
			findLostNode(p, m, was, is)
			findPlainSuccessor(p, m, was, is)
		}
	}
}

// removesNode reports whether an edit is the explicit order to go on without a node.
func removesNode(edit change.Edit) bool {
	_, is := edit.(change.RemoveNode)
	return is
}

func groupsByVolume(snap *api.Snapshot) map[string]*group {
	groups := make(map[string]*group)
	for _, g := range newPlanner(snap).groups() {
		for _, m := range g.members {
			groups[m.Volume] = g
		}
	}
	return groups
}

// findLostNode finds a mirror for which new constraints or labels leave only one node. A node that is down counts.
func findLostNode(p *change.Plan, m *api.Mirror, was, is *group) {
	if was.fitNodes() < 2 || is.fitNodes() >= 2 {
		return
	}
	const cause = "fewer than two nodes satisfy the constraints and platforms of its services"
	p.Lapse(change.Lapse{
		Loss: change.LossMirror, Kind: api.KindVolume, Name: m.Volume, Stack: m.Stack, State: "without a second copy", Cause: cause,
		Why: fmt.Sprintf("volume %s loses its second copy: %s", m.Volume, cause),
		Do:  "Is a compose file missing, or a node's label? Both nodes of a mirror must satisfy the constraints of all services that mount it",
	})
}

func (g *group) fitNodes() (count int) {
	for _, n := range g.snap.Nodes {
		if g.whyUnfit(n) == "" {
			count++
		}
	}
	return count
}

// findPlainSuccessor finds a mirror whose last user goes on with an unmirrored place at the same path.
func findPlainSuccessor(p *change.Plan, m *api.Mirror, was, is *group) {
	if len(is.users[m.Volume]) > 0 {
		return
	}
	for _, old := range was.users[m.Volume] {
		next := p.After().Services[old.ID]
		if next == nil {
			continue
		}
		for _, move := range change.Moves(p.Before(), old, next) {
			isPlain := move.To.Path+move.To.Volume != "" && !move.To.Shared && is.mirrors[move.To.Volume] == nil
			if move.From.Volume != m.Volume || !isPlain {
				continue
			}
			cause := fmt.Sprintf("service %s gets %s instead, which is not mirrored", next.Spec.Name, move.To)
			p.Lapse(change.Lapse{
				Loss: change.LossMirror, Kind: api.KindVolume, Name: m.Volume, Stack: m.Stack, State: "without a second copy", Cause: cause,
				Why: fmt.Sprintf("the data of volume %s loses its second copy: %s", m.Volume, cause),
				Do:  "Is a compose file missing? Mount the mirrored volume again, or give the new one x-orch: {copies: 2}",
			})
		}
	}
}
