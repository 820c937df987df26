package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// isBridge reports whether a network_mode means the engine's default network.
func isBridge(value string) bool { return value == "bridge" || value == "default" }

func checkNetworkMode(value string) finding {
	switch {
	case value == "" || value == string(api.NetworkHost) || value == string(api.NetworkNone),
		strings.HasPrefix(value, types.ServicePrefix), isNetworkName(value), isBridge(value):
		return finding{}
	case strings.HasPrefix(value, types.ContainerPrefix):
		return refuse("a container belongs to one node and gets another name with each start", "name a service of this file: service:NAME")
	}
	return refuse(fmt.Sprintf("%q is not a network mode", value), "to join a network, name it in networks")
}

// networkMode returns the mode of a service whose tasks get no address; empty for other services.
func networkMode(value string) api.NetworkMode {
	if mode := api.NetworkMode(value); mode == api.NetworkHost || mode == api.NetworkNone || mode.Owner() != "" {
		return mode
	}
	return ""
}

// predefinedNetworks gives services on an external network called host or none this network mode.
// That is how files for Docker Swarm ask for it: the engine has networks with these names.
func (c *converter) predefinedNetworks() {
	predefined := map[string]string{} // names by key
	for key, n := range c.model.Networks {
		if n.External && networkMode(n.Name) != "" {
			predefined[key] = n.Name
		}
	}
	for name, s := range c.model.Services {
		for key := range s.Networks {
			if predefined[key] == "" {
				continue
			}
			if len(s.Networks) > 1 {
				c.failAt("services."+name+".networks", fmt.Sprintf("a service on the network %s can be on no other network", predefined[key]), "")
			}
			s.NetworkMode, s.Networks = predefined[key], nil
			c.model.Services[name] = s
			break
		}
	}
	maps.DeleteFunc(c.model.Networks, func(key string, _ types.NetworkConfig) bool { return predefined[key] != "" })
}

// withoutAddress completes the spec of a service whose tasks get no address.
func (c *converter) withoutAddress(at string, in types.ServiceConfig, spec *api.ServiceSpec) {
	mode := networkMode(in.NetworkMode)
	if mode == "" || mode.Owner() != "" { // see sidecars
		return
	}
	spec.Task.NetworkMode, spec.EndpointMode = mode, api.EndpointNone
	ports := spec.Ports
	spec.Ports = nil
	for i, p := range ports {
		at := c.portPlace(at+".ports", i, len(ports))
		if mode == api.NetworkNone {
			c.warnAt(at, "not published, because the service has no network", "")
			continue
		}
		if p.HostIP.IsValid() {
			c.hostIPOfNode(at, spec.Name, p)
		} else if p.Published != 0 && p.Published != p.Target {
			c.warnAt(at, fmt.Sprintf("in the node's network, port %d answers where the program listens", p.Target), "set port and address in the program's configuration")
		}
		if p.Allow != "" {
			c.failAt(at+".x-orch.allow", "allow cannot be enforced with network_mode: host", "use the node's firewall")
		}
		if p.Limit != (api.Rate{}) {
			c.failAt(at+".x-orch.limit", "limit cannot be enforced with network_mode: host", "use the node's firewall")
		}
		// The scheduler keeps two programs with the same port apart.
		port := api.Port{Published: p.Target, Target: p.Target, Protocol: p.Protocol, Host: true}
		if !slices.Contains(spec.Ports, port) {
			spec.Ports = append(spec.Ports, port)
		}
	}
}
