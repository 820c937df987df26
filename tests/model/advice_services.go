package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

// This file is the user's own part of the advice for a service: "A task does not run" in docs/on-call.md.

// fixTime is how long the operator watches a service after one fix.
const fixTime = 30 * time.Second

// mendService removes the causes of a service's problem. Each cause may hide the next one, and the cause may be in
// another service: a dependency, a sidecar, or one that has the memory or a port.
func (s *step) mendService(p overview.Problem) {
	fixes := []func(){
		s.addCapacity,
		func() { s.fixService(p.Name) },
		func() { s.fixVolumes(p.Name) },
		func() { s.fixStack(p.Name) },
		s.fixAll,
		func() { s.fixVolumes(p.Name) },
		s.fixAll,
	}
	for _, fix := range fixes {
		typed := s.typed
		fix()
		if s.typed > typed && s.staysAway(p) {
			return
		}
	}
	s.outwaitCrashLoop(p)
}

// staysAway looks twice, because an update hides a problem until its new tasks fail or wait too.
func (s *step) staysAway(p overview.Problem) bool {
	return s.goes(p, fixTime) && s.sleep(s.ctx, lookEvery) && s.goes(p, 0)
}

var crashLoopLingers = limit("crash-loop-lingers", adviceMends, "on-call.md",
	"If the cause has ended by itself, the problem stays for up to 15 minutes after the last failure")

// outwaitCrashLoop waits for the end of a crash loop that faults have caused.
func (s *step) outwaitCrashLoop(p overview.Problem) {
	isLoop := p.Code == api.ProblemTasksFailing && strings.Contains(p.Why, "again and again")
	if isLoop && !s.goes(p, mendTime) && s.excuse(crashLoopLingers, p.Name) {
		s.goes(p, 15*time.Minute)
	}
}

// fixStack fixes a service, and the others of its stack.
func (s *step) fixStack(name string) {
	if broken := s.state.ServiceByName(name); broken != nil {
		s.fixWhere(func(svc *api.Service) bool { return svc.Stack == broken.Stack })
	}
}

func (s *step) fixAll() { s.fixWhere(func(*api.Service) bool { return true }) }

func (s *step) fixWhere(match func(*api.Service) bool) {
	for _, svc := range api.Sorted(s.state.Services) {
		if match(svc) {
			s.fixService(svc.Spec.Name)
		}
	}
	s.sleep(s.ctx, lookEvery)
	for _, svc := range api.Sorted(s.state.Services) {
		if match(svc) {
			s.fixVolumes(svc.Spec.Name)
		}
	}
}

// fixService corrects what is wrong in one service, and lets its update go on.
func (s *step) fixService(name string) {
	svc := s.state.ServiceByName(name)
	if svc == nil || svc.IsDoor() || svc.Spec.Task.Attended != nil || strings.HasPrefix(name, api.ScratchPrefix) {
		return
	}
	if s.needsFile(svc) {
		s.deployAgain(svc)
	} else if flags := s.fixingFlags(svc); len(flags) > 0 {
		s.execute(&command{door: s.anyDoor(), args: slices.Concat([]string{"service", "update", "--detach"}, flags, []string{name})})
	} else if svc.Update.Paused() {
		s.orch("service resume --detach %s", name)
	} else if s.hasGivenUp(svc) || s.awaitsUndone(svc) {
		s.orch("restart --detach %s", name)
	}
	if svc = s.state.ServiceByName(name); svc != nil && svc.InCanary() {
		s.orch("service promote --detach %s", name)
	}
}

// needsFile reports whether a service has a flaw that no flag of `orch service update` corrects.
func (w *world) needsFile(svc *api.Service) bool {
	withGoodImage := svc.Spec.Task
	withGoodImage.Image = goodImage(withGoodImage.Image)
	lacks := func(name string) bool { return name != "" && w.state.ServiceByName(name) == nil }
	lacksDependency := slices.ContainsFunc(svc.Spec.DependsOn, func(d api.Dependency) bool { return lacks(d.Service) })
	stepIsWrong := svc.Spec.PreStartStep != nil && len(w.fixingFlags(svc)) > 0
	hasImage := func(m *machine) bool { return m.engine.images.of(&svc.Spec.Task) != nil }
	lacksImage := strings.HasPrefix(svc.Spec.Task.Image, builtRepository+":") && !slices.ContainsFunc(w.machines, hasImage)
	job := svc.Spec.Job
	timesOut := job != nil && job.Timeout > 0 && programIn(&svc.Spec.Task).lasts >= job.Timeout
	lacksService := lacksDependency || lacks(svc.Spec.Task.NetworkMode.Owner())
	programFails := isFlawed(&withGoodImage) || stepIsWrong || timesOut
	return programFails || lacksService || lacksImage
}

// goodImage replaces a tag whose program misbehaves.
func goodImage(image string) string {
	repository, tag, _ := strings.Cut(image, ":")
	if slices.Contains([]string{tagCrash, tagSick, tagStubborn, tagMissing}, tag) {
		return repository + ":1"
	}
	return image
}

