package planner

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// planLabels copies the labels that orch's nodes lack.
func (p *planner) planLabels() {
	p.nodes = map[string]*api.Node{}
	for _, n := range p.Nodes {
		machine := p.Machines[n.ID]
		if machine == nil {
			p.note("%s is a node of the Swarm, but no ready node of orch", n.Description.Hostname)
			continue
		}
		node, added := machine.Node, map[string]string{}
		for _, key := range api.SortedKeys(n.Spec.Labels) {
			if value, has := node.Labels[key]; !has {
				added[key] = n.Spec.Labels[key]
			} else if value != n.Spec.Labels[key] {
				p.note("%s keeps its label %s=%s, which is %s in Swarm", node.Hostname, key, value, n.Spec.Labels[key])
			}
		}
		if len(added) > 0 {
			p.move.Labels = append(p.move.Labels, api.UpdateNodeRequest{Node: node.Hostname, AddLabels: maps.Clone(added)})
		}
		if n.Spec.Availability != swarm.NodeAvailabilityActive && node.Availability == api.AvailabilityActive {
			p.note("%s gets tasks in orch, but not in Swarm (%s): `orch node drain %[1]s` changes that", node.Hostname, n.Spec.Availability)
		}
		maps.Copy(added, node.Labels)
		node.Labels, p.nodes[n.ID] = added, &node
	}
}

// runningTasks returns a service's tasks that have a running container, sorted by slot and node.
func (p *planner) runningTasks(s *Service) (tasks []*swarm.Task) {
	for i := range p.Tasks {
		t := &p.Tasks[i]
		if t.ServiceID != s.ID || t.DesiredState != swarm.TaskStateRunning || t.Status.State != swarm.TaskStateRunning && t.Status.State != swarm.TaskStateStarting {
			continue
		}
		if p.Machines[t.NodeID] == nil {
			p.refuse("%s runs on %s, which is no ready node of orch: run `orch join` there, or `docker node update --availability drain %[2]s`", s.Spec.Name, shell.Operand(p.swarmHostname(t.NodeID)))
			continue
		}
		tasks = append(tasks, t)
	}
	slices.SortFunc(tasks, func(a, b *swarm.Task) int {
		return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(p.nodes[a.NodeID].Hostname, p.nodes[b.NodeID].Hostname))
	})
	return tasks
}

func (p *planner) swarmHostname(id string) string {
	if at := slices.IndexFunc(p.Nodes, func(n swarm.Node) bool { return n.ID == id }); at >= 0 {
		return p.Nodes[at].Description.Hostname
	}
	return id
}

func (p *planner) place(slot int, swarmNode string) Place {
	return Place{Slot: slot, SwarmNode: swarmNode, Node: p.nodes[swarmNode].ID, Hostname: p.nodes[swarmNode].Hostname}
}

// planTasks records the nodes and the image of a service's tasks. orch numbers slots without gaps.
func (p *planner) planTasks(s *Service, tasks []*swarm.Task) {
	var images []string
	gaps := len(tasks) > 0 && tasks[len(tasks)-1].Slot > replicasOf(&s.Spec)
	for i, t := range tasks {
		slot := t.Slot
		if gaps {
			slot = i + 1
		}
		s.Tasks = append(s.Tasks, p.place(slot, t.NodeID))
		for _, c := range p.Machines[t.NodeID].Containers {
			if c.Task != t.ID {
				continue
			}
			images = append(images, c.Image)
			for _, target := range c.Anonymous {
				p.anonymous(s, target)
			}
		}
	}
	switch images = lists.Union(images); {
	case hasDigest(s):
		if !p.RegistryAuth {
			p.note("Swarm does not reveal registry logins: for private images, run `docker login` and give --with-registry-auth")
		}
	case len(images) == 1:
		s.Image = images[0]
	case len(images) > 1:
		p.note("%s runs different images with the name %s: orch chooses one for all tasks", s.Spec.Name, s.Spec.TaskTemplate.ContainerSpec.Image)
	}
	if policy := s.Spec.TaskTemplate.RestartPolicy; policy != nil && policy.Condition != "" && policy.Condition != swarm.RestartPolicyConditionAny && len(tasks) < replicasOf(&s.Spec) {
		p.note("%s has ended in Swarm, and runs once more in orch: to prevent that, run `docker service scale %[1]s=0` first", shell.Word(s.Spec.Name))
	}
}

func hasDigest(s *Service) bool {
	return strings.Contains(s.Spec.TaskTemplate.ContainerSpec.Image, "@")
}

// replicasOf returns 0 for all but replicated services.
func replicasOf(spec *swarm.ServiceSpec) int {
	switch r := spec.Mode.Replicated; {
	case r == nil:
		return 0
	case r.Replicas == nil:
		return 1
	default:
		return int(*r.Replicas)
	}
}

// constraints returns a service's constraints, with orch's names of the nodes.
func (p *planner) constraints(s *Service) (list []api.Constraint) {
	if s.Spec.TaskTemplate.Placement == nil {
		return nil
	}
	for _, text := range s.Spec.TaskTemplate.Placement.Constraints {
		c := api.Constraint{Op: api.OpEqual}
		if strings.Contains(text, string(api.OpNotEqual)) {
			c.Op = api.OpNotEqual
		}
		key, value, _ := strings.Cut(text, string(c.Op))
		c.Key, c.Value = strings.TrimSpace(key), strings.TrimSpace(value)
		for _, n := range p.Nodes {
			named := strings.EqualFold(c.Key, "node.id") && c.Value == n.ID || strings.EqualFold(c.Key, "node.hostname") && strings.EqualFold(c.Value, n.Description.Hostname)
			if named {
				c.Key, c.Value = "node.hostname", n.Description.Hostname
				if node := p.nodes[n.ID]; node != nil {
					c.Value = node.Hostname
				}
				break
			}
		}
		list = append(list, c)
	}
	return list
}

// eligible returns the Swarm IDs of the nodes on which orch may run a service, sorted by host name.
func (p *planner) eligible(s *Service) (ids []string) {
	placement := api.Placement{Constraints: p.constraints(s)}
	for id, n := range p.nodes {
		if _, unmet := placement.Unmet(n); !unmet {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(p.nodes[a].Hostname, p.nodes[b].Hostname) })
	return ids
}

// checkPlace refuses a service that orch cannot run on a node that has its data.
func (p *planner) checkPlace(s *Service, at Place) {
	node := p.nodes[at.SwarmNode]
	if c, unmet := (api.Placement{Constraints: p.constraints(s)}).Unmet(node); unmet {
		p.refuse("%s has data on %s, which in orch does not satisfy %s: change the node with `orch node update`", s.Spec.Name, node.Hostname, c)
	} else if node.Availability != api.AvailabilityActive {
		p.refuse("%s has data on %s, which gets no tasks in orch: run `orch node update --availability active %[2]s`", s.Spec.Name, node.Hostname)
	}
}
