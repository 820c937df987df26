package change

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// Plans end up in the logs of CI jobs. So they say only that a setting with a password changes.

// knownPasswords returns a function for the passwords that a stack has before and after the plan. Those of other
// stacks do not count: a deployer could test guesses by what its plan hides.
func (p *Plan) knownPasswords() func(stack string) *passwords.Known {
	stacks := make(map[string]*passwords.Known)
	return func(stack string) *passwords.Known {
		if stacks[stack] == nil {
			stacks[stack] = passwords.Of(p.in.Snapshot, stack)
			stacks[stack].AddStack(p.after, stack)
		}
		return stacks[stack]
	}
}

// specDifference lists the settings that differ between two specs.
func specDifference(old, next *api.ServiceSpec, known *passwords.Known) []api.FieldChange {
	changes := difference(specFields(old), specFields(next))
	if len(changes) == 0 {
		return nil
	}
	return hideValues(changes, specFields(known.Spec(old)), specFields(known.Spec(next)))
}

// labelDifference lists the labels that differ between two versions of a node, a secret or a config.
func labelDifference(old, next map[string]string) []api.FieldChange {
	known := passwords.New()
	changes := difference(fieldsOf("labels", old), fieldsOf("labels", next))
	return hideValues(changes, fieldsOf("labels", known.Labels(old)), fieldsOf("labels", known.Labels(next)))
}

// hideValues hides both values of a change if one of them is hidden in the fields without passwords. The other value
// is likely to have an earlier password in the same place.
func hideValues(changes []api.FieldChange, shownOld, shownNext fields) []api.FieldChange {
	hide := func(value string) string {
		if value == "" || value == noValue {
			return value
		}
		return api.Hidden
	}
	for i, c := range changes {
		if isContent(c.Field) || strings.Contains(shownOld[c.Field]+shownNext[c.Field], api.Hidden) {
			changes[i].From, changes[i].To = hide(c.From), hide(c.To)
		}
	}
	return changes
}

// checkHiddenValues refuses a spec that a client has read without its passwords, and would store that way.
func (p *Plan) checkHiddenValues() error {
	for _, svc := range p.services() {
		old := cmp.Or(p.in.Snapshot.Services[svc.ID], &api.Service{})
		if old == svc {
			continue
		}
		for _, s := range passwords.Settings(&svc.Spec) {
			wasHidden := func(was passwords.Setting) bool { return was.Name == s.Name && was.IsHidden() }
			if s.IsHidden() && !slices.ContainsFunc(passwords.Settings(&old.Spec), wasHidden) {
				return api.Errorf(api.CodeInvalid, "service %s: %s has the value %s, which viewers get in place of a password: give the real value, or read the service as an admin",
					svc.Spec.Name, s.Name, api.Hidden)
			}
		}
	}
	return nil
}
