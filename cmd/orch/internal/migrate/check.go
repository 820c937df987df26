package migrate

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// planMove plans a move, and adds what the leader says about its deploys.
func (m *migration) planMove(state *planner.State, group planner.Group) *planner.Move {
	state.Firewalls = m.askFirewalls(planner.PublishedPorts(state, group), state)
	move := planner.Plan(m.ctx(), state, group, m.options)
	m.noteOtherImages(move)
	move.Warnings = m.firewallWarnings(move.Services())
	if len(move.Refusals) > 0 {
		return move
	}
	move.Warnings = append(move.Warnings, m.loginWarnings(move)...)
	for _, stack := range move.Stacks {
		plan, err := m.rehearse(stack, &state.Orch)
		if err != nil {
			move.Refusals = append(move.Refusals, strings.Split(err.Error(), "\n")...)
			continue
		}
		if len(move.Labels) > 0 { // constraints may need them
			continue
		}
		for _, waiting := range plan.Waiting {
			move.Refusals = append(move.Refusals, waiting.Task+" would not start: "+waiting.Reason)
		}
	}
	return move
}

// loginWarnings says if --with-registry-auth finds no login. The rehearsal reports an error.
func (m *migration) loginWarnings(move *planner.Move) []string {
	if !m.options.RegistryAuth {
		return nil
	}
	var tasks []*api.TaskSpec
	for _, s := range move.Services() {
		tasks = append(tasks, &api.TaskSpec{Image: s.Spec.TaskTemplate.ContainerSpec.Image})
	}
	warnings, _ := images.AddLogins(tasks...)
	return warnings
}

// noteOtherImages names the services whose image has other content on this machine, which later deploys prefer.
func (m *migration) noteOtherImages(move *planner.Move) {
	for _, s := range move.Services() {
		name := s.Spec.TaskTemplate.ContainerSpec.Image
		here, err := m.manager.images.ImageStatus(m.ctx(), &api.ImageStatusRequest{Image: name, Ask: api.AskNever})
		if err == nil && here.Present && s.Image != "" && here.ID != s.Image {
			move.Notes = append(move.Notes, s.Spec.Name+" keeps its image, but this machine has another one named "+name+": the next `orch deploy` here may prefer that one")
		}
	}
}

// request returns the deploy of a stack's compose file, with the images and the data that Swarm used.
func (m *migration) request(stack *planner.Stack) (*api.DeployRequest, error) {
	project, err := stack.Load(m.ctx())
	if err != nil {
		return nil, err
	}
	req := project.Request()
	req.Resolve, req.Homes, req.Message = api.ResolveAlways, stack.Homes(), "moved from Docker Swarm"
	req.Pull = map[string]api.Pull{}
	for _, s := range stack.Services {
		spec := &req.Services[slices.IndexFunc(req.Services, func(spec api.ServiceSpec) bool { return spec.Alias == s.Key })]
		task := &spec.Task
		task.Pin.ID = s.Image
		if s.Image == "" && !strings.Contains(task.Image, "@") { // a registry's outage must not fail a move that has begun
			req.Pull[spec.Name] = api.Pull{Policy: api.PullMissing}
		}
		if task.RegistryAuth, err = m.credentials(task.Image); err != nil {
			return nil, err
		}
	}
	return req, nil
}

// credentials returns the registry login for an image, nil without --with-registry-auth.
func (m *migration) credentials(image string) (*api.RegistryAuth, error) {
	if !m.options.RegistryAuth {
		return nil, nil
	}
	return images.Credentials(image)
}

// rehearse asks the leader what a stack's deploy would do, as if the earlier steps of the move were done: Swarm
// has released ports and volumes, and the networks and files exist.
func (m *migration) rehearse(stack *planner.Stack, orch *planner.Cluster) (*api.Plan, error) {
	req, err := m.request(stack)
	if err != nil {
		return nil, err
	}
	for i := range req.Services {
		spec := &req.Services[i]
		spec.Ports = nil
		for _, mounted := range spec.Task.Mounts {
			if mounted.NamedVolume() && !mounted.Shared && !slices.Contains(spec.ManyWriters, mounted.Source) {
				spec.ManyWriters = append(spec.ManyWriters, mounted.Source)
			}
		}
	}
	for i := range req.Networks {
		n := &req.Networks[i]
		n.External = n.External && slices.ContainsFunc(orch.Networks, func(o api.Network) bool { return o.Name == n.Name && (!o.Removing || o.Stack != "") })
	}
	for i := range req.Files {
		f := &req.Files[i]
		f.External = slices.ContainsFunc(orch.Files, func(o api.FileEntry) bool { return o.Class == f.Class && o.Name == f.Name })
	}
	return cli.Call(m.cmd, m.daemon, api.CallPlan, &api.PlanRequest{Deploy: req})
}
