package passwords

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// minLength is the length from which a password is looked for in other settings. A shorter one would be found by chance.
const minLength = 4

// Known has the passwords of a stack, and hides the settings that have one. It is not safe for concurrent use.
type Known struct {
	marks  map[Mark]bool
	values map[string]bool
	// names are public, although a password may be a part of them.
	names map[string]bool
	// verdicts has the results of isIn, because the tasks of a service repeat its texts.
	verdicts map[string]bool
}

// New returns a Known without passwords, which hides by the names and places in a setting alone.
func New() *Known {
	return &Known{marks: map[Mark]bool{}, values: map[string]bool{}, names: map[string]bool{}, verdicts: map[string]bool{}}
}

// Of returns the passwords of a stack. "" stands for the services outside of all stacks.
func Of(snap *api.Snapshot, stack string) *Known {
	k := New()
	k.AddStack(snap, stack)
	return k
}

// AddStack adds the passwords that a stack has in a state.
func (k *Known) AddStack(snap *api.Snapshot, stack string) {
	k.addMarks(snap, stack)
	for _, svc := range snap.Services {
		if svc.Stack == stack {
			k.addService(snap, svc)
		}
	}
}

func (k *Known) addMarks(snap *api.Snapshot, stack string) {
	k.names[stack], k.names[stack+"_"] = true, true
	for _, mark := range Marks(snap, stack) {
		k.marks[mark] = true
	}
}

func (k *Known) addService(snap *api.Snapshot, svc *api.Service) {
	for _, spec := range []*api.ServiceSpec{&svc.Spec, svc.Previous, svc.Deployed} {
		if spec != nil {
			k.Add(spec, snap.Files)
		}
	}
}

// Add adds the passwords in the variables and options of a spec, and its secrets. A compose file may have put them
// into a command or a label too.
func (k *Known) Add(spec *api.ServiceSpec, files map[api.FileID]*api.File) {
	for _, s := range Settings(spec) {
		if s.alwaysHidden {
			k.addValues(s.Passwords()...)
		}
	}
	for _, ref := range spec.Task.Files {
		if file := files[ref.ID]; file != nil && ref.Class == api.ClassSecret {
			k.addValues(FileSetting(ref.Class, file.Data).Text())
		}
	}
	for _, name := range slices.Concat(spec.Networks, spec.Hosts(), []string{spec.Name, spec.Alias, spec.Task.Image}) {
		k.names[name] = true
	}
}

func (k *Known) addValues(values ...string) {
	for _, value := range values {
		if len(value) >= minLength && !k.values[value] {
			k.values[value] = true
			clear(k.verdicts)
		}
	}
}

// Spec returns a copy of a spec in which api.Hidden replaces each setting that may have a password.
func (k *Known) Spec(spec *api.ServiceSpec) *api.ServiceSpec {
	return new(filter(k.Hides).service(*spec))
}

// Labels is Spec for the labels of a node, a secret or a config.
func (k *Known) Labels(labels map[string]string) map[string]string {
	return filter(k.Hides).labels("labels", labels)
}

// Hides reports whether a setting may have a password.
func (k *Known) Hides(s Setting) bool {
	if s.alwaysHidden {
		return true
	}
	text := s.Text()
	verdict, isJudged := k.verdicts[text]
	if !isJudged {
		verdict = k.marks[MadeFromPassword(s)] || len(inText(text)) > 0 || k.isIn(text)
		k.verdicts[text] = verdict
	}
	return verdict
}

// isIn reports whether a text has one of the passwords, other than as a part of a name.
func (k *Known) isIn(text string) bool {
	if k.names[text] {
		return false
	}
	for value := range k.values {
		if strings.Contains(text, value) && strings.Contains(k.withoutNames(text, value), value) {
			return true
		}
	}
	return false
}

// withoutNames removes the names that are longer than a password, and contain it.
func (k *Known) withoutNames(text, password string) string {
	for _, name := range slices.Backward(api.SortedKeys(k.names)) { // a name before its prefixes
		if name != password && strings.Contains(name, password) {
			text = strings.ReplaceAll(text, name, " ")
		}
	}
	return text
}
