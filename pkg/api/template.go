package api

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A task's host name, environment and mount sources may contain placeholders such as
// {{.Node.Hostname}}, as in Docker Swarm. The task's node fills them in.
var placeholders = map[string]func(t *Task, on *Node) string{
	"Service.ID":                 func(t *Task, _ *Node) string { return string(t.ServiceID) },
	"Service.Name":               func(t *Task, _ *Node) string { return t.ServiceName },
	"Task.ID":                    func(t *Task, _ *Node) string { return string(t.ID) },
	"Task.Name":                  func(t *Task, _ *Node) string { return t.Name() },
	"Task.Slot":                  slotOf,
	"Node.ID":                    func(_ *Task, on *Node) string { return string(on.ID) },
	"Node.Hostname":              func(_ *Task, on *Node) string { return on.Hostname },
	"Node.Platform.OS":           func(_ *Task, on *Node) string { return on.Info.OS },
	"Node.Platform.Architecture": func(_ *Task, on *Node) string { return on.Info.Arch },
}

// slotOf is the slot's number, or the node's ID for a task of a global service.
func slotOf(t *Task, _ *Node) string {
	if t.Slot == 0 {
		return string(t.NodeID)
	}
	return strconv.Itoa(t.Slot)
}

// Placeholders lists the supported names, without {{. and }}.
func Placeholders() []string { return SortedKeys(placeholders) }

var placeholder = regexp.MustCompile(`\{\{[^{}]*\}\}`)

// UnknownPlaceholders returns the unsupported placeholders in text.
func UnknownPlaceholders(text string) []string {
	return slices.DeleteFunc(placeholder.FindAllString(text, -1), func(p string) bool {
		return placeholders[placeholderName(p)] != nil
	})
}

func placeholderName(p string) string {
	name, _ := strings.CutPrefix(strings.TrimSpace(strings.Trim(p, "{}")), ".")
	return name
}

// Fill replaces the placeholders in text by t's values. Unknown placeholders stay. If on is
// nil, the node's placeholders stay too.
func (t *Task) Fill(text string, on *Node) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	return placeholder.ReplaceAllStringFunc(text, func(p string) string {
		name := placeholderName(p)
		fill := placeholders[name]
		if fill == nil || on == nil && strings.HasPrefix(name, "Node.") {
			return p
		}
		return fill(t, on)
	})
}

// Filled returns the task with all placeholders replaced, or t itself if there are none.
func (t *Task) Filled(on *Node) *Task {
	s := &t.Spec
	has := len(s.Lifecycle().PreStart) > 0 || strings.Contains(s.Hostname, "{{") ||
		slices.ContainsFunc(s.Env, func(e string) bool { return strings.Contains(e, "{{") }) ||
		slices.ContainsFunc(s.Mounts, func(m Mount) bool { return strings.Contains(m.Source, "{{") })
	if !has {
		return t
	}
	c := *t
	c.Spec.Hostname = t.Fill(s.Hostname, on)
	c.Spec.Env, c.Spec.Mounts = slices.Clone(s.Env), slices.Clone(s.Mounts)
	for i, e := range c.Spec.Env {
		c.Spec.Env[i] = t.Fill(e, on)
	}
	for i, m := range c.Spec.Mounts {
		c.Spec.Mounts[i].Source = t.Fill(m.Source, on)
	}
	if s.Hooks != nil {
		hooks := *s.Hooks
		c.Spec.Hooks, hooks.PreStart = &hooks, nil
		for _, step := range s.Hooks.PreStart {
			step.Env = slices.Clone(step.Env)
			for i, e := range step.Env {
				step.Env[i] = t.Fill(e, on)
			}
			hooks.PreStart = append(hooks.PreStart, step)
		}
	}
	return &c
}
