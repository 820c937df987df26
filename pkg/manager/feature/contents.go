package feature

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// CallPlaceFiles looks into a directory of the node. It fails if the node cannot tell, as for a volume with a driver.
// Package volumes answers it. It has no row in pkg/api, so only managers may call it.
var CallPlaceFiles = api.UnaryCall[database.Place, PlaceFiles]{Path: "/orch.agent/PlaceFiles"}

// PlaceFiles says whether a directory has files. A missing directory has none.
type PlaceFiles struct {
	HasFiles bool `json:"hasFiles"`
}

// askContents asks the nodes whether the places that deployed services leave have files, and those that they get.
// It makes no call if all services keep their places.
func askContents(ctx context.Context, m *Manager, specs ...api.ServiceSpec) (left, gotten database.Contents) {
	snap := m.Replica.Snapshot()
	left, gotten = database.Contents{}, database.Contents{}
	ask := func(found database.Contents, place database.Place, spec *api.ServiceSpec, used []*api.Node) {
		if _, isKnown := found[place]; isKnown || place == (database.Place{}) || !place.CanBeSeen() {
			return
		}
		mayHave := func(n *api.Node) bool { return find.Suits(&spec.Placement, n) && place.MayBeOn(n) }
		answers := AskNodes(ctx, m, CallPlaceFiles, find.ReadyNodes(snap, mayHave), &place, CheckTimeout)
		if place.Volume != "" { // a task goes to the node that has its volume
			used = find.Nodes(snap)
		}
		needed := slices.DeleteFunc(slices.Clone(used), func(n *api.Node) bool { return !mayHave(n) })
		if has, known := judgeContent(answers.Nodes, needed); known {
			found[place] = has
		}
	}
	for _, move := range change.MovesToAsk(snap, specs) {
		used := change.LastNodes(snap, move.Old)
		ask(left, move.From, &move.Old.Spec, used)
		ask(gotten, move.To, move.Next, used)
	}
	for _, v := range change.Imports(snap, specs) { // it fills only a volume without any files
		ask(gotten, database.Place{Volume: v.Volume}, &api.ServiceSpec{}, nil)
	}
	return left, gotten
}

// judgeContent sums up the answers about a place. One node with files is enough. Otherwise the place is empty, if a node
// says so, and none of the needed nodes is silent. These are the nodes on which the user would have put the files.
func judgeContent(answers []api.Answer[PlaceFiles], needed []*api.Node) (has, known bool) {
	var empty []api.NodeID
	for _, a := range answers {
		switch {
		case a.Answer == nil:
		case a.Answer.HasFiles:
			return true, true
		default:
			empty = append(empty, a.Node)
		}
	}
	isSilent := func(n *api.Node) bool { return !slices.Contains(empty, n.ID) }
	return false, len(empty) > 0 && !slices.ContainsFunc(needed, isSilent)
}
