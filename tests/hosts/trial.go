package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// part is a story that begins on machines without a cluster.
type part struct {
	name string
	// run records its checks. It returns an error only if it cannot go on.
	run func(t *trial, ctx context.Context) error
	// bare parts need machines as they were at first. Others can use the engine of an earlier part.
	bare bool
	// memory is that of each virtual machine, in MiB; 0: usualMemory.
	memory int
}

var parts = []part{
	{name: "readme", run: (*trial).readme, bare: true},
	{name: "by-hand", run: (*trial).byHand},
	{name: "upgrade", run: (*trial).upgrade},
	{name: "failures", run: (*trial).failures, bare: true},
	{name: "mirrors", run: (*trial).mirrors, bare: true},
	{name: "patch-night", run: (*trial).patchNight, bare: true},
	{name: "small", run: (*trial).small, bare: true, memory: smallMemory},
	{name: "story", run: (*trial).story, bare: true},
	{name: "story-upgrade", run: (*trial).storyUpgrade, bare: true},
	{name: armPart, run: (*trial).arm},
}

// trial is one run of the checks.
type trial struct {
	*site
	cache    string   // directory
	chapters []string // of the story
	results  []result
	failed   error // all failed checks
}

// result is a row of the table.
type result struct {
	check  string
	failed []string // names of machines
}

// run runs the named parts, each also after the failure of another.
func (t *trial) run(ctx context.Context, names []string) error {
	used, spoiled := false, false
	for _, p := range parts {
		if !slices.Contains(names, p.name) || ctx.Err() != nil {
			continue
		}
		say("== %s", p.name)
		if resized := t.resize(p); resized || spoiled || used && p.bare {
			if err := each(t.machines, func(m *machine) error { return m.reinstall(ctx) }); err != nil {
				return errors.Join(t.failed, err)
			}
		}
		err := p.run(t, ctx)
		if err != nil {
			t.verdict("the part "+p.name+" runs to its end", err)
		}
		used, spoiled = true, err != nil
	}
	return errors.Join(t.failed, ctx.Err())
}

// resize gives the machines a part's memory from their next start on, and reports whether that is a change.
func (s *site) resize(p part) (changed bool) {
	for _, m := range s.machines {
		changed = changed || m.memory != p.memory
		m.memory = p.memory
	}
	return changed
}

// check runs f for all machines at the same time, and records the results.
func (t *trial) check(name string, f func(m *machine) error) {
	failed := make([]string, len(t.machines))
	err := each(t.machines, func(m *machine) error {
		err := f(m)
		if err != nil {
			failed[slices.Index(t.machines, m)] = m.name
		}
		return err
	})
	t.results = append(t.results, result{name, failed})
	if err == nil {
		say("pass: %s", name)
		return
	}
	say("FAIL: %s: %v", name, err)
	t.failed = errors.Join(t.failed, fmt.Errorf("failed: %s", name))
}

// verdict records the result of a check that concerns all machines.
func (t *trial) verdict(name string, err error) {
	t.check(name, func(m *machine) error {
		if err != nil && m != t.machines[0] {
			return fmt.Errorf("also for %s", m.name)
		}
		return err
	})
}

// table returns the results in Markdown.
func (t *trial) table() string {
	var b strings.Builder
	row := func(name string, cell func(m *machine) string) {
		fmt.Fprintf(&b, "| %s |", name)
		for _, m := range t.machines {
			fmt.Fprintf(&b, " %s |", cell(m))
		}
		b.WriteString("\n")
	}
	row("", func(m *machine) string { return m.suite + ", " + cmp.Or(m.firewall, m.flavour.Name) })
	row("---", func(*machine) string { return "---" })
	for _, r := range t.results {
		row(r.check, func(m *machine) string {
			if slices.Contains(r.failed, m.name) {
				return "FAIL"
			}
			return "pass"
		})
	}
	return b.String()
}
