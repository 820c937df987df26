package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/docker/images"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// moveBack is `orch migrate --back`. r is nil if the directory has no record of the stacks.
func (m *migration) moveBack(r *record, stacks []string) error {
	if r == nil {
		return fmt.Errorf("the directory %s has no saved specs of %s: name the directory of the move with --dir", m.dir, strings.Join(stacks, ", "))
	}
	if err := m.together(stacks, r.Names()); err != nil {
		return err
	}
	if r.Phase == returned {
		m.say("%s: returned to Swarm already", names(r))
		return nil
	}
	if err := m.checkReturn(r); err != nil {
		return fmt.Errorf("nothing was moved: %w", err)
	}
	list, err := cli.Call(m.cmd, m.daemon, api.CallServices, &api.ServicesRequest{})
	if err != nil {
		return fmt.Errorf("nothing was moved: %w", err)
	}
	refusal := change.RefuseLeaving(r.Leaving(list.Services), api.ConsentIn(m.ctx()))
	if err := cli.AskToAccept(m.cmd, refusal); err != nil {
		return err
	}
	return m.giveBack(r)
}

// checkReturn returns an error if Swarm could not run the stacks with their current data.
func (m *migration) checkReturn(r *record) error {
	if err := m.reachesData(r); err != nil {
		return err
	}
	for _, s := range r.Services() {
		if err := m.checkReferences(s); err != nil {
			return fmt.Errorf("%s cannot run in Swarm any more: %w", s.Spec.Name, err)
		}
	}
	deployed, err := m.deployed(r)
	if err != nil || r.Phase != moved && len(deployed) == 0 {
		return err
	}
	volumes, err := cli.Call(m.cmd, m.daemon, api.CallVolumes, &api.VolumesRequest{})
	return cmp.Or(err, r.CheckReturn(volumes.Volumes))
}

