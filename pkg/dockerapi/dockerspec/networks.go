package dockerspec

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// engineBridge is the same for a task as no network.
const engineBridge = "bridge"

// Predefined reports whether every engine has a network with this name. It is no network of the cluster.
func Predefined(name string) bool {
	return name == engineBridge || name == string(api.NetworkHost) || name == string(api.NetworkNone)
}

func (c *converter) networks(out *api.ServiceSpec, in []swarm.NetworkAttachmentConfig, stack string) {
	const at = "TaskTemplate.Networks"
	aliases := make(map[string][]string)
	for _, n := range in {
		for _, option := range api.SortedKeys(n.DriverOpts) { // Swarm's overlay driver ignores the others
			c.refuse(strings.HasPrefix(option, "com.docker.network."), at+".DriverOpts", "%s is not supported: a task has one interface for all its networks", option)
		}
		switch {
		case !Predefined(n.Target):
			aliases[n.Target] = append(aliases[n.Target], n.Aliases...)
		case n.Target != engineBridge:
			c.refuse(len(in) > 1, at, "a service on the network %s can be on no other network", n.Target)
			out.Task.NetworkMode, out.EndpointMode = api.NetworkMode(n.Target), api.EndpointNone
		}
	}
	out.Networks = api.SortedKeys(aliases)
	// As in a compose file, a service of a stack may have its short name on all its networks.
	short, named := strings.CutPrefix(out.Name, stack+"_")
	if named && stack != "" && !slices.ContainsFunc(api.Sorted(aliases), func(names []string) bool { return !slices.Contains(names, short) }) {
		out.Alias = short
	}
	for network, names := range aliases {
		if aliases[network] = slices.DeleteFunc(names, func(name string) bool { return name == out.Alias }); len(aliases[network]) == 0 {
			delete(aliases, network)
		}
	}
	out.NetworkAliases = mapOrNil(aliases)
}

func (c *converter) endpoint(out *api.ServiceSpec, in *swarm.EndpointSpec) {
	if in == nil {
		return
	}
	c.refuse(in.Mode != swarm.ResolutionModeVIP && in.Mode != swarm.ResolutionModeDNSRR, "EndpointSpec.Mode", "%q: give vip or dnsrr", in.Mode)
	if in.Mode == swarm.ResolutionModeDNSRR && out.EndpointMode == "" {
		out.EndpointMode = api.EndpointDNSRR
	}
	for _, p := range in.Ports {
		port := c.port(p, out.Task.NetworkMode)
		if slices.Contains(out.Ports, port) { // View repeats a port that is published at several addresses
			continue
		}
		taken := slices.ContainsFunc(out.Ports, func(o api.Port) bool { return o.Published == port.Published && o.Protocol == port.Protocol })
		c.refuse(taken && port.Published != 0, "EndpointSpec.Ports.PublishedPort", "port %d/%s is published twice", port.Published, port.Protocol)
		out.Ports = append(out.Ports, port)
	}
}

func (c *converter) port(in swarm.PortConfig, mode api.NetworkMode) api.Port {
	const at = "EndpointSpec.Ports."
	out := api.Port{
		Published: uint16(in.PublishedPort), Target: uint16(in.TargetPort), Protocol: api.Protocol(in.Protocol), Host: in.PublishMode == swarm.PortConfigPublishModeHost,
	}
	c.refuse(out.Protocol != api.TCP && out.Protocol != api.UDP, at+"Protocol", "orch cannot publish %q: use tcp or udp", in.Protocol)
	c.refuse(in.TargetPort == 0 || in.TargetPort > math.MaxUint16, at+"TargetPort", "%d is not a port number", in.TargetPort)
	c.refuse(in.PublishedPort > math.MaxUint16, at+"PublishedPort", "%d is not a port number", in.PublishedPort)
	c.refuse(!out.Host && in.PublishMode != swarm.PortConfigPublishModeIngress, at+"PublishMode", "%q: give ingress or host", in.PublishMode)
	if mode == api.NetworkHost {
		c.refuse(out.Published != 0 && out.Published != out.Target, at+"PublishedPort", "on the network host, port %d cannot be published as %d", out.Target, out.Published)
		out.Published, out.Host = out.Target, true
	}
	return out
}

// portKey is what Docker's types can say about a port.
func portKey(p api.Port) string {
	return fmt.Sprintf("%05d %05d %s %t", p.Published, p.Target, p.Protocol, p.Host)
}
