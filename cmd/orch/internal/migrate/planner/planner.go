// Package planner decides how stacks move from a Docker Swarm to orch: what moves together, where the data is, what
// orch refuses, and the compose files. It only computes.
package planner

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// State is everything that a plan depends on.
type State struct {
	Services []swarm.Service // sorted by name
	// Unknown names a field of a service's spec that Docker's types lack, by the service's ID.
	Unknown  map[string]string
	Tasks    []swarm.Task
	Nodes    []swarm.Node
	Networks map[string]network.Network // of the services, by the target in their specs
	Pool     []netip.Prefix             // from which Swarm chooses subnets
	Secrets  []swarm.Secret
	Configs  []swarm.Config
	// Machines has the Swarm's nodes that are also ready nodes of orch, by their ID in Swarm.
	Machines map[string]*Machine
	// Firewalls has the nodes' answers about the published ports of the stacks to plan, by hostname in orch.
	Firewalls map[string]api.Answer[api.Bypassed]

	Orch Cluster
}

// Cluster is what orch has already.
type Cluster struct {
	Nodes    []api.Node
	Services []api.Service
	Networks []api.Network
	Files    []api.FileEntry
}

// Machine is a node of both clusters.
type Machine struct {
	Node api.Node
	// Volumes has the engine's volumes by name. The value is true for a volume with the same content on all nodes.
	Volumes    map[string]bool
	Containers []Container // that run
}

// Container is a running container.
type Container struct {
	Name     string
	Task     string   // ID in Swarm; empty for other containers
	Networks []string // IDs
	Writes   []string // names of volumes
	// Image and Anonymous are set for the tasks of the stacks to plan.
	Image     string   // ID, as orch calls the image
	Anonymous []string // mount points of anonymous volumes that have files
}

// Options are the user's decisions.
type Options struct {
	DiscardAnonymous bool // the data in anonymous volumes may be lost
	RegistryAuth     bool // the nodes get the user's registry logins
}

// Move is the plan for stacks that move together. It has no secret's content.
type Move struct {
	Stacks []*Stack // in the order of deploys
	// Links say why the stacks move together.
	Links []string `json:"-"`
	// Networks, Files and Labels are created before the deploys, outside the stacks.
	Networks []api.NetworkSpec       `json:"-"`
	Files    []File                  `json:"-"`
	Labels   []api.UpdateNodeRequest `json:"-"`

	Refusals []string `json:"-"`
	Notes    []string `json:"-"`
	Warnings []string `json:"-"` // about rules of the firewalls that have no guard
}

// Stack is a stack of Swarm, or a service outside of stacks.
type Stack struct {
	SwarmName string
	Name      string // in orch
	Compose   string
	Services  []*Service
}

// FileName is the name of the stack's compose file.
func (s *Stack) FileName() string { return s.Name + ".orch.yaml" }

// Service is a service as Swarm runs it.
type Service struct {
	ID   string
	Spec swarm.ServiceSpec
	Key  string // in the compose file
	// Image is the ID of the image that the tasks run. It is empty if the spec has a digest, or if tasks disagree.
	Image string
	Tasks []Place // of the running tasks, by slot
	// Volumes has the copies of local volumes that the service uses.
	Volumes []Copy
	// HasData: the tasks must stay on their nodes, for a local volume or a bind mount.
	HasData bool
	// Guards take the place of the firewalls' rules for the service's ports.
	Guards []Guard `json:",omitempty"`
}

// Place is the node of a slot.
type Place struct {
	Slot      int // in orch; 0 for a global service
	SwarmNode string
	Node      api.NodeID
	Hostname  string
}

// Copy is a node's copy of a volume.
type Copy struct {
	Volume string
	Place
}

// File is a secret or config to copy. A secret has no Data.
type File struct {
	SwarmID string
	Spec    api.FileSpec
}

// LabelCopyOf marks the copy of a secret or config with the ID that the original has in Swarm.
const LabelCopyOf = "orch.swarm-id"

