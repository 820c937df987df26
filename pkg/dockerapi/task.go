package dockerapi

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/dockerapi/swarmapi"
)

// task describes a task's container as Swarm would have made it. The engine knows neither its networks nor its ports.
type task struct {
	*api.Task
	view *api.Snapshot
}

// taskIn completes the task that a container's labels describe. A container outlives its task for a moment.
func taskIn(view *api.Snapshot, labelled *api.Task) task {
	if t := view.Tasks[labelled.ID]; t != nil {
		return task{t, view}
	}
	t := *labelled
	if svc := view.ServiceByName(t.ServiceName); svc != nil && t.ServiceID == "" { // version 0.2 sets no such label
		t.ServiceID = svc.ID
	}
	return task{&t, view}
}

// labels returns the container's labels with those of Swarm.
func (t task) labels(own map[string]string) map[string]string {
	labels := dockerview.Labels(t.Stack, own)
	maps.Copy(labels, map[string]string{
		taskLabel:                       "",
		"com.docker.swarm.task.id":      string(t.ID),
		"com.docker.swarm.task.name":    t.Name() + "." + string(t.ID),
		"com.docker.swarm.node.id":      string(t.NodeID),
		"com.docker.swarm.service.id":   string(t.ServiceID),
		"com.docker.swarm.service.name": t.ServiceName,
	})
	return labels
}

// taskLabel marks the containers of tasks.
const taskLabel = "com.docker.swarm.task"

// connected returns the task whose network this one has: a sidecar has its owner's.
func (t task) connected() *api.Task { return cmp.Or(t.view.Tasks[t.NetworkOf], t.Task) }

func (t task) networkMode() string {
	switch t.connected().Spec.NetworkMode {
	case api.NetworkHost:
		return network.NetworkHost
	case api.NetworkNone:
		return network.NetworkNone
	}
	return network.NetworkDefault
}

// address returns the task's address with the prefix length of the cluster's pool. It is invalid if the task has none.
func (t task) address() netip.Prefix {
	endpoint := t.connected().Endpoint
	if endpoint.State == api.EndpointGone || t.view.Cluster == nil {
		return netip.Prefix{}
	}
	pool, _ := netip.ParsePrefix(t.view.Cluster.Pool)
	return netip.PrefixFrom(endpoint.Addr, pool.Bits())
}

// networks returns the container's endpoints by the name of their network. A task has one address for all networks.
func (t task) networks(running bool) map[string]*network.EndpointSettings {
	endpoints := map[string]*network.EndpointSettings{}
	if mode := t.networkMode(); mode != network.NetworkDefault {
		endpoints[mode] = &network.EndpointSettings{}
	}
	for _, n := range swarmapi.NetworksOf(t.view, t.connected()) {
		endpoint := &network.EndpointSettings{NetworkID: string(n.ID)}
		if addr := t.address(); running && addr.IsValid() {
			endpoint.EndpointID, endpoint.IPAddress, endpoint.IPPrefixLen = string(t.ID), addr.Addr(), addr.Bits()
			endpoint.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: addr.Addr()}
		}
		endpoints[n.Name] = endpoint
	}
	return endpoints
}

// maxExposed limits the ports of a range under expose that a container shows.
const maxExposed = 100

// bindings returns the ports that the task's node publishes for this task alone. As in Swarm, a container does not
// show the ports that all nodes publish.
func (t task) bindings() network.PortMap {
	ports := network.PortMap{}
	for _, p := range t.service().Ports {
		if port, ok := portOf(t.service().Target(t.Task, p), p.Protocol); ok && p.Host {
			ports[port] = append(ports[port], network.PortBinding{HostIP: p.HostIP, HostPort: strconv.Itoa(int(p.Published))})
		}
	}
	return ports
}

