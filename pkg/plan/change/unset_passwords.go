package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/passwords"
)

// LossPassword is a deployed password that changes because its variable is no longer set. NAME is the variable.
// It is also a new password that a database ignores. NAME is then the service.
const LossPassword Loss = "password"

// variableCheck compares the settings that a deploy has made from variables with the deployed ones.
type variableCheck struct {
	plan    *Plan
	stack   string
	uses    map[string][]api.VariableUse // by owner
	earlier []passwords.Mark
	marks   []passwords.Mark // of this deploy
	// displaced are the marks of its lapses. They are stored behind the others, so a repeated deploy changes no order.
	displaced []passwords.Mark
}

// settingOwner is a service, a secret or a config.
type settingOwner struct {
	label string // "service shop_db"
	// service is named in the notification. For a secret or config, it is one that uses the file.
	service string
	uses    []api.VariableUse
}

// checkVariables reports the passwords that a deploy loses for lack of a variable. It also stores what later plans
// and viewers must know about the variables.
func (d Deploy) checkVariables(p *Plan) error {
	if d.RollbackTo != 0 { // a release has no variables
		return nil
	}
	before := p.in.Snapshot
	c := &variableCheck{plan: p, stack: d.Stack, uses: make(map[string][]api.VariableUse), earlier: passwords.Marks(before, d.Stack)}
	for _, use := range d.Variables {
		c.uses[use.Owner] = append(c.uses[use.Owner], use)
	}
	deployed := make(map[string]*api.Service)
	for _, svc := range before.Services {
		deployed[svc.Spec.Name] = svc
	}
	for i := range d.Services {
		c.service(deployed[d.Services[i].Name], &d.Services[i])
	}
	for _, file := range d.Files {
		c.file(file, d.Services)
	}
	for _, marks := range [][]passwords.Mark{c.displaced, c.marks} {
		changes, err := passwords.Remember(p.after, d.Stack, marks)
		if err != nil {
			return err
		}
		p.Add(changes...)
	}
	return nil
}

// service checks a service. old is nil for a new one.
func (c *variableCheck) service(old *api.Service, spec *api.ServiceSpec) {
	o := settingOwner{label: "service " + spec.Name, service: spec.Name, uses: c.uses[spec.Name]}
	next := make(map[string]passwords.Setting)
	for _, s := range passwords.Settings(spec) {
		if s.Words == nil { // `environment: [NAME]`
			o.uses = append(o.uses, api.VariableUse{Setting: s.Name, Variable: s.Key, Unset: true})
		}
		next[s.Name] = s
		c.mark(o, s)
	}
	if old == nil {
		return
	}
	isSecret := make(map[string]bool)
	for _, name := range spec.Task.SecretVariables() {
		isSecret[passwords.VariablePrefix+name] = true
	}
	for _, was := range slices.Concat(passwords.Settings(&old.Spec), secretSettings(c.plan.in.Snapshot, &old.Spec)) {
		if !isSecret[was.Name] { // a secret has its own checks
			c.compare(o, was, next[was.Name])
		}
	}
}

func (c *variableCheck) file(spec api.FileSpec, services []api.ServiceSpec) {
	label := api.FileOwner(spec.Class, spec.Name)
	o := settingOwner{label: label, uses: c.uses[label]}
	if len(o.uses) == 0 {
		return
	}
	next := passwords.FileSetting(spec.Class, spec.Data)
	c.mark(o, next)
	o.service = userOf(spec, services)
	if old := deployedFile(c.plan.in.Snapshot, c.stack, spec); old != nil {
		c.compare(o, passwords.FileSetting(old.Class, old.Data), next)
	}
}

// userOf returns the name of a service that uses a secret or config; "" if none does.
func userOf(spec api.FileSpec, services []api.ServiceSpec) string {
	isFile := func(ref api.FileRef) bool { return ref.Class == spec.Class && ref.Name == spec.Name }
	for _, svc := range slices.Backward(services) {
		if slices.ContainsFunc(svc.Task.Files, isFile) || slices.Contains(svc.RouteSecrets(), spec.Name) {
			return svc.Name
		}
	}
	return ""
}

