package planner

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

var (
	serviceName = regexp.MustCompile(`\{\{\s*\.Service\.Name\s*\}\}`)
	// otherInOrch matches the placeholders that have other values in orch.
	otherInOrch = regexp.MustCompile(`\.(Service|Node)\.ID`)
)

// volumeName returns the name of a mount's volume, with all placeholders but the service's name, which may change.
func volumeName(spec *swarm.ServiceSpec, m *mount.Mount) string {
	return serviceName.ReplaceAllLiteralString(m.Source, spec.Name)
}

// fill returns the name that a volume has for a slot. on may be nil.
func fill(name string, slot int, on *api.Node) string { return (&api.Task{Slot: slot}).Fill(name, on) }

// localVolumes returns the names of a service's local volumes that outlast a task.
func (p *planner) localVolumes(s *Service) (names []string) {
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		name := volumeName(&s.Spec, &m)
		if p.isLocalVolume(&m) && !strings.Contains(name, ".Task.ID") && !strings.Contains(name, ".Task.Name") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// planVolumes records the copies of volumes that running tasks use.
func (p *planner) planVolumes(s *Service, tasks []*swarm.Task) {
	for _, name := range p.localVolumes(s) {
		s.HasData = true
		bySlot := strings.Contains(name, ".Task.Slot")
		if otherInOrch.MatchString(name) || bySlot && s.Spec.Mode.Global != nil {
			p.refuse("%s: the volume %s would get another name, because services and nodes have other IDs in orch", s.Spec.Name, name)
			continue
		}
		for i, at := range s.Tasks {
			volume := fill(name, at.Slot, p.nodes[at.SwarmNode])
			switch _, exists := p.Machines[at.SwarmNode].Volumes[volume]; {
			case bySlot && at.Slot != tasks[i].Slot:
				p.refuse("%s: the volume %s is named after the slot, and the slots in Swarm have a gap: scale the service up to %d first", s.Spec.Name, name, tasks[len(tasks)-1].Slot)
			case !exists && volume != name:
				p.refuse("%s: the volume %s has another name in Swarm than it would have in orch (%s)", s.Spec.Name, name, volume)
			}
			s.Volumes = append(s.Volumes, Copy{volume, at})
		}
	}
	s.HasData = s.HasData || len(dataPaths(s)) > 0
	for _, at := range s.Tasks {
		if s.HasData {
			p.checkPlace(s, at)
		}
	}
}

// planIdleVolumes finds the data of slots without a running task. A service with 0 replicas counts as one slot.
func (p *planner) planIdleVolumes() {
	for _, s := range p.move.Services() {
		if s.Spec.Mode.Replicated == nil {
			continue
		}
		for slot := 1; slot <= max(replicasOf(&s.Spec), 1); slot++ {
			if slices.ContainsFunc(s.Tasks, func(at Place) bool { return at.Slot == slot }) {
				continue
			}
			for _, name := range p.localVolumes(s) {
				if volume := fill(name, slot, nil); !strings.Contains(volume, "{{") && (volume != name || slot == 1 && len(s.Tasks) == 0) {
					p.planIdleVolume(s, volume, slot)
				}
			}
		}
	}
}

func (p *planner) planIdleVolume(s *Service, volume string, slot int) {
	holders := slices.DeleteFunc(p.eligible(s), func(id string) bool { _, has := p.Machines[id].Volumes[volume]; return !has })
	for _, other := range p.move.Services() {
		for _, c := range other.Volumes {
			if c.Volume == volume && len(other.Tasks) > 0 && slices.Contains(holders, c.SwarmNode) {
				holders = []string{c.SwarmNode}
			}
		}
	}
	switch {
	case len(holders) == 1:
		at := p.place(slot, holders[0])
		p.checkPlace(s, at)
		s.Volumes = append(s.Volumes, Copy{volume, at})
	case len(holders) > 1:
		names := lists.Map(holders, func(id *string) string { return p.nodes[*id].Hostname })
		p.refuse("%s: the volume %s exists on %s, and no running task shows which copy is current: name the node with `docker service update --constraint-add node.hostname==NODE %[1]s`",
			shell.Word(s.Spec.Name), volume, strings.Join(names, " and "))
	case len(p.Machines) < len(p.Nodes):
		p.refuse("%s: the volume %s may be on a node of the Swarm that is no ready node of orch: run `orch join` on all nodes", s.Spec.Name, volume)
	}
}

// checkCopies refuses services that use different copies of a volume: orch would give them the same one.
func (p *planner) checkCopies() {
	type slot struct {
		volume string
		number int
	}
	first := map[slot]Copy{}
	for _, s := range p.move.Services() {
		for _, c := range s.Volumes {
			if other, seen := first[slot{c.Volume, c.Slot}]; !seen {
				first[slot{c.Volume, c.Slot}] = c
			} else if c.Slot > 0 && other.Node != c.Node {
				p.refuse("%s uses the volume %s on %s, and another service its copy on %s: orch would give both one copy; bring the services to one node first",
					s.Spec.Name, c.Volume, c.Hostname, other.Hostname)
			}
		}
	}
}

// Homes returns where the stack's replicas find their volumes. Global services stay on their nodes anyway.
func (s *Stack) Homes() (homes []api.VolumeHome) {
	for _, svc := range s.Services {
		for _, c := range svc.Volumes {
			if c.Slot > 0 {
				homes = append(homes, api.VolumeHome{Volume: c.Volume, Slot: c.Slot, Node: c.Node})
			}
		}
	}
	return homes
}

// systemPath matches the sources of bind mounts that show the machine itself, and hold no data of a service.
var systemPath = regexp.MustCompile(`^/$|^/(proc|sys|dev|run|var/run|var/log|var/lib/docker|lib/modules)(/|$)|^/etc/(localtime|timezone|hostname|machine-id)$`)

// dataPaths returns the sources of a service's bind mounts that may differ between nodes.
func dataPaths(s *Service) (paths []string) {
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		if isBind(&m) && !systemPath.MatchString(path.Clean(m.Source)) && !isEngineSocket(&m) {
			paths = append(paths, m.Source)
		}
	}
	return paths
}

