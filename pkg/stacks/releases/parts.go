package releases

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// partsWithin is the longest pause between two parts of one release.
const partsWithin = 30 * time.Second

// partOf returns the plan's change.Part, if it has one.
func partOf(p *change.Plan) (part change.Part, ok bool) {
	for _, edit := range p.Edits() {
		if part, ok = edit.(change.Part); ok {
			break
		}
	}
	return part, ok
}

// join reports whether r is the next part of the last release. It then gives r that release's number and time, and adds
// the services of the earlier parts to changed. `docker stack deploy` changes each service once, and without a pause.
func (s stored) join(r *api.Release, changed map[string]bool) bool {
	last, err := s.read(nil)
	if err != nil || last.Message != r.Message || last.By != r.By || last.RollbackTo+r.RollbackTo != 0 || r.At.Sub(s.UpdatedAt) > partsWithin {
		return false // an unreadable release must not prevent the next one
	}
	earlier := slices.DeleteFunc(last.Images, func(image api.ReleaseImage) bool { return !image.Changed })
	if slices.ContainsFunc(earlier, func(image api.ReleaseImage) bool { return changed[image.Service] }) {
		return false
	}
	for _, image := range earlier {
		changed[image.Service] = true
	}
	r.Number, r.At = last.Number, last.At
	return true
}