// deployedFile returns the version of a secret or config that a stack's services use, or else the newest; nil: none.
func deployedFile(snap *api.Snapshot, stack string, spec api.FileSpec) *api.File {
	if ref, isUsed := usedInStack(snap, stack, spec.Class, spec.Name); isUsed {
		return snap.Files[ref.ID]
	}
	return snap.FileByName(spec.Class, spec.Name)
}

// mark remembers that a setting was made from a password, or without one of its variables.
func (c *variableCheck) mark(o settingOwner, s passwords.Setting) {
	if s.Text() == "" {
		return
	}
	for _, use := range o.usesIn(s) {
		isPassword := passwords.IsName(use.Variable)
		if isPassword && !s.IsAlwaysHidden() {
			c.marks = append(c.marks, passwords.MadeFromPassword(s))
		}
		if missing := missingIn(use); missing != "" && (isPassword || len(s.Passwords()) > 0) {
			c.marks = append(c.marks, passwords.MadeWithout(missing, s))
		}
	}
}

// compare reports a setting that loses a password, because something is missing that the deployed value has had.
func (c *variableCheck) compare(o settingOwner, was, next passwords.Setting) {
	if was.Text() == next.Text() {
		return
	}
	for _, use := range o.usesIn(was) {
		missing := missingIn(use)
		if missing == "" || slices.Contains(c.earlier, passwords.MadeWithout(missing, was)) {
			continue
		}
		if losesPassword(was, next, use) {
			c.plan.Lapse(c.lapse(o, was, use))
			c.displaced = append(c.displaced, passwords.Displaced(was.Text(), next.Text()))
		}
	}
}

// usesIn returns the uses that concern a setting. A missing env_file concerns all variables.
func (o settingOwner) usesIn(s passwords.Setting) (uses []api.VariableUse) {
	for _, use := range o.uses {
		if use.Setting == s.Name || (use.MissingFile != "" && strings.HasPrefix(s.Name, passwords.VariablePrefix)) {
			uses = append(uses, use)
		}
	}
	return uses
}

// missingIn returns the variable or file that a use lacks; "" if it lacks nothing.
func missingIn(use api.VariableUse) string {
	if use.Unset {
		return use.Variable
	}
	return use.MissingFile
}

// losesPassword reports whether the change of a setting is that of a password, and comes from what a use lacks.
func losesPassword(was, next passwords.Setting, use api.VariableUse) bool {
	had, has := was.Passwords(), next.Passwords()
	switch {
	case slices.Contains(had, use.Fallback): // the fallback is deployed already
		return false
	case passwords.IsName(use.Variable):
		return passwords.IsValue(was.Text()) && lacksAny(strings.Fields(was.Text()), strings.Fields(next.Text()))
	case !lacksAny(had, has):
		return false
	case passwords.IsName(was.Key), use.MissingFile != "", len(has) < len(had):
		return true
	}
	isFallback := func(password string) bool { return strings.Contains(use.Fallback, password) }
	return slices.ContainsFunc(has, isFallback)
}

// lacksAny reports whether an entry of old is not in next.
func lacksAny(old, next []string) bool {
	kept := make(map[string]bool, len(next))
	for _, entry := range next {
		kept[entry] = true
	}
	return slices.ContainsFunc(old, func(entry string) bool { return !kept[entry] })
}

func (c *variableCheck) lapse(o settingOwner, s passwords.Setting, use api.VariableUse) Lapse {
	cause := "the variable " + use.Variable + " is not set, or a $ has cut its value"
	do := "Set it, or deploy from the directory that has the .env file. Put a value with a $ in single quotes"
	if use.MissingFile != "" {
		cause = "its env_file " + use.MissingFile + " is missing"
		do = "Deploy from a directory that has this file"
	}
	return Lapse{
		Loss: LossPassword, Name: cmp.Or(use.Variable, s.Key), Stack: c.stack, Kind: api.KindService, Object: o.service,
		State: "has another password", Cause: cause,
		Why: fmt.Sprintf("%s loses the password in its %s, because %s", o.label, s.Name, cause), Do: do,
	}
}
