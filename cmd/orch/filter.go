package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerview"
	"github.com/orch-dev/orch/pkg/overview"
)

// filter is a key of --filter for a list of T.
type filter[T any] struct {
	key     string
	matches func(entry *T, value string) bool
	values  []string // the allowed values; nil: any
}

// byPrefix returns a filter for names or IDs that start with a given text.
func byPrefix[T any](key string, text func(*T) string) filter[T] {
	return filter[T]{key: key, matches: func(entry *T, value string) bool { return strings.HasPrefix(text(entry), value) }}
}

// byLabel returns a filter for labels in the form KEY or KEY=VALUE.
func byLabel[T any](key string, labels func(*T) map[string]string) filter[T] {
	return filter[T]{key: key, matches: func(entry *T, value string) bool { return hasLabel(labels(entry), value) }}
}

// oneOf returns a filter for a field with few values.
func oneOf[T any](key string, text func(*T) string, values ...string) filter[T] {
	return filter[T]{key: key, matches: func(entry *T, value string) bool { return text(entry) == value }, values: values}
}

var nodeFilters = []filter[api.NodeEntry]{
	byPrefix("name", func(n *api.NodeEntry) string { return n.Hostname }),
	byPrefix("id", func(n *api.NodeEntry) string { return string(n.ID) }),
	{key: "label", matches: func(n *api.NodeEntry, v string) bool {
		return hasLabel(n.Labels, v) || hasLabel(n.Info.EngineLabels, v)
	}},
	byLabel("node.label", func(n *api.NodeEntry) map[string]string { return n.Labels }),
	oneOf("role", func(n *api.NodeEntry) string { return string(n.Role) }, words(api.RoleWorker, api.RoleManager)...),
	oneOf("state", func(n *api.NodeEntry) string { return string(n.State) }, words(api.NodeReady, api.NodeDown)...),
	// A node is listed once it is accepted.
	oneOf("membership", func(*api.NodeEntry) string { return "accepted" }, "accepted", "pending"),
}

var serviceFilters = []filter[api.ServiceEntry]{
	byPrefix("name", func(s *api.ServiceEntry) string { return s.Spec.Name }),
	byPrefix("id", func(s *api.ServiceEntry) string { return string(s.ID) }),
	byLabel("label", func(s *api.ServiceEntry) map[string]string { return dockerview.Labels(s.Stack, s.Spec.Labels) }),
	oneOf("mode", func(s *api.ServiceEntry) string { return string(s.Spec.Mode) },
		words(api.ModeReplicated, api.ModeGlobal, api.ModeReplicatedJob, api.ModeGlobalJob)...),
	{key: "stack", matches: func(s *api.ServiceEntry, v string) bool { return s.Stack == v }},
}

var taskFilters = []filter[api.TaskEntry]{
	byPrefix("name", overview.TaskName),
	byPrefix("id", func(t *api.TaskEntry) string { return string(t.ID) }),
	{key: "node", matches: func(t *api.TaskEntry, v string) bool {
		return t.NodeName == v || strings.HasPrefix(string(t.NodeID), v)
	}},
	{key: "service", matches: func(t *api.TaskEntry, v string) bool {
		return t.ServiceName == v || strings.HasPrefix(string(t.ServiceID), v)
	}},
	byLabel("label", func(t *api.TaskEntry) map[string]string { return dockerview.Labels(t.Stack, t.Spec.Labels) }),
	{"desired-state", isDesired, slices.Concat(words(api.DesiredRun, api.DesiredDrain, api.DesiredStop, api.DesiredRemove),
		[]string{swarmRunning, swarmShutdown, "ready", "accepted"})},
	oneOf("state", func(t *api.TaskEntry) string { return string(t.Status.State) },
		words(api.TaskPending, api.TaskAssigned, api.TaskPreparing, api.TaskStarting, api.TaskRunning,
			api.TaskComplete, api.TaskFailed, api.TaskRejected, api.TaskShutdown, api.TaskOrphaned)...),
	oneOf("is-task", func(*api.TaskEntry) string { return "true" }, "true", "false"),
}

var fileFilters = []filter[api.FileEntry]{
	byPrefix("name", func(f *api.FileEntry) string { return f.Name }),
	byPrefix("id", func(f *api.FileEntry) string { return string(f.ID) }),
	byLabel("label", func(f *api.FileEntry) map[string]string { return dockerview.Labels(f.Stack, f.Labels) }),
	{key: "stack", matches: func(f *api.FileEntry, v string) bool { return f.Stack == v }},
}

