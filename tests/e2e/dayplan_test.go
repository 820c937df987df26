package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
)

// forecast is the plan of a command, with a record of what the engines do from then on.
type forecast struct {
	*dayWatch
	day      *day
	plan     api.Plan
	warnings []string
	before   map[string]place
}

// foretell asks a manager for the plan of a command.
func (d *day) foretell(asked string, args []string) *forecast {
	d.t.Helper()
	var text, notes strings.Builder
	cmd := exec.CommandContext(d.t.Context(), d.orch, append(slices.Clone(args), "--plan", "--format", "json")...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = d.dir, d.env, &text, &notes
	d.must(d.Spawn(asked, cmd))
	f := &forecast{day: d, before: d.running()}
	if err := errors.Join(cmd.Wait(), json.Unmarshal([]byte(text.String()), &f.plan)); err != nil {
		d.t.Fatalf("orch %v --plan: %v\n%s%s", args, err, &text, &notes)
	}
	f.warnings = slices.Compact(sorted(append(warningsIn(notes.String()), f.plan.Warnings...)))
	f.dayWatch = d.watch(asked)
	return f
}

// compare checks that the command has done what its plan said. No plan foresees a fault that ends tasks.
func (f *forecast) compare(r result, victim string) {
	d, t := f.day, f.day.t
	t.Helper()
	d.counts["plans compared"]++
	aboutTheFault := func(warning string) bool { // which began after the plan
		isBadPath := strings.Contains(warning, "has a problem (has a bad path)") && strings.Contains(warning, " "+victim+" ")
		return isBadPath || strings.Contains(warning, "does not confirm changes")
	}
	if got := slices.DeleteFunc(sorted(warningsIn(r.output)), aboutTheFault); !slices.Equal(f.warnings, got) {
		t.Errorf("the command warns %q, and its plan %q", got, f.warnings)
	}
	if r.err == nil { // a plan assumes that new tasks work
		await(t, patience, "the command does what its plan says", func() error { return sameSteps(&f.plan, f.steps()) })
	}
	if err := errors.Join(f.end(), oneWriter(f.before, f.steps())); err != nil {
		t.Error(err)
	}
	for _, service := range append(f.unserved, emptied(f.before, f.steps())...) {
		listed := slices.ContainsFunc(f.plan.Outages, func(o api.Outage) bool { return o.Service == service })
		removed := slices.ContainsFunc(f.plan.Services, func(s api.PlannedService) bool { return s.Name == service && s.Action == api.ActionRemoved })
		if !listed && !removed {
			t.Errorf("%s lost its last serving task, and the plan lists no outage: %+v", service, f.plan)
		}
	}
}

func sorted(list []string) []string { return slices.Sorted(slices.Values(list)) }

func warningsIn(text string) (warnings []string) {
	for line := range strings.Lines(text) {
		if w, ok := strings.CutPrefix(line, "warning: "); ok {
			warnings = append(warnings, strings.TrimSpace(w))
		}
	}
	return warnings
}

// sameSteps compares the steps of each task name, in their order. A new task without data may get
// another node than planned.
func sameSteps(plan *api.Plan, happened []api.Step) error {
	describe := func(steps []api.Step) []string {
		steps = slices.Clone(steps)
		for i, s := range steps {
			if s.Service == api.DoorServiceName { // a global service has no slots
				steps[i].Task = s.Service + "." + s.Node
			}
		}
		slices.SortStableFunc(steps, func(a, b api.Step) int { return cmp.Compare(a.Task, b.Task) })
		var lines []string
		for _, s := range steps {
			reuses := func(use api.VolumeUse) bool { return use.Service == s.Service && use.Fate == api.VolumeReused }
			if s.Verb == api.StepStart && !slices.ContainsFunc(plan.Volumes, reuses) {
				s.Node = "a node"
			}
			lines = append(lines, fmt.Sprintf("%s %s on %s", s.Verb, s.Task, s.Node))
		}
		return lines
	}
	if want, got := describe(plan.Steps), describe(happened); !slices.Equal(want, got) {
		return fmt.Errorf("the plan has %q, and the engines did %q", want, got)
	}
	return nil
}

// stepEffect is what a step adds to the number of running containers.
var stepEffect = map[api.StepVerb]int{api.StepStart: 1, api.StepStop: -1}

// oneWriter checks that no two containers of a database, under whatever name, ran at once.
func oneWriter(before map[string]place, steps []api.Step) error {
	volumeOf := func(service string) string { return strings.TrimRight(service, "0123456789") } // see renameDatabase
	writers := map[string]int{}
	for _, p := range before {
		if isDatabase(p.service) {
			writers[volumeOf(p.service)]++
		}
	}
	for _, s := range steps {
		if !isDatabase(s.Service) {
			continue
		}
		volume := volumeOf(s.Service)
		if writers[volume] += stepEffect[s.Verb]; writers[volume] > 1 {
			return fmt.Errorf("%s started on %s while another container wrote to the volume: %v", s.Task, s.Node, steps)
		}
	}
	return nil
}

// emptied returns the services whose last container stopped.
func emptied(before map[string]place, steps []api.Step) (services []string) {
	running := map[string]int{}
	for _, p := range before {
		running[p.service]++
	}
	for _, s := range steps {
		if running[s.Service] += stepEffect[s.Verb]; running[s.Service] == 0 {
			services = append(services, s.Service)
		}
	}
	return services
}

// dayWatch records what the engines do to tasks, and which services are seen without a serving task.
type dayWatch struct {
	cancel   context.CancelFunc
	running  sync.WaitGroup
	unserved []string // complete after end

	mu     sync.Mutex
	events []events.Message
	err    error
}

func (d *day) watch(asked string) *dayWatch {
	ctx, cancel := context.WithCancel(d.t.Context())
	w := &dayWatch{cancel: cancel}
	options := client.EventsListOptions{
		Filters: make(client.Filters).Add("type", "container").Add("event", "start", "die").Add("label", labelLab+"="+d.Options().Name, labelRole+"="+roleTask),
	}
	for _, e := range append([]*engine{d.engine}, d.others...) {
		stream := e.Events(ctx, options)
		w.running.Go(func() { w.record(ctx, stream) })
	}
	services := map[string]bool{}
	for _, p := range d.running() {
		services[p.service] = true
	}
	w.running.Go(func() {
		for ; ctx.Err() == nil; pause(ctx, 50*pollEach) {
			for service := range services {
				if tasks, err := d.serving(ctx, asked, service); err == nil && len(tasks) == 0 {
					w.unserved = append(w.unserved, service)
					delete(services, service)
				}
			}
		}
	})
	return w
}

func (w *dayWatch) record(ctx context.Context, stream client.EventsResult) {
	for {
		select {
		case event := <-stream.Messages:
			w.mu.Lock()
			w.events = append(w.events, event)
			w.mu.Unlock()
		case err := <-stream.Err:
			if ctx.Err() == nil {
				w.mu.Lock()
				w.err = fmt.Errorf("follow an engine's events: %w", err)
				w.mu.Unlock()
			}
			return
		}
	}
}

// steps returns the starts and stops so far, by time. All engines have the machine's clock.
func (w *dayWatch) steps() (steps []api.Step) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortStableFunc(w.events, func(a, b events.Message) int { return cmp.Compare(a.TimeNano, b.TimeNano) })
	for _, e := range w.events {
		labels, verb := e.Actor.Attributes, api.StepStop
		if e.Action == events.ActionStart {
			verb = api.StepStart
		}
		service := labels[labelService]
		steps = append(steps, api.Step{Verb: verb, Service: service, Task: service + "." + labels[labelSlot], Node: labels[labelNode]})
	}
	return steps
}

func (w *dayWatch) end() error {
	w.cancel()
	w.running.Wait()
	return w.err
}
