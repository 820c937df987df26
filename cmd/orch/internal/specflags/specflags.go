// Package specflags edits a service's spec with the flags of `docker service create` and `docker service
// update`. It also expresses the difference between two specs as such flags.
package specflags

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/orch-dev/orch/cmd/orch/internal/cliflag"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Flags set the parts of a service's spec, with the names and values of Docker's flags. Most flags write to
// the spec while they are parsed. Flags for lists (lists.go) take effect in Apply.
type Flags struct {
	*pflag.FlagSet
	Spec     *api.ServiceSpec
	updating bool

	health, log bool // the spec had no such section; tidy removes it again if no flag has set anything in it
}

// New returns flags that write to spec: those of `orch service update` if updating is set, else those of `orch
// service create`.
func New(spec *api.ServiceSpec, updating bool) *Flags {
	f := &Flags{FlagSet: pflag.NewFlagSet("", pflag.ContinueOnError), Spec: spec, updating: updating}
	f.SortFlags = false
	if spec.Task.Container == nil {
		spec.Task.Container = &api.ContainerOptions{}
	}
	f.health, f.log = spec.Task.Health == nil, spec.Task.Log == nil
	if f.health {
		spec.Task.Health = &api.Healthcheck{}
	}
	if f.log {
		spec.Task.Log = &api.LogConfig{}
	}
	f.defineTask()
	f.defineResources()
	f.defineHealth()
	f.defineService()
	f.defineRules("update", "updates", &spec.Update)
	f.defineRules("rollback", "rollbacks", &spec.Rollback)
	f.defineRefused()
	for _, l := range listSettings {
		if updating {
			f.StringArray(l.name+"-add", nil, l.adds)
			f.StringArray(l.name+"-rm", nil, l.removes)
		} else {
			f.StringArrayP(l.name, l.short, nil, l.adds)
		}
	}
	for _, l := range sameListSettings {
		f.StringArray(l.name, nil, l.adds)
	}
	return f
}

// Apply adds and removes the entries of lists, and checks the whole.
func (f *Flags) Apply() error {
	for _, l := range listSettings {
		add := l.name
		if f.updating {
			add += "-add"
			if err := f.each(l.name+"-rm", l.remove); err != nil {
				return err
			}
		}
		if err := f.each(add, l.add); err != nil {
			return err
		}
	}
	for _, l := range sameListSettings {
		if err := f.each(l.name, l.add); err != nil {
			return err
		}
	}
	if checks := f.Spec.Task.Health; slices.ContainsFunc(healthFlags, f.Changed) {
		if f.Changed("no-healthcheck") {
			return errors.New("--no-healthcheck contradicts the other flags of the health check: leave one out")
		}
		if checks.Disabled() {
			checks.Test = nil // the image's
		}
	}
	if f.Changed("restart-delay") {
		f.Spec.Restart.SetDelay(f.Spec.Restart.Delay)
	}
	publishInHostNetwork(f.Spec)
	f.Spec.Backups = f.Spec.MountedBackups() // last: a volume may be removed, and added at another path
	f.tidy()
	return nil
}

// tidy removes empty sections and default values, so that the spec equals that of a compose file with the same
// settings.
func (f *Flags) tidy() {
	if f.Spec.EndpointMode == api.EndpointVIP {
		f.Spec.EndpointMode = ""
	}
	t := &f.Spec.Task
	if reflect.ValueOf(*t.Container).IsZero() {
		t.Container = nil
	}
	if f.health && reflect.ValueOf(*t.Health).IsZero() {
		t.Health = nil
	}
	if f.log && reflect.ValueOf(*t.Log).IsZero() {
		t.Log = nil
	}
}

// each calls do for each text of a list's flag.
func (f *Flags) each(flag string, do func(*api.ServiceSpec, string) error) error {
	list, err := f.GetStringArray(flag)
	if err != nil {
		return err
	}
	for _, text := range list {
		if err := do(f.Spec, text); err != nil {
			return fmt.Errorf("--%s %q: %w", flag, text, err)
		}
	}
	return nil
}

// ApplyTo makes the changes of the given flags to another spec.
func (f *Flags) ApplyTo(spec *api.ServiceSpec) error {
	to := New(spec, f.updating)
	var err error
	f.VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed || err != nil {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			err = errors.Join(err, to.Set(flag.Name, value))
		}
	})
	if err != nil {
		return err
	}
	return to.Apply()
}

// choice defines a flag that accepts some words.
func choice[T ~string](f *Flags, field *T, name, usage string, words ...T) {
	either := overview.Enumerate(lists.Texts(words...), "or")
	f.Var(cliflag.Text("string", string(*field), func(value string) error {
		if !slices.Contains(words, T(value)) {
			return fmt.Errorf("give %s", either)
		}
		*field = T(value)
		return nil
	}), name, usage+": "+either)
}

// SetVariable sets an environment variable, given as KEY=VALUE or KEY, as --env does.
func (f *Flags) SetVariable(variable string) error { return environmentList.add(f.Spec, variable) }

// Given reports whether a flag is given whose name begins with prefix.
func (f *Flags) Given(prefix string) (given bool) {
	f.VisitAll(func(flag *pflag.Flag) { given = given || flag.Changed && strings.HasPrefix(flag.Name, prefix) })
	return given
}
