package releases

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/progress"
)

// maxText limits a message and the reason of an outcome, in bytes.
const maxText = 1000

func shortened(text string) string {
	return api.Shortened(strings.ToValidUTF8(strings.TrimSpace(text), ""), maxText)
}

// recorder adds releases to plans.
type recorder struct {
	mu       sync.Mutex
	encoders map[string]*encoder // of recently changed stacks
}

// maxEncoders limits the recorder's memory.
const maxEncoders = 16

// record adds a release to the plan for each stack that it changes, so that both are one Raft entry.
func (rec *recorder) record(p *change.Plan) error {
	checkSecrets(p)
	rec.mu.Lock()
	defer rec.mu.Unlock()
	releases := released(p)
	for _, edit := range p.Edits() {
		switch d, isDeploy := edit.(change.Deploy); {
		case !isDeploy:
		case d.ReturnsFrom != 0:
			skipSteps(p, d.Stack)
			describeReturn(p, d, releases[d.Stack])
		case d.Atomic && releases[d.Stack] == nil:
			adoptUnfinished(p, d)
		}
	}
	for _, r := range api.Sorted(releases) {
		changes, err := extend(p, rec.encoderOf(r.Stack), r)
		if err != nil {
			return err
		}
		p.Add(changes...)
	}
	return nil
}

func (rec *recorder) encoderOf(stack string) *encoder {
	if rec.encoders[stack] == nil {
		if rec.encoders == nil || len(rec.encoders) == maxEncoders {
			rec.encoders = make(map[string]*encoder)
		}
		rec.encoders[stack] = &encoder{stack: stack}
	}
	return rec.encoders[stack]
}

// released returns a release for each changed stack, without number and images. Scaling and restarts are no releases.
func released(p *change.Plan) map[string]*api.Release {
	releases := make(map[string]*api.Release)
	part, _ := partOf(p)
	add := func(stack string) *api.Release {
		releases[stack] = &api.Release{Stack: stack, At: p.Now(), By: p.By(), Message: part.Message}
		return releases[stack]
	}
	for _, c := range p.Changes {
		if svc := c.Service; svc != nil && svc.Stack != "" && (c.Delete || differs(p.Before().Services[svc.ID], svc)) {
			add(svc.Stack)
		}
	}
	for _, edit := range p.Edits() {
		if deploy, ok := edit.(change.Deploy); ok && (deploys(p) || goesBack(p, deploy)) {
			r := add(deploy.Stack)
			r.Message, r.RollbackTo = shortened(deploy.Message), deploy.RollbackTo
			r.Atomic = deploy.Atomic
		}
		if removal, ok := edit.(change.RemoveStacks); ok { // the last service may have left the stack before
			for _, stack := range removal.Stacks {
				add(stack)
			}
		}
	}
	return releases
}

// deploys reports whether a deploy changes anything that users see.
func deploys(p *change.Plan) bool {
	return slices.ContainsFunc(p.Outcomes, func(o change.Outcome) bool { return isSeen(p, o) }) ||
		slices.ContainsFunc(p.Changes, func(c api.Change) bool { return c.File != nil || c.Network != nil })
}

// isSeen reports whether users see a change of a service. A new login for a registry is not such a change.
func isSeen(p *change.Plan, o change.Outcome) bool {
	if old := p.Before().Services[o.Service.ID]; old != nil && o.Action == api.ActionUpdated {
		next := o.Service.Spec
		next.Task.RegistryAuth = old.Spec.Task.RegistryAuth
		return !reflect.DeepEqual(old.Spec, next)
	}
	return o.Action != api.ActionUnchanged
}

// goesBack reports whether a deploy is a rollback to another release than the present one. It is a release even if it
// changes nothing, so that the next rollback goes further back.
func goesBack(p *change.Plan, d change.Deploy) bool {
	h := historyIn(p.Before(), d.Stack)
	if d.RollbackTo == 0 || len(h) == 0 {
		return false
	}
	last, _ := h.last().read(nil)
	return d.RollbackTo != last.Number && d.RollbackTo != last.RollbackTo
}

// differs reports whether a service is new in its stack, or has changed in more than its scale.
func differs(old, next *api.Service) bool {
	if old == nil || old.Stack != next.Stack {
		return true
	}
	was, is := kept(old.Spec), kept(next.Spec)
	was.Replicas = is.Replicas
	return !reflect.DeepEqual(was, is)
}

