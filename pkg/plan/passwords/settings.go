package passwords

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Setting is a part of a spec with free text. Names, paths and ports are no such settings: the reader can guess them.
type Setting struct {
	// Name is unique in the spec, and close to the key of a compose file: "command", "environment.DB_PASSWORD".
	Name string
	// Key is the name of a variable, a label or an option. A command has none.
	Key string
	// Words are those of a command, or one value. A variable without a value has none.
	Words []string

	alwaysHidden bool
}

// Text returns the setting's value.
func (s Setting) Text() string { return strings.Join(s.Words, " ") }

// Passwords returns the passwords that the setting shows by its key, or by their names or places in its text.
func (s Setting) Passwords() []string {
	text := s.Text()
	if IsName(s.Key) && IsValue(text) {
		return []string{text}
	}
	return inText(text)
}

// IsAlwaysHidden reports whether the setting is hidden whatever its value is, as a variable is.
func (s Setting) IsAlwaysHidden() bool { return s.alwaysHidden }

// IsHidden reports whether the setting has lost its value to this package.
func (s Setting) IsHidden() bool { return s.Text() == api.Hidden }

// VariablePrefix and a variable's name are the Setting.Name of a service's variable.
const VariablePrefix = "environment."

// Settings returns the settings of a spec, sorted by name.
func Settings(spec *api.ServiceSpec) (all []Setting) {
	filter(func(s Setting) bool {
		all = append(all, s)
		return false
	}).service(*spec)
	slices.SortFunc(all, func(a, b Setting) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// FileSetting returns the content of a secret or config as a setting.
func FileSetting(class api.FileClass, data []byte) Setting {
	s := Setting{Name: "content", Words: []string{strings.TrimSpace(string(data))}}
	if class == api.ClassSecret {
		s.Key, s.alwaysHidden = string(class), true
	}
	return s
}

// filter reports whether a setting is hidden. Its methods return copies, and never change their arguments.
type filter func(Setting) bool

func (hides filter) service(spec api.ServiceSpec) api.ServiceSpec {
	spec.Task = hides.task(spec.Task)
	spec.Labels = hides.labels("deploy.labels", spec.Labels)
	spec.HTTP = each(spec.HTTP, hides.route)
	spec.Backups = each(spec.Backups, hides.policy)
	return spec
}

func (hides filter) task(t api.TaskSpec) api.TaskSpec {
	t.Env = hides.variables("", t.Env)
	t.Entrypoint = hides.command("entrypoint", t.Entrypoint)
	t.Command = hides.command("command", t.Command)
	t.Labels = hides.labels("labels", t.Labels)
	t.Mounts = each(t.Mounts, func(_ int, m *api.Mount) {
		at := "volumes[" + m.Target + "]"
		m.DriverOptions = hides.options(at+".driver_opts", m.DriverOptions)
		m.Labels = hides.labels(at+".labels", m.Labels)
	})
	t.RegistryAuth = edited(t.RegistryAuth, func(auth *api.RegistryAuth) { *auth = api.RegistryAuth{Password: api.Hidden} })
	t.Health = edited(t.Health, func(h *api.Healthcheck) {
		if len(h.Test) > 1 { // the first word is CMD or CMD-SHELL
			h.Test = slices.Concat(h.Test[:1], hides.command("healthcheck.test", h.Test[1:]))
		}
	})
	t.Hooks = edited(t.Hooks, hides.hooks)
	t.Log = edited(t.Log, func(log *api.LogConfig) { log.Options = hides.options("logging.options", log.Options) })
	t.Container = edited(t.Container, func(c *api.ContainerOptions) {
		c.Annotations = hides.labels("annotations", c.Annotations)
		c.StorageOpt = hides.labels("storage_opt", c.StorageOpt)
		c.DeviceRequests = each(c.DeviceRequests, func(i int, r *api.DeviceRequest) {
			r.Options = hides.labels(fmt.Sprintf("devices[%d].options", i), r.Options)
		})
	})
	t.Attended = edited(t.Attended, func(run *api.Attended) {
		run.Entrypoint = hides.command("run.entrypoint", run.Entrypoint)
		run.Command = hides.command("run.command", run.Command)
	})
	return t
}

func (hides filter) hooks(all *api.Hooks) {
	all.PreStart = each(all.PreStart, func(i int, c *api.InitContainer) {
		at := fmt.Sprintf("pre_start[%d].", i)
		c.Env = hides.variables(at, c.Env)
		c.Entrypoint = hides.command(at+"entrypoint", c.Entrypoint)
		c.Command = hides.command(at+"command", c.Command)
	})
	hook := func(key string) func(int, *api.Hook) {
		return func(i int, h *api.Hook) {
			at := fmt.Sprintf("%s[%d].", key, i)
			h.Env = hides.variables(at, h.Env)
			h.Command = hides.command(at+"command", h.Command)
		}
	}
	all.PostStart = each(all.PostStart, hook("post_start"))
	all.PreStop = each(all.PreStop, hook("pre_stop"))
}

func (hides filter) policy(_ int, p *api.BackupPolicy) {
	at := "x-orch.backup[" + p.Volume + "].dump."
	p.Dump = edited(p.Dump, func(d *api.Dump) {
		d.Command = hides.command(at+"command", d.Command)
		d.Load = hides.command(at+"load", d.Load)
	})
}

func (hides filter) route(_ int, r *api.HTTPRoute) {
	at := "x-orch.http[" + strings.TrimSpace(r.Host+r.Path+" "+r.RuleName()) + "]."
	r.RequestHeaders = hides.options(at+"request_headers", r.RequestHeaders)
	r.ResponseHeaders = hides.options(at+"response_headers", r.ResponseHeaders)
	r.ForwardAuth = edited(r.ForwardAuth, func(auth *api.ForwardAuth) {
		auth.URL = hides.value(Setting{Name: at + "forward_auth"}, auth.URL)
	})
	r.Rule = edited(r.Rule, func(rule *api.RouteRule) {
		hides.condition(at+"rule", &rule.When)
		rule.Redirects = each(rule.Redirects, func(i int, redirect *api.URLRedirect) {
			redirect.To = hides.value(Setting{Name: fmt.Sprintf("%sredirects[%d]", at, i)}, redirect.To)
		})
	})
}

// condition hides what a rule expects in a header or in a parameter of the query.
func (hides filter) condition(at string, c *api.Condition) {
	if c.Name != "" {
		c.Value = hides.value(Setting{Name: at, Key: c.Name, alwaysHidden: true}, c.Value)
	}
	c.Of = each(c.Of, func(i int, part *api.Condition) { hides.condition(fmt.Sprintf("%s[%d]", at, i), part) })
}

func (hides filter) variables(at string, env []string) []string {
	return each(env, func(_ int, variable *string) {
		name, value, hasValue := strings.Cut(*variable, "=")
		s := Setting{Name: at + VariablePrefix + name, Key: name, alwaysHidden: true}
		if hasValue {
			s.Words = []string{value}
		}
		if hides(s) && hasValue {
			*variable = name + "=" + api.Hidden
		}
	})
}

func (hides filter) command(name string, words []string) []string {
	if len(words) > 0 && hides(Setting{Name: name, Words: words}) {
		return []string{api.Hidden}
	}
	return words
}

// options is for maps whose values are always hidden.
func (hides filter) options(at string, options map[string]string) map[string]string {
	options = maps.Clone(options)
	for key, value := range options {
		options[key] = hides.value(Setting{Name: at + "." + key, Key: key, alwaysHidden: true}, value)
	}
	return options
}

func (hides filter) labels(at string, labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	for key, value := range labels {
		labels[key] = hides.value(Setting{Name: at + "." + key, Key: key, alwaysHidden: mentionsSecret(key)}, value)
	}
	return labels
}

func (hides filter) value(s Setting, value string) string {
	s.Words = []string{value}
	if hides(s) {
		return api.Hidden
	}
	return value
}

// each returns a copy of a list, after edit has seen each entry.
func each[T any](list []T, edit func(int, *T)) []T {
	list = slices.Clone(list)
	for i := range list {
		edit(i, &list[i])
	}
	return list
}

// edited returns a copy of an optional value, after edit has seen it.
func edited[T any](value *T, edit func(*T)) *T {
	if value == nil {
		return nil
	}
	own := *value
	edit(&own)
	return &own
}