// Services returns the services of all stacks.
func (m *Move) Services() (all []*Service) {
	for _, s := range m.Stacks {
		all = append(all, s.Services...)
	}
	return all
}

// Names returns the sorted names of the stacks in Swarm.
func (m *Move) Names() (names []string) {
	for _, s := range m.Stacks {
		names = append(names, s.SwarmName)
	}
	slices.Sort(names)
	return names
}

// planner builds one Move.
type planner struct {
	*State
	Options
	move *Move
	// nodes has orch's nodes with the labels that they get, by their ID in Swarm.
	nodes map[string]*api.Node
}

func (p *planner) refuse(format string, args ...any) { addOnce(&p.move.Refusals, format, args...) }
func (p *planner) note(format string, args ...any)   { addOnce(&p.move.Notes, format, args...) }

func addOnce(list *[]string, format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// Plan plans the move of a group.
func Plan(ctx context.Context, state *State, group Group, options Options) *Move {
	p := &planner{State: state, Options: options, move: &Move{Links: group.Links}}
	p.planLabels()
	for _, name := range p.deployOrder(group.Stacks) {
		stack := &Stack{SwarmName: name, Name: orchName(name)}
		for i := range p.Services {
			if svc := &p.Services[i]; StackOf(&svc.Spec) == name {
				stack.Services = append(stack.Services, p.service(svc))
			}
		}
		p.move.Stacks = append(p.move.Stacks, stack)
	}
	p.planIdleVolumes()
	p.checkCopies()
	p.checkOutsiders()
	for _, stack := range p.move.Stacks {
		p.writeCompose(ctx, stack)
		p.checkNames(stack)
	}
	return p.move
}

// service finds out where and how a service runs.
func (p *planner) service(svc *swarm.Service) *Service {
	s := &Service{ID: svc.ID, Spec: withChosenPorts(svc), Key: keyOf(&svc.Spec)}
	if u := svc.UpdateStatus; u != nil && u.State != "" && u.State != swarm.UpdateStateCompleted && u.State != swarm.UpdateStateRollbackCompleted {
		p.refuse("%s: its update in Swarm is %s: finish the update, or run `docker service rollback %[1]s`", shell.Word(s.Spec.Name), u.State)
	}
	if field := p.Unknown[svc.ID]; field != "" {
		p.refuse("%s: this version of orch does not know the field %s", s.Spec.Name, field)
	}
	if s.Spec.TaskTemplate.ContainerSpec == nil {
		p.refuse("%s: it runs no container (TaskTemplate.ContainerSpec)", s.Spec.Name)
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	}
	tasks := p.runningTasks(s)
	p.planTasks(s, tasks)
	p.planVolumes(s, tasks)
	p.planGuards(s)
	return s
}

// withChosenPorts returns the spec with the ports that Swarm has chosen, so that clients find them again.
func withChosenPorts(svc *swarm.Service) swarm.ServiceSpec {
	spec := svc.Spec
	if spec.EndpointSpec == nil {
		return spec
	}
	spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode, Ports: slices.Clone(spec.EndpointSpec.Ports)}
	ports := spec.EndpointSpec.Ports
	for i := range ports {
		for _, chosen := range svc.Endpoint.Ports {
			taken := slices.ContainsFunc(ports, func(o swarm.PortConfig) bool {
				return o.PublishedPort == chosen.PublishedPort && protocolOf(o) == protocolOf(chosen)
			})
			if ports[i].PublishedPort == 0 && !taken && ports[i].PublishMode != swarm.PortConfigPublishModeHost &&
				chosen.TargetPort == ports[i].TargetPort && protocolOf(chosen) == protocolOf(ports[i]) {
				ports[i].PublishedPort = chosen.PublishedPort
			}
		}
	}
	return spec
}

func protocolOf(p swarm.PortConfig) api.Protocol { return cmp.Or(api.Protocol(p.Protocol), api.TCP) }