// Docker finds networks by any part of a name or an ID.
var networkFilters = []filter[api.NetworkEntry]{
	{key: "name", matches: func(n *api.NetworkEntry, v string) bool { return strings.Contains(n.Name, v) }},
	{key: "id", matches: func(n *api.NetworkEntry, v string) bool { return strings.Contains(string(n.ID), v) }},
	byLabel("label", func(n *api.NetworkEntry) map[string]string { return dockerview.Labels(n.Stack, nil) }),
	oneOf("driver", func(*api.NetworkEntry) string { return dockerview.NetworkDriver }),
	oneOf("scope", func(*api.NetworkEntry) string { return dockerview.NetworkScope }, "swarm", "global", "local"),
	oneOf("type", func(*api.NetworkEntry) string { return "custom" }, "custom", "builtin"),
	{key: "dangling", matches: func(n *api.NetworkEntry, v string) bool { return strconv.FormatBool(len(n.UsedBy) == 0) == v }, values: []string{"true", "false"}},
	{key: "stack", matches: func(n *api.NetworkEntry, v string) bool { return n.Stack == v }},
}

// Docker Swarm's names of desired states: running, and shutdown for all others.
const swarmRunning, swarmShutdown = "running", "shutdown"

func isDesired(t *api.TaskEntry, state string) bool {
	switch state {
	case swarmRunning:
		return t.Desired == api.DesiredRun
	case swarmShutdown:
		return t.Desired != api.DesiredRun
	}
	return string(t.Desired) == state
}

func words[T ~string](list ...T) (out []string) {
	for _, w := range list {
		out = append(out, string(w))
	}
	return out
}

// hasLabel reports whether labels match KEY or KEY=VALUE.
func hasLabel(labels map[string]string, want string) bool {
	key, value, exactly := strings.Cut(want, "=")
	got, ok := labels[key]
	return ok && (!exactly || got == value)
}

// filterFlag adds --filter with these keys.
func filterFlag[T any](cmd *cobra.Command, filters *[]string, known []filter[T], note string) {
	cmd.Flags().StringArrayVarP(filters, "filter", "f", nil, "only entries that match `KEY=VALUE`; keys: "+keysOf(known)+note)
	var choices []string
	for _, f := range known {
		if f.values == nil {
			choices = append(choices, f.key+"=")
		}
		for _, value := range f.values {
			choices = append(choices, f.key+"="+value)
		}
	}
	if err := cmd.Flags().SetAnnotation("filter", filterChoices, choices); err != nil {
		panic(err) // there is no such flag
	}
}

func keysOf[T any](known []filter[T]) string {
	var keys []string
	for _, f := range known {
		keys = append(keys, f.key)
	}
	return strings.Join(keys, ", ")
}

// filtered returns the entries that match all keys in filters. Several values for one key are
// alternatives. Each label name counts as a key of its own.
func filtered[T any](filters []string, known []filter[T], entries []T) ([]T, error) {
	matches, err := matcher(filters, known)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(entries, func(entry T) bool { return !matches(&entry) }), nil
}

// matcher returns a function that reports whether an entry matches filters.
func matcher[T any](filters []string, known []filter[T]) (func(*T) bool, error) {
	wanted := make(map[string][]func(*T) bool)
	for _, text := range filters {
		key, value, ok := strings.Cut(text, "=")
		i := slices.IndexFunc(known, func(f filter[T]) bool { return f.key == key })
		switch {
		case !ok || i < 0:
			return nil, fmt.Errorf("--filter %q: give KEY=VALUE; keys: %s", text, keysOf(known))
		case known[i].values != nil && !slices.Contains(known[i].values, value):
			return nil, fmt.Errorf("--filter %q: values of %s: %s", text, key, strings.Join(known[i].values, ", "))
		case strings.HasSuffix(key, "label"):
			label, _, _ := strings.Cut(value, "=")
			key += "=" + label
		}
		wanted[key] = append(wanted[key], func(entry *T) bool { return known[i].matches(entry, value) })
	}
	return func(entry *T) bool {
		for _, values := range wanted {
			if !slices.ContainsFunc(values, func(matches func(*T) bool) bool { return matches(entry) }) {
				return false
			}
		}
		return true
	}, nil
}
