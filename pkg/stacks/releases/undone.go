package releases

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// undone returns the numbers of the releases with a version that a rollback has left. They may have succeeded, but
// only a user's --to returns to them.
func (h history) undone() map[int]bool {
	numbers := map[int]bool{}
	for _, s := range h {
		for word := range strings.FieldsSeq(s.Labels[labelUndone]) {
			if n, err := strconv.Atoi(word); err == nil {
				numbers[n] = true
			}
		}
	}
	return numbers
}

// undoneBy returns the numbers of the releases that a plan undoes, if it is a rollback. A return to a release that was
// undone goes forward, and undoes nothing.
func (h history) undoneBy(p *change.Plan, r *api.Release) (numbers []int) {
	left := leftVersions(p, r.RollbackTo != 0)
	if len(left) == 0 || h.undone()[r.RollbackTo] {
		return nil
	}
	judged := make(map[string]bool) // most specs are the same in all releases, and are decoded once
	isLeft := func(text json.RawMessage) bool {
		is, isJudged := judged[string(text)]
		if !isJudged {
			var spec api.ServiceSpec
			is = json.Unmarshal(text, &spec) == nil && left.has(spec)
			judged[string(text)] = is
		}
		return is
	}
	for _, s := range h {
		var c encodedServices
		if _, err := readAs(s, &c); err == nil && s.number() != r.RollbackTo && slices.ContainsFunc(c.Services, isLeft) {
			numbers = append(numbers, s.number())
		}
	}
	return numbers
}

// encodedServices is the content with only the JSON of its services.
type encodedServices struct {
	Services []json.RawMessage `json:"services"`
}

// versions has what a rollback has left of services, by their names.
type versions map[string]leftVersion

type leftVersion struct {
	spec      api.ServiceSpec
	sameTasks bool // the rollback has changed only ports or constraints
}

// leftVersions returns the versions that a plan rolls back. wholeStack: each change of the plan is a rollback.
func leftVersions(p *change.Plan, wholeStack bool) versions {
	left := versions{}
	for _, o := range p.Outcomes {
		old := p.Before().Services[o.Service.ID]
		if old == nil || old.Spec.Mode.Job() || (o.Action != api.ActionRollingBack && !wholeStack) {
			continue
		}
		was := kept(old.Spec)
		switch {
		case o.Action == api.ActionRemoved:
			left[was.Name] = leftVersion{spec: was}
		case !sameVersion(was, o.Service):
			left[was.Name] = leftVersion{was, sameTasks(was, o.Service)}
		}
	}
	return left
}

// has reports whether a release's spec is among the versions.
func (v versions) has(spec api.ServiceSpec) bool {
	left, isLeft := v[spec.Name]
	if !isLeft {
		return false
	}
	if left.sameTasks {
		return sameVersion(spec, &api.Service{Spec: left.spec})
	}
	return spec.SameTasks(&left.spec)
}

// sameVersion reports whether a service has all of a release's spec that the rollback of a service can change by itself.
func sameVersion(old api.ServiceSpec, svc *api.Service) bool {
	return sameTasks(old, svc) && old.SamePorts(&svc.Spec) && old.SameConstraints(&svc.Spec)
}

// undoing returns the release with further numbers of releases that it has undone.
func (s stored) undoing(numbers []int) stored {
	if len(numbers) == 0 {
		return s
	}
	words := strings.Fields(s.Labels[labelUndone])
	for _, n := range numbers {
		words = append(words, strconv.Itoa(n))
	}
	return s.labelled(labelUndone, strings.Join(words, " "))
}