func isBind(m *mount.Mount) bool { return m.Type == mount.TypeBind || m.Type == "" }

func isEngineSocket(m *mount.Mount) bool { return isBind(m) && path.Base(m.Source) == "docker.sock" }

// stayConstraints keep a replicated service on its nodes if orch cannot know that its data is there.
func (p *planner) stayConstraints(s *Service) (list []api.Constraint) {
	sources := dataPaths(s)
	for _, name := range p.localVolumes(s) {
		if strings.Contains(name, ".Node.") {
			sources = append(sources, name)
		}
	}
	if len(sources) == 0 || s.Spec.Mode.Replicated == nil {
		return nil
	}
	used := hostnames(s.Tasks)
	if len(used) == 0 {
		p.note("%s mounts %s and runs no task: give it a constraint before it starts", s.Spec.Name, strings.Join(sources, ", "))
		return nil
	}
	for _, n := range p.Orch.Nodes {
		for _, labelled := range p.nodes {
			if labelled.ID == n.ID {
				n = *labelled
			}
		}
		if _, unmet := (api.Placement{Constraints: p.constraints(s)}).Unmet(&n); !unmet && !slices.Contains(used, n.Hostname) {
			list = append(list, api.Constraint{Key: "node.hostname", Op: api.OpNotEqual, Value: n.Hostname})
		}
	}
	if len(list) == 0 {
		return nil
	}
	p.note("%s mounts %s: a constraint in its compose file keeps it on %s; your own file needs it too", s.Spec.Name, strings.Join(sources, ", "), strings.Join(used, ", "))
	if len(used) == 1 {
		return []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: used[0]}}
	}
	return list
}

func (p *planner) anonymous(s *Service, target string) {
	if p.DiscardAnonymous {
		p.note("%s loses the files in its anonymous volume at %s", s.Spec.Name, target)
		return
	}
	p.refuse("%s has files in an anonymous volume at %s, which Swarm deletes with the service: copy them to a named volume, or give --discard-anonymous-volumes", s.Spec.Name, target)
}

// checkOutsiders refuses the move if a container that stays behind needs its networks, or writes to its volumes.
func (p *planner) checkOutsiders() {
	for _, id := range api.SortedKeys(p.Machines) {
		machine := p.Machines[id]
		for _, c := range machine.Containers {
			if c.Task != "" {
				continue
			}
			for _, s := range p.move.Services() {
				for _, a := range s.Spec.TaskTemplate.Networks {
					if n := p.Networks[a.Target]; n.Driver == "overlay" && slices.Contains(c.Networks, n.ID) {
						p.refuse("container %s on %s is on the network %s, and in orch only tasks join networks: make it a service, or disconnect it", c.Name, machine.Node.Hostname, n.Name)
					}
				}
				for _, used := range s.Volumes {
					if used.SwarmNode == id && slices.Contains(c.Writes, used.Volume) {
						p.refuse("container %s on %s writes to the volume %s too: stop it first", c.Name, machine.Node.Hostname, used.Volume)
					}
				}
			}
		}
	}
}