// checkReferences returns an error if the Swarm has lost a network, a secret, a config or a data node of a service.
func (m *migration) checkReferences(s *planner.Service) error {
	var errs []error
	for _, n := range s.Spec.TaskTemplate.Networks {
		_, err := m.manager.NetworkInspect(m.ctx(), n.Target, client.NetworkInspectOptions{})
		errs = append(errs, err)
	}
	for _, secret := range s.Spec.TaskTemplate.ContainerSpec.Secrets {
		_, err := m.manager.SecretInspect(m.ctx(), secret.SecretID, client.SecretInspectOptions{})
		errs = append(errs, err)
	}
	for _, config := range s.Spec.TaskTemplate.ContainerSpec.Configs {
		_, err := m.manager.ConfigInspect(m.ctx(), config.ConfigID, client.ConfigInspectOptions{})
		errs = append(errs, err)
	}
	for _, at := range s.Slots() {
		res, err := m.manager.NodeInspect(m.ctx(), at.SwarmNode, client.NodeInspectOptions{})
		if n := res.Node; err == nil && (n.Spec.Availability != swarm.NodeAvailabilityActive || n.Status.State != swarm.NodeStateReady) {
			err = fmt.Errorf("its data is on %s, which gets no tasks there: run `docker node update --availability active %s`", at.Hostname, shell.Word(n.ID))
		}
		if s.HasData {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// deployed returns the names of the record's stacks that orch has.
func (m *migration) deployed(r *record) (stacks []string, _ error) {
	list, err := cli.Call(m.cmd, m.daemon, api.CallStacks, &api.Empty{})
	for _, entry := range list.Stacks {
		if r.has(entry.Name) {
			stacks = append(stacks, entry.Name)
		}
	}
	return stacks, err
}

// has reports whether the record has a stack with this name in orch.
func (r *record) has(stack string) bool {
	return slices.ContainsFunc(r.Stacks, func(s *planner.Stack) bool { return s.Name == stack })
}

// giveBack removes the stacks from orch, and creates their services in Swarm again.
func (m *migration) giveBack(r *record) error {
	m.say("returning %s to Swarm", names(r))
	err := r.save(returning)
	if err == nil {
		err = m.removeFromOrch(r)
	}
	if err == nil {
		err = m.restore(r)
	}
	if err != nil {
		err = fmt.Errorf("the return to Swarm is not complete: %w. To continue: orch migrate --back --dir %s %s", err, shell.Word(m.dir), shell.Words(r.Names()))
		return errors.Join(err, m.checkPlaces())
	}
	m.say("%s: back in Swarm", names(r))
	m.removeCopies(r)
	err = r.save(returned)
	return errors.Join(err, m.checkPlaces())
}

// checkPlaces returns an error if a replica has returned without its data. The other services return all the same.
func (m *migration) checkPlaces() error {
	if len(m.misplaced) == 0 {
		return nil
	}
	return fmt.Errorf("replicas have returned to Swarm on the nodes of other replicas: %s. See `docker service ps`, and stop them before they write",
		strings.Join(m.misplaced, "; "))
}

// removeFromOrch removes the stacks, and waits until their containers have stopped on all nodes.
func (m *migration) removeFromOrch(r *record) error {
	limit := patience
	for _, s := range r.Services() {
		limit = max(limit, patience+2*stopGrace(s)) // for connections, and for the program
	}
	return m.await(limit, func() error {
		stacks, err := m.deployed(r)
		if len(stacks) > 0 {
			_, err = cli.Call(m.cmd, m.daemon, api.CallRemoveStacks, &api.RemoveStacksRequest{Stacks: stacks})
		}
		if err != nil {
			return err
		}
		list, err := cli.Call(m.cmd, m.daemon, api.CallTasks, &api.TasksRequest{})
		for _, t := range list.Tasks {
			if r.has(t.Stack) && t.IsLive() {
				return fmt.Errorf("task %s is still %s", t.Name(), t.Status.State)
			}
		}
		for _, stack := range r.Stacks {
			err = cmp.Or(err, m.noneRuns(m.ctx(), "orch.stack="+stack.Name))
		}
		return err
	})
}

// restore creates the services in Swarm, on the nodes that have their data. When they run, they get their own
// constraints again, which restarts no task.
func (m *migration) restore(r *record) error {
	list, err := m.manager.NodeList(m.ctx(), client.NodeListOptions{})
	if err != nil {
		return err
	}
	nodes := lists.Map(list.Items, func(n *swarm.Node) string { return n.ID })
	var errs []error // a failure must not keep the other services from running
	for _, s := range r.Services() {
		if err := m.create(s, s.ReturnSteps(nodes)); err != nil {
			errs = append(errs, fmt.Errorf("service %s: %w", s.Spec.Name, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	for _, s := range r.Services() {
		if err := m.await(patience, func() error { return m.runsAsBefore(s) }); err != nil {
			return err
		}
		if err := m.advance(&s.Spec); err != nil {
			return fmt.Errorf("service %s: %w", s.Spec.Name, err)
		}
	}
	return nil
}

// create creates a service unless it exists, and takes it through the steps.
func (m *migration) create(s *planner.Service, steps []swarm.ServiceSpec) error {
	res, err := m.manager.ServiceInspect(m.ctx(), s.Spec.Name, client.ServiceInspectOptions{})
	if cerrdefs.IsNotFound(err) {
		err = m.createAnew(s, append(slices.Clone(steps), s.Spec)[0])
	} else if !planner.Precedes(&res.Service.Spec, &s.Spec) { // it has never left, or is back already
		return err
	}
	if err != nil {
		return err
	}
	for i, at := range s.Slots()[:len(steps)] {
		if err := m.advance(&steps[i]); err != nil {
			return err
		}
		if err := m.await(patience, func() error { return m.isPlaced(s, i+1, at) }); err != nil {
			return err
		}
	}
	return nil
}

func (m *migration) createAnew(s *planner.Service, spec swarm.ServiceSpec) error {
	if err := m.awaitStopped(s); err != nil {
		return err
	}
	auth, err := m.credentials(spec.TaskTemplate.ContainerSpec.Image)
	if err != nil {
		return err
	}
	options := client.ServiceCreateOptions{Spec: spec}
	if options.EncodedRegistryAuth, err = images.EncodeAuth(auth); err == nil {
		_, err = m.manager.ServiceCreate(m.ctx(), options)
	}
	return err
}

// advance gives a returning service the spec of a later step. It leaves other services alone.
func (m *migration) advance(spec *swarm.ServiceSpec) error {
	return m.await(patience, func() error { // Swarm's own changes of the service make an update fail
		res, err := m.manager.ServiceInspect(m.ctx(), spec.Name, client.ServiceInspectOptions{})
		if err == nil && planner.Precedes(&res.Service.Spec, spec) {
			_, err = m.manager.ServiceUpdate(m.ctx(), res.Service.ID, client.ServiceUpdateOptions{Version: res.Service.Version, Spec: *spec})
		}
		return err
	})
}

// isPlaced returns an error until Swarm has chosen a slot's node. It records a slot that had another node.
func (m *migration) isPlaced(s *planner.Service, slot int, at planner.Place) error {
	tasks, err := m.tasksOf(s.Spec.Name)
	for _, t := range tasks {
		if t.Slot != slot || t.NodeID == "" {
			continue
		}
		if t.NodeID != at.SwarmNode {
			m.misplaced = append(m.misplaced, fmt.Sprintf("%s.%d is not on %s, which has its data", s.Spec.Name, slot, at.Hostname))
		}
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s.%d has no node%s", s.Spec.Name, slot, whyNot(tasks)))
}

// runsAsBefore returns an error until a service has as many running tasks as before the move.
func (m *migration) runsAsBefore(s *planner.Service) error {
	tasks, err := m.tasksOf(s.Spec.Name)
	running := 0
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateComplete {
			running++
		}
	}
	if err == nil && running < len(s.Tasks) {
		err = fmt.Errorf("%d of %d tasks of %s run%s", running, len(s.Tasks), s.Spec.Name, whyNot(tasks))
	}
	return err
}

func (m *migration) tasksOf(service string) ([]swarm.Task, error) {
	list, err := m.manager.TaskList(m.ctx(), client.TaskListOptions{Filters: client.Filters{}.Add("service", service)})
	return list.Items, err
}

// whyNot returns the error of one of the tasks, to follow a message.
func whyNot(tasks []swarm.Task) string {
	for _, t := range tasks {
		if t.Status.Err != "" {
			return ": " + t.Status.Err
		}
	}
	return ""
}

// removeCopies removes the copies of the stacks' secrets and configs. orch refuses that for a copy that is in use.
func (m *migration) removeCopies(r *record) {
	ids := map[string]bool{}
	for _, s := range r.Services() {
		for _, secret := range s.Spec.TaskTemplate.ContainerSpec.Secrets {
			ids[secret.SecretID] = true
		}
		for _, config := range s.Spec.TaskTemplate.ContainerSpec.Configs {
			ids[config.ConfigID] = true
		}
	}
	orch, _ := m.readOrch() // a copy that stays does no harm
	for _, f := range orch.Files {
		if ids[f.Labels[planner.LabelCopyOf]] {
			_, _ = cli.Call(m.cmd, m.daemon, api.CallRemoveFile, &api.FileRequest{Class: f.Class, File: string(f.ID)})
		}
	}
}
