package dockerview

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// Service converts a service to the format of Docker's API. networkID returns the ID of a network's name.
func Service(e *api.ServiceEntry, networkID func(name string) string) *swarm.Service {
	out := &swarm.Service{
		ID: string(e.ID), Meta: meta(e.Meta, e.CreatedAt, e.UpdatedAt), Spec: ServiceSpec(&e.Spec, e.Stack, networkID),
		UpdateStatus: UpdateStatus(e.Update),
		ServiceStatus: &swarm.ServiceStatus{
			RunningTasks: uint64(e.Status.Running), DesiredTasks: uint64(e.Status.Desired), CompletedTasks: uint64(e.Status.Completed),
		},
	}
	if e.Previous != nil {
		out.PreviousSpec = new(ServiceSpec(e.Previous, e.Stack, networkID))
	}
	out.Endpoint = swarm.Endpoint{Spec: *out.Spec.EndpointSpec, Ports: Ports(e.Ports)}
	if e.VIP.IsValid() {
		for _, name := range e.Spec.Networks {
			out.Endpoint.VirtualIPs = append(out.Endpoint.VirtualIPs, swarm.EndpointVirtualIP{
				NetworkID: networkID(name), Addr: netip.PrefixFrom(e.VIP, e.VIP.BitLen()),
			})
		}
	}
	return out
}

// ServiceSpec converts the spec of a service.
func ServiceSpec(s *api.ServiceSpec, stack string, networkID func(string) string) swarm.ServiceSpec {
	endpoint := &swarm.EndpointSpec{Mode: swarm.ResolutionModeVIP, Ports: Ports(s.Ports)}
	if s.EndpointMode == api.EndpointDNSRR {
		endpoint.Mode = swarm.ResolutionModeDNSRR
	}
	out := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: s.Name, Labels: Labels(stack, s.Labels)}, TaskTemplate: taskSpec(&s.Task), Mode: serviceMode(s),
		UpdateConfig: updateConfig(s.Update), RollbackConfig: updateConfig(s.Rollback), EndpointSpec: endpoint,
	}
	out.TaskTemplate.Placement = placement(&s.Placement)
	out.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{
		Condition: swarm.RestartPolicyCondition(s.Restart.Condition), Delay: pointer(s.Restart.Delay),
		MaxAttempts: pointer(uint64(s.Restart.MaxAttempts)), Window: pointer(s.Restart.Window),
	}
	for _, name := range s.Networks {
		out.TaskTemplate.Networks = append(out.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{
			Target: networkID(name), Aliases: aliases(s, name),
		})
	}
	return out
}

// aliases returns a service's short names on a network.
func aliases(s *api.ServiceSpec, network string) []string {
	var names []string
	if s.Alias != "" {
		names = append(names, s.Alias)
	}
	return append(names, s.NetworkAliases[network]...)
}

func serviceMode(s *api.ServiceSpec) swarm.ServiceMode {
	replicas := uint64(s.Replicas)
	switch s.Mode {
	case api.ModeGlobal:
		return swarm.ServiceMode{Global: &swarm.GlobalService{}}
	case api.ModeGlobalJob:
		return swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
	case api.ModeReplicatedJob:
		most := cmp.Or(uint64(max(s.MaxConcurrent, 0)), replicas)
		return swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: &most, TotalCompletions: &replicas}}
	}
	return swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}}
}

var updateStates = map[api.UpdateState]swarm.UpdateState{
	api.UpdateRunning: swarm.UpdateStateUpdating, api.UpdatePaused: swarm.UpdateStatePaused, api.UpdateCompleted: swarm.UpdateStateCompleted,
	api.RollbackRunning: swarm.UpdateStateRollbackStarted, api.RollbackPaused: swarm.UpdateStateRollbackPaused,
	api.RollbackComplete: swarm.UpdateStateRollbackCompleted,
}

// UpdateStatus converts the state of an update; nil for nil.
func UpdateStatus(u *api.UpdateStatus) *swarm.UpdateStatus {
	if u == nil {
		return nil
	}
	return &swarm.UpdateStatus{State: updateStates[u.State], StartedAt: pointer(u.StartedAt), CompletedAt: pointer(u.EndedAt), Message: u.Message}
}

func updateConfig(u api.UpdateConfig) *swarm.UpdateConfig {
	return &swarm.UpdateConfig{
		Parallelism: uint64(u.Parallelism), Delay: u.Delay, FailureAction: cmp.Or(swarm.FailureAction(u.FailureAction), swarm.UpdateFailureActionPause),
		Monitor: u.Monitor, MaxFailureRatio: float32(u.MaxFailureRatio), Order: swarm.UpdateOrder(u.Order),
	}
}

func placement(p *api.Placement) *swarm.Placement {
	out := &swarm.Placement{MaxReplicas: uint64(p.MaxReplicasPerNode)}
	for _, c := range p.Constraints {
		out.Constraints = append(out.Constraints, c.String())
	}
	for _, spread := range p.Preferences {
		out.Preferences = append(out.Preferences, swarm.PlacementPreference{Spread: &swarm.SpreadOver{SpreadDescriptor: spread}})
	}
	for _, on := range p.Platforms {
		out.Platforms = append(out.Platforms, swarm.Platform{OS: on.OS, Architecture: on.Arch})
	}
	return out
}

// Ports converts published ports.
func Ports(list []api.Port) (out []swarm.PortConfig) {
	for _, p := range list {
		mode := swarm.PortConfigPublishModeIngress
		if p.Host {
			mode = swarm.PortConfigPublishModeHost
		}
		out = append(out, swarm.PortConfig{
			Protocol: network.IPProtocol(p.Protocol), TargetPort: uint32(p.Target), PublishedPort: uint32(p.Published), PublishMode: mode,
		})
	}
	return out
}

// image returns an image's name with its digest in the registry, as Docker stores it.
func image(t *api.TaskSpec) string {
	if t.Pin.Digest == "" || strings.Contains(t.Image, "@") {
		return t.Image
	}
	return t.Image + "@" + t.Pin.Digest
}