// kept returns the part of a spec that a release keeps.
func kept(spec api.ServiceSpec) api.ServiceSpec {
	spec.Task.Forced, spec.Task.RegistryAuth = 0, nil
	return spec
}

// extend returns the changes that add a release to a history. The history ends with the stack's last service.
func extend(p *change.Plan, e *encoder, r *api.Release) ([]api.Change, error) {
	h := historyIn(p.Before(), r.Stack)
	if e.load(p.After()); len(e.services) == 0 {
		return h.removal(), nil
	}
	if rollsBackService(p) {
		r.RollbackTo, _ = h.newest(func(specs []api.ServiceSpec) bool { return slices.EqualFunc(specs, e.services, sameVersion) })
		noteRejected(p, h, r)
	}
	if len(h) == 0 {
		var err error
		if h, err = inherited(p, r.Stack); err != nil {
			return nil, err
		}
	}
	changed, undone := changedServices(p, r.Stack), h.undoneBy(p, r)
	if _, isPart := partOf(p); isPart && len(h) > 0 && h.last().join(r, changed) {
		next, err := e.store(p.After(), r, changed)
		if err != nil {
			return nil, err
		}
		next = next.answering(p, changed, h.last().unproven())
		next = next.undoing(slices.Concat(slices.Sorted(maps.Keys(h[len(h)-1:].undone())), undone))
		next.Meta, next.UpdatedAt = h.last().Meta, p.Now()
		return []api.Change{{File: next.File}}, nil
	}
	var changes []api.Change
	var unproven []string
	expired := h[:max(0, len(h)+1-api.MaxReleases)]
	if r.Number = 1; len(h) > 0 {
		r.Number = h.last().number() + 1
		before := viewOf(p.Before(), p.Now())
		changes = h[len(expired):].overtake(before, p, r)
		unproven = h.last().stillUnproven(before)
	}
	next, err := e.store(p.After(), r, changed)
	if err != nil {
		return nil, err
	}
	next = next.answering(p, changed, unproven)
	return slices.Concat(changes, []api.Change{{File: next.undoing(undone).File}}, expired.removal()), nil
}

func rollsBackService(p *change.Plan) bool {
	return slices.ContainsFunc(p.Outcomes, func(o change.Outcome) bool { return o.Action == api.ActionRollingBack })
}

// changedServices returns the names of the stack's services that the plan creates, or gives another spec.
func changedServices(p *change.Plan, stack string) map[string]bool {
	changed := make(map[string]bool)
	for _, c := range p.Changes {
		if svc := c.Service; svc != nil && !c.Delete && svc.Stack == stack {
			if old := p.Before().Services[svc.ID]; old == nil || old.Stack != stack || !reflect.DeepEqual(kept(old.Spec), kept(svc.Spec)) {
				changed[svc.Spec.Name] = true
			}
		}
	}
	return changed
}

// inherited returns the history of a stack that has no release: its present state, if it exists. So the first
// deploy after an upgrade of orch can be rolled back.
func inherited(p *change.Plan, stack string) (history, error) {
	e := &encoder{stack: stack}
	if e.load(p.Before()); len(e.services) == 0 {
		return nil, nil
	}
	r, all := &api.Release{Stack: stack, Number: 1, Message: "the stack before its history began"}, make(map[string]bool)
	for _, svc := range e.services {
		all[svc.Spec.Name] = true
		if svc.UpdatedAt.After(r.At) {
			r.At = svc.UpdatedAt
		}
	}
	if r.At.IsZero() { // version 0.1 has stored no times
		r.At = p.Now()
	}
	first, err := e.store(p.Before(), r, all)
	return history{first}, err
}

// overtake gives the open releases their outcomes when the next one comes, and returns the changes that store these.
func (h history) overtake(before *progress.View, p *change.Plan, next *api.Release) (changes []api.Change) {
	for i, s := range h {
		if h.isOpen(s) {
			h[i] = s.closed(before, p, next)
		}
		if i == len(h)-1 {
			h[i] = h[i].doubted(before)
		}
		if isInherited := s.Meta.Created == 0; isInherited || h[i] != s {
			changes = append(changes, api.Change{File: h[i].File})
		}
	}
	return changes
}