// ports returns the ports of the running container, with these that its image exposes.
func (t task) ports(ofImage network.PortSet) network.PortMap {
	ports := network.PortMap{}
	for port := range ofImage {
		ports[port] = nil
	}
	lowest := api.PortRange{First: t.Status.ExposedPort, Last: t.Status.ExposedPort, Protocol: api.TCP}
	for _, r := range append(slices.Clip(t.service().Spec.Expose), lowest) {
		for i := range min(int(r.Last)-int(r.First)+1, maxExposed) {
			if port, ok := portOf(r.First+uint16(i), r.Protocol); ok {
				ports[port] = nil
			}
		}
	}
	for port, bindings := range t.bindings() {
		for _, b := range bindings {
			if !b.HostIP.IsValid() {
				ports[port] = append(ports[port], network.PortBinding{HostIP: netip.IPv4Unspecified(), HostPort: b.HostPort})
				b.HostIP = netip.IPv6Unspecified()
			}
			ports[port] = append(ports[port], b)
		}
	}
	return ports
}

// service returns the task's service, or an empty one if it has been removed.
func (t task) service() *api.Service { return cmp.Or(t.view.Services[t.ServiceID], &api.Service{}) }

func portOf(number uint16, protocol api.Protocol) (_ network.Port, ok bool) {
	port, ok := network.PortFrom(number, network.IPProtocol(protocol))
	return port, ok && number != 0
}

// portList returns ports in the form of the list of containers.
func portList(ports network.PortMap) []portSummary {
	list := []portSummary{}
	for port, bindings := range ports {
		entry := portSummary{PrivatePort: port.Num(), Type: string(port.Proto())}
		if len(bindings) == 0 {
			list = append(list, entry)
		}
		for _, b := range bindings {
			public, _ := strconv.ParseUint(b.HostPort, 10, 16)
			entry.IP, entry.PublicPort = b.HostIP, uint16(public)
			list = append(list, entry)
		}
	}
	slices.SortFunc(list, func(a, b portSummary) int {
		return cmp.Or(cmp.Compare(a.PrivatePort, b.PrivatePort), cmp.Compare(a.Type, b.Type), cmp.Compare(a.PublicPort, b.PublicPort), a.IP.Compare(b.IP))
	})
	return list
}

// portSummary is container.PortSummary, without an empty IP.
type portSummary struct {
	IP          netip.Addr `json:",omitzero"`
	PrivatePort uint16
	PublicPort  uint16 `json:",omitempty"`
	Type        string
}

// completeSummary turns the engine's entry in the list of containers into Swarm's.
func (t task) completeSummary(c object) {
	t.completeListedHealth(c)
	state := field[container.ContainerState](c, "State")
	running := state == container.StateRunning || state == container.StatePaused
	setField(c, t.labels(field[map[string]string](c, "Labels")), "Labels")
	setField(c, t.networkMode(), "HostConfig", "NetworkMode")
	setField(c, t.networks(running), "NetworkSettings", "Networks")
	if running {
		setField(c, portList(t.ports(nil)), "Ports")
	}
}

// completeDetails turns the engine's description of the container into Swarm's.
func (t task) completeDetails(c object, hostname string) {
	t.completeHealth(c)
	running := field[bool](c, "State", "Running")
	setField(c, t.labels(field[map[string]string](c, "Config", "Labels")), "Config", "Labels")
	setField(c, hostname, "Config", "Hostname")
	setField(c, t.networkMode(), "HostConfig", "NetworkMode")
	setField(c, t.bindings(), "HostConfig", "PortBindings")
	networks := t.networks(running)
	for name, endpoint := range networks {
		if endpoint.NetworkID != "" {
			endpoint.Aliases = append(slices.Clip(t.service().Spec.NetworkAliases[name]), hostname)
		}
	}
	setField(c, networks, "NetworkSettings", "Networks")
	if running {
		setField(c, t.ports(field[network.PortSet](c, "Config", "ExposedPorts")), "NetworkSettings", "Ports")
	}
}