// fixingFlags returns the flags that give a service a good image, and drop the demands that may keep it from a node.
func (w *world) fixingFlags(svc *api.Service) (flags []string) {
	spec := &svc.Spec
	if image := goodImage(spec.Task.Image); image != spec.Task.Image {
		flags = append(flags, "--image", image)
	}
	for _, constraint := range spec.Placement.Constraints {
		flags = append(flags, "--constraint-rm", constraint.String())
	}
	if spec.Placement.MaxReplicasPerNode > 0 {
		flags = append(flags, "--replicas-max-per-node", "0")
	}
	if spec.Task.Reservations.MemoryBytes > 0 {
		flags = append(flags, "--reserve-memory", "0")
	}
	lacksPort := slices.ContainsFunc(find.Tasks(w.state, svc.ID), func(t *api.Task) bool {
		return !t.Status.State.Terminal() && strings.Contains(t.Reason, "port")
	})
	for _, p := range spec.Ports {
		if p.Host && lacksPort {
			flags = append(flags, "--publish-rm", fmt.Sprintf("%d/%s", p.Target, p.Protocol))
		}
	}
	return flags
}

// awaitsUndone reports whether a task of a service waits for a dependency that was rolled back.
func (w *world) awaitsUndone(svc *api.Service) bool {
	return slices.ContainsFunc(find.Tasks(w.state, svc.ID), func(t *api.Task) bool {
		return t.Status.State == api.TaskPending && strings.Contains(t.Reason, "which was rolled back")
	})
}

// hasGivenUp reports whether the last task of a slot has failed, and has no successor.
func (w *world) hasGivenUp(svc *api.Service) bool {
	last := map[api.SlotKey]*api.Task{}
	for _, t := range slices.SortedFunc(slices.Values(find.Tasks(w.state, svc.ID)), (*api.Task).CompareAge) {
		last[t.SlotKey()] = t
	}
	hasFailed := func(slot api.SlotKey) bool {
		t := last[slot]
		return t != nil && t.Status.State.Terminal() && t.Status.State != api.TaskComplete
	}
	hasTriggers := svc.Spec.Job != nil || svc.Spec.OnAddressChange != nil
	return !hasTriggers && slices.ContainsFunc(slotsOf(w.state, svc), hasFailed)
}

// fixVolumes helps the tasks of a service that wait for a volume, as `orch why` advises. It gives up a volume whose node
// has left the cluster, moves volumes together, or restarts the owner of a sidecar.
func (s *step) fixVolumes(name string) {
	svc := s.state.ServiceByName(name)
	if svc == nil {
		return
	}
	for _, t := range find.Tasks(s.state, svc.ID) {
		if now := s.state.Tasks[t.ID]; now == nil || !scheduler.Unplaceable(now) || !strings.Contains(now.Reason, "volume") {
			continue
		}
		for _, line := range slices.Concat(commandsIn(s.orch("why %s", t.ID).stdout)...) {
			if strings.HasPrefix(line, "volume forget ") || strings.HasPrefix(line, "volume move ") || strings.HasPrefix(line, "restart ") {
				s.orch("%s", line)
				break
			}
		}
	}
}

// noteFile keeps each file that may have been deployed.
func (w *world) noteFile(c *command) {
	if c.file != nil && !c.refused() && c.before != w.state {
		w.stacks.deployed = append(w.stacks.deployed, c.file)
	}
}

// deployAgain deploys the newest file that has a service, without its mistakes, and without --prune. An older file may
// ask for a port or a host name that another service has by now. The operator then leaves these out.
func (s *step) deployAgain(svc *api.Service) {
	if svc.Stack == toolsStack {
		s.buildTools(s.anyManager(), fmt.Sprintf(toolsFile, 1)+when(s.state.ServiceByName(toolsStack+"_hook") != nil, hookService))
		return
	}
	for _, old := range slices.Backward(slices.Clone(s.stacks.deployed)) {
		if !old.defines(svc.Spec.Name) {
			continue
		}
		f := s.corrected(old)
		if s.deploy(s.anyDoor(), f, "--detach").succeeded() {
			return
		}
		for i := range f.services {
			f.services[i].port, f.services[i].route, f.services[i].canary = "", "", ""
		}
		if s.deploy(s.anyDoor(), f, "--detach").succeeded() {
			return
		}
	}
}

// defines reports whether a file has a service, a job or a step with a full name.
func (f *composeFile) defines(name string) bool {
	isService := func(svc composeService) bool {
		full := f.stack + "_" + svc.name()
		return name == full || svc.preStart != "" && api.IsStepName(name, full)
	}
	isJob := func(job composeJob) bool { return name == f.stack+"_"+job.name }
	return slices.ContainsFunc(f.services, isService) || slices.ContainsFunc(f.jobs, isJob)
}

// corrected returns a file whose images and commands work, and whose services suit every node.
func (s *step) corrected(old *composeFile) *composeFile {
	f := old.clone()
	for i := range f.services {
		svc := &f.services[i]
		svc.flaw, svc.placement, svc.memory = "", "", ""
		for _, command := range []*string{&svc.preStart, &svc.perReplica, &svc.postStart} {
			*command = strings.Replace(*command, failing, "true", 1)
		}
	}
	for i := range f.jobs {
		f.jobs[i].command = "true"
	}
	s.repair(f)
	return f
}