// closed returns the release with the outcome that it has when the next one comes. It stays in progress if the next
// one replaces none of its tasks.
func (s stored) closed(before *progress.View, p *change.Plan, next *api.Release) stored {
	if next.ReturnsFrom == s.number() {
		return s.with(verdict{outcome: api.ReleaseRolledBack, why: s.Labels[labelWhy], output: s.Labels[labelOutput]})
	}
	if find.HasServices(before.Snap, s.stack()) { // see mayReturn
		report := progress.Of(before, s.change(before))
		s = s.recording(before, &report)
	}
	isReplaced := func(name string) bool {
		old := before.Service(name)
		if old == nil {
			return false
		}
		svc := p.After().Services[old.ID]
		return svc == nil || !old.Spec.SameTasks(&svc.Spec)
	}
	switch {
	case s.outcome() != api.ReleaseRunning, !slices.ContainsFunc(s.answersFor(before), isReplaced):
		return s
	case next.RollbackTo != 0, rollsBackService(p):
		return s.with(verdict{outcome: api.ReleaseRolledBack, why: api.ReasonRequested.Text()})
	}
	return s.with(verdict{outcome: api.ReleaseSuperseded})
}

// newest returns the number and the services of the newest release whose services match; 0 if there is none.
func (h history) newest(match func([]api.ServiceSpec) bool) (int, []api.ServiceSpec) {
	for _, s := range slices.Backward(h) {
		var old content
		if _, err := s.read(&old); err == nil && match(old.Services) {
			return s.number(), old.Services
		}
	}
	return 0, nil
}

// sameTasks reports whether a service has the tasks of a release's spec.
func sameTasks(old api.ServiceSpec, svc *api.Service) bool {
	return old.Name == svc.Spec.Name && old.SameTasks(new(kept(svc.Spec)))
}

// noteRejected warns if a plan rolls back a canary while other services keep the version that came with it. The
// release r gets that as its message.
func noteRejected(p *change.Plan, h history, r *api.Release) {
	o := p.Outcomes[0]
	if o.Action != api.ActionRollingBack || !p.Before().Services[o.Service.ID].InCanary() {
		return
	}
	runsIn := func(specs []api.ServiceSpec, svc *api.Service) bool {
		return slices.ContainsFunc(specs, func(old api.ServiceSpec) bool { return sameTasks(old, svc) })
	}
	number, specs := h.newest(func(specs []api.ServiceSpec) bool { return runsIn(specs, o.Service) })
	var others []string
	for _, svc := range find.Services(p.After(), r.Stack) {
		if ends := svc.Spec.Mode.Job() && svc.Spec.Job == nil; !ends && !runsIn(specs, svc) {
			others = append(others, svc.Spec.Name)
		}
	}
	if number == 0 || len(others) == 0 {
		return
	}
	still := "the rejected version still runs in " + strings.Join(others, ", ")
	r.Message = cmp.Or(r.Message, shortened(still))
	p.Warn("%s: `orch stack rollback --to %d %s` returns the whole stack", still, number, shell.Word(r.Stack))
}

// usedBy returns the networks and files of a stack's services. It leaves content.Services empty.
func usedBy(snap *api.Snapshot, stack string, services []*api.Service) *content {
	c, networks, files := new(content), make(map[string]bool), make(map[api.FileID]version)
	for _, svc := range services {
		for _, name := range svc.Spec.Networks {
			networks[name] = true
		}
		for _, ref := range svc.Spec.Task.Files {
			v := version{api.FileSpec{Class: ref.Class, Name: ref.Name, External: true}, ref.ID}
			if f := snap.Files[ref.ID]; f != nil && change.OwnerOfFile(f) == stack {
				v.External, v.Labels = false, f.Labels
			}
			files[ref.ID] = v
		}
	}
	for _, n := range api.Sorted(snap.Networks) {
		if networks[n.Name] {
			c.Networks = append(c.Networks, api.NetworkSpec{Name: n.Name, Internal: n.Internal, Encrypted: n.Encrypted, External: n.Stack != stack})
		}
	}
	c.Files = api.Sorted(files)
	return c
}

// imagesOf returns the image of a service, followed by the images of its init containers.
func imagesOf(spec *api.ServiceSpec, changed bool) []api.ReleaseImage {
	list := []api.ReleaseImage{{Service: spec.Name, Image: spec.Task.Image, Pin: spec.Task.Pin, Changed: changed}}
	for _, step := range spec.Task.Lifecycle().PreStart {
		if step.Image != "" {
			list = append(list, api.ReleaseImage{Service: spec.Name, Image: step.Image, Pin: step.Pin, Changed: changed})
		}
	}
	return list
}
