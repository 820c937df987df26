package compose

import (
	"fmt"
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"go.yaml.in/yaml/v4"
)

// identity says what a list item sets: a variable, a label, a target. The short form of an
// item is a string, the long form a mapping.
type identity struct {
	short func(item string) string
	// long lists the keys of the long form; the first key that is present is used. It is nil if there is no
	// long form.
	long []string
}

// identities has the lists in which a later item replaces an earlier one with the same
// identity. compose-go does that silently.
var identities = map[string]identity{
	"services.*.annotations":   {short: beforeEquals},
	"services.*.build.args":    {short: beforeEquals},
	"services.*.build.labels":  {short: beforeEquals},
	"services.*.configs":       {short: fileTarget, long: []string{"target", "source"}},
	"services.*.deploy.labels": {short: beforeEquals},
	"services.*.devices":       {short: deviceTarget, long: []string{"target"}},
	"services.*.environment":   {short: beforeEquals},
	"services.*.labels":        {short: beforeEquals},
	"services.*.secrets":       {short: fileTarget, long: []string{"target", "source"}},
	"services.*.sysctls":       {short: beforeEquals},
	"services.*.tmpfs":         {short: beforeColon},
	"services.*.volumes":       {short: mountTarget, long: []string{"target"}},
}

func beforeEquals(item string) string {
	key, _, _ := strings.Cut(item, "=")
	return key
}

func beforeColon(item string) string {
	target, _, _ := strings.Cut(item, ":")
	return path.Clean(target)
}

func deviceTarget(item string) string {
	source, target, _ := strings.Cut(item, ":")
	if target == "" {
		return source
	}
	return beforeColon(target)
}

func fileTarget(name string) string { return name }

func mountTarget(item string) string {
	volume, err := format.ParseVolume(item)
	if err != nil {
		return ""
	}
	return path.Clean(volume.Target)
}

// of returns what a list item sets, "" if that is unknown.
func (id identity) of(s *scan, item *yaml.Node) string {
	if item = anchored(item); item.Kind == yaml.ScalarNode {
		return id.short(s.interpolated(item))
	}
	if name := variableOfItem(item); name != nil {
		return "$" + s.interpolated(name)
	}
	for _, key := range id.long {
		if value := field(item, key); value != nil {
			return strings.TrimSuffix(s.interpolated(value), "/")
		}
	}
	return ""
}

// twice warns about items of the list n that a later item replaces. Between files that is
// what overriding means, and equal items mean the same. Files often set a variable again on purpose, and the last
// value counts as with docker compose.
func (s *scan) twice(n *yaml.Node, at, pattern string) {
	id, ok := identities[pattern]
	if !ok || pattern == "services.*.environment" {
		return
	}
	last := map[string]*yaml.Node{}
	for i, item := range n.Content {
		name := id.of(s, item)
		if name == "" {
			continue
		}
		if strings.HasSuffix(pattern, "labels") {
			s.place(below1(at, name), item) // as in a mapping
		}
		switch before := last[name]; {
		case before == nil:
		case variableOfItem(item) != nil:
			s.fail(item, fmt.Sprintf("%s[%d]", at, i), fmt.Sprintf("the secret on line %d has the same variable", before.Line), "remove one of them")
		case item.Kind != yaml.ScalarNode || item.Value != before.Value:
			s.warn(item, fmt.Sprintf("%s[%d]", at, i), fmt.Sprintf("%s is given twice, first on line %d", name, before.Line), "this one counts")
		}
		last[name] = item
	}
}
