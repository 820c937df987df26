package overview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Section is a part of a plan's text.
type Section struct {
	Title string
	Lines []string
}

// Consequences describes what follows from a change. Empty sections are left out.
func Consequences(c *api.Consequences) []Section {
	var outages, volumes, waiting []string
	for _, o := range c.Outages {
		if o.Lasting {
			outages = append(outages, o.Service+": stays down")
		} else {
			outages = append(outages, o.Service+": until its new task is ready")
		}
	}
	for _, use := range c.Volumes {
		volumes = append(volumes, volumeLine(use))
	}
	for _, w := range c.Waiting {
		waiting = append(waiting, w.Task+": "+w.Reason)
	}
	return slices.DeleteFunc([]Section{
		{"Tasks, in this order", stepLines(c)}, {"Without a serving task", outages}, {"Volumes", volumes}, {"Cannot start", waiting},
	}, func(s Section) bool { return len(s.Lines) == 0 })
}

// FieldChange describes the change of a setting, without the setting's name.
func FieldChange(f api.FieldChange) string {
	switch {
	case f.From == f.To:
		return "changed"
	case f.From == "" && f.To == api.Hidden:
		return "added"
	case f.From == api.Hidden && f.To == "":
		return "removed"
	}
	return cmp.Or(f.From, "(none)") + " -> " + cmp.Or(f.To, "(none)")
}

// stepLines has a line for each group of steps that happen side by side.
func stepLines(c *api.Consequences) (lines []string) {
	for i, s := range c.Steps {
		step := fmt.Sprintf("%s %s on %s", s.Verb, s.Task, s.Node)
		if i > 0 && c.Steps[i-1].Order == s.Order {
			lines[len(lines)-1] += ", " + step
		} else {
			lines = append(lines, fmt.Sprintf("%d. %s", s.Order, step))
		}
	}
	if c.Partial {
		lines = append(lines, "and more steps, which are too many to foresee")
	}
	return lines
}

func volumeLine(use api.VolumeUse) string {
	name, note := use.Volume, ""
	if use.Anonymous {
		name = "anonymous (" + name + ")"
		if use.Fate == api.VolumeReused {
			note = ", unless its image has no volume there any more"
		}
	}
	what := map[api.VolumeTurn]string{
		api.VolumeReused: "%s opens it with its data", api.VolumeEmpty: "%s starts with an empty one", api.VolumeLeft: "%s stops using it; its data stays there",
	}
	return fmt.Sprintf("%s on %s: "+cmp.Or(what[use.Fate], "%s uses it"), name, use.Node, use.Service) + note
}
