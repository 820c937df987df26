package dockerview

import (
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// Node converts a node to the format of Docker's API.
func Node(e *api.NodeEntry) *swarm.Node {
	out := &swarm.Node{
		ID: string(e.ID), Meta: meta(e.Meta, e.JoinedAt, e.JoinedAt),
		Spec: swarm.NodeSpec{
			Annotations: swarm.Annotations{Labels: Labels("", e.Labels)}, Role: swarm.NodeRole(e.Role), Availability: swarm.NodeAvailability(e.Availability),
		},
		Description: swarm.NodeDescription{
			Hostname: e.Hostname, Platform: swarm.Platform{OS: e.Info.OS, Architecture: e.Info.Arch},
			Resources: swarm.Resources{
				NanoCPUs: int64(e.Info.CPUs) * 1e9, MemoryBytes: e.Info.MemoryBytes, GenericResources: generic(e.Info.Generic),
			},
			Engine: swarm.EngineDescription{EngineVersion: e.Info.EngineVersion, Labels: e.Info.EngineLabels, Plugins: plugins(&e.Info)},
		},
		Status: swarm.NodeStatus{State: swarm.NodeState(e.State), Addr: e.Addr.String()},
	}
	if e.Role == api.RoleManager {
		out.ManagerStatus = &swarm.ManagerStatus{Leader: e.Leader, Reachability: reachability(e), Addr: e.APIAddr()}
	}
	return out
}

func reachability(e *api.NodeEntry) swarm.Reachability {
	if e.State == api.NodeReady {
		return swarm.ReachabilityReachable
	}
	return swarm.ReachabilityUnreachable
}

func plugins(info *api.NodeInfo) (out []swarm.PluginDescription) {
	for _, name := range info.LogDrivers {
		out = append(out, swarm.PluginDescription{Type: "Log", Name: name})
	}
	for _, name := range info.VolumeDrivers {
		out = append(out, swarm.PluginDescription{Type: "Volume", Name: name})
	}
	return out
}

// Secret converts a secret to the format of Docker's API.
func Secret(e *api.FileEntry) *swarm.Secret {
	return &swarm.Secret{ID: string(e.ID), Meta: meta(api.Meta{}, e.CreatedAt, e.UpdatedAt), Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: e.Name, Labels: Labels(e.Stack, e.Labels)}}}
}

// Config converts a config to the format of Docker's API.
func Config(e *api.FileEntry) *swarm.Config {
	return &swarm.Config{
		ID: string(e.ID), Meta: meta(api.Meta{}, e.CreatedAt, e.UpdatedAt),
		Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: e.Name, Labels: Labels(e.Stack, e.Labels)}, Data: e.Data},
	}
}

// Network converts a network to the format of Docker's API. A network of orch has no subnet.
func Network(e *api.NetworkEntry) *network.Inspect {
	out := &network.Inspect{Network: network.Network{
		Name: e.Name, ID: string(e.ID), Created: e.CreatedAt, Scope: NetworkScope, Driver: NetworkDriver, EnableIPv4: true, EnableIPv6: true,
		IPAM: network.IPAM{Driver: "default", Config: []network.IPAMConfig{}}, Internal: e.Internal,
		Options: map[string]string{}, Labels: Labels(e.Stack, nil),
	}, Containers: map[string]network.EndpointResource{}}
	if e.Encrypted {
		out.Options["encrypted"] = ""
	}
	for _, name := range e.UsedBy {
		if out.Services == nil {
			out.Services = make(map[string]network.ServiceInfo)
		}
		out.Services[name] = network.ServiceInfo{}
	}
	return out
}
