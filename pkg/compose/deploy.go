package compose

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

func (c *converter) replicas(at string, in types.ServiceConfig, deploy *types.DeployConfig) (api.Mode, int) {
	given, where := deploy.Replicas, at+".deploy.replicas"
	if in.Scale != nil {
		if given != nil && *given != *in.Scale {
			c.failAt(at+".scale", fmt.Sprintf("scale is %d but deploy.replicas is %d", *in.Scale, *given), "remove one of them")
		}
		given, where = in.Scale, at+".scale"
	}
	mode := cmp.Or(api.Mode(deploy.Mode), api.ModeReplicated)
	if mode.Global() {
		if given != nil {
			c.failAt(where, "a "+deploy.Mode+" service runs once on every node and has no replicas", "")
		}
		return mode, 0
	}
	switch {
	case given == nil:
		return mode, 1
	case *given < 0:
		c.failAt(where, fmt.Sprintf("%d is negative", *given), "")
	}
	return mode, *given
}

// unscaled lists the services with the default number of replicas. A sidecar's default is its owner's number.
func (c *converter) unscaled() {
	given := make(map[string]bool)
	for _, spec := range c.project.Services {
		in := c.model.Services[spec.Alias]
		given[spec.Name] = in.Scale != nil || in.Deploy != nil && in.Deploy.Replicas != nil
	}
	for _, spec := range c.project.Services {
		if !given[spec.Name] && !given[spec.Task.NetworkMode.Owner()] && !spec.Mode.Global() && !spec.Task.Singleton {
			c.project.Unscaled = append(c.project.Unscaled, spec.Name)
		}
	}
}

// placement skips constraints that the scan has rejected.
func (c *converter) placement(at, platform string, in types.Placement) api.Placement {
	var out api.Placement
	if platform != "" {
		parts := strings.Split(platform, "/")
		if len(parts) > 3 || slices.Contains(parts, "") {
			c.failAt(at+".platform", fmt.Sprintf("%q is not a platform", platform), "write for example linux/arm64")
		}
		out.Platforms = []api.Platform{{OS: parts[0]}}
		if len(parts) > 1 {
			out.Platforms[0].Arch = parts[1]
		}
	}
	for _, text := range in.Constraints {
		if one, f := parseConstraint(text); f.verdict != refused {
			out.Constraints = append(out.Constraints, one)
		}
	}
	for _, p := range in.Preferences {
		if p.Spread != "" {
			out.Preferences = append(out.Preferences, p.Spread)
		}
	}
	out.MaxReplicasPerNode = int(min(in.MaxReplicas, math.MaxInt32))
	return out
}

// restart returns deploy.restart_policy, or else the older restart key as a policy.
func (c *converter) restart(at, short string, in *types.RestartPolicy) api.RestartPolicy {
	out := api.RestartPolicy{Condition: api.RestartAny, Delay: api.DefaultRestartDelay}
	if in == nil {
		c.shortRestart(at+".restart", short, &out)
		return out
	}
	condition, known := restartCondition(in.Condition)
	if other, _ := restartCondition(short); short != "" && other != condition {
		c.warnAt(at+".restart", "ignored, because deploy.restart_policy is set", "remove one of them")
	}
	at += ".deploy.restart_policy"
	if !known {
		c.failAt(at+".condition", fmt.Sprintf("%q is not a restart condition", in.Condition), "use any, on-failure or none")
	}
	out.Condition = condition
	if in.Delay != nil {
		out.SetDelay(c.duration(at+".delay", in.Delay, 0))
	}
	out.Window = c.duration(at+".window", in.Window, 0)
	if in.MaxAttempts != nil {
		out.MaxAttempts = c.count(at+".max_attempts", *in.MaxAttempts)
	}
	return out
}

// restartCondition parses the condition of a restart policy. docker compose also takes the words
// of the older restart key.
func restartCondition(text string) (condition api.RestartCondition, known bool) {
	switch text {
	case "", string(api.RestartAny), types.RestartPolicyAlways, types.RestartPolicyUnlessStopped:
		return api.RestartAny, true
	case string(api.RestartNone), types.RestartPolicyNo:
		return api.RestartNone, true
	case string(api.RestartOnFailure):
		return api.RestartOnFailure, true
	}
	return "", false
}

func (c *converter) shortRestart(at, short string, out *api.RestartPolicy) {
	condition, attempts, limited := strings.Cut(short, ":")
	switch condition {
	case "", types.RestartPolicyAlways, types.RestartPolicyUnlessStopped:
		limited = limited && condition != "" // only on-failure takes a number
	case types.RestartPolicyNo:
		out.Condition = api.RestartNone
	case types.RestartPolicyOnFailure:
		out.Condition = api.RestartOnFailure
		if limited {
			n, err := strconv.ParseUint(attempts, 10, 64)
			if err == nil {
				out.MaxAttempts, limited = c.count(at, n), false
			}
		}
	default:
		limited = true
	}
	if limited {
		c.failAt(at, fmt.Sprintf("%q is not a restart policy", short), `use "no", always, unless-stopped, on-failure or on-failure:TIMES`)
	}
}

// limits returns deploy.resources.limits or the service's older keys. Different values for
// the same resource are an error.
func (c *converter) limits(at string, in types.ServiceConfig, deploy *types.DeployConfig) api.Resources {
	given := cmp.Or(deploy.Resources.Limits, &types.Resource{})
	below := at + ".deploy.resources.limits"
	return api.Resources{
		NanoCPUs:    c.oneOf(at+".cpus", nanoCPUs(in.CPUS), below+".cpus", nanoCPUs(given.NanoCPUs.Value())),
		MemoryBytes: c.oneOf(at+".mem_limit", int64(in.MemLimit), below+".memory", int64(given.MemoryBytes)),
		Pids:        c.oneOf(at+".pids_limit", max(in.PidsLimit, 0), below+".pids", max(given.Pids, 0)), // -1: no limit
	}
}

func (c *converter) reservations(at string, in types.ServiceConfig, deploy *types.DeployConfig) api.Resources {
	given := cmp.Or(deploy.Resources.Reservations, &types.Resource{})
	below := at + ".deploy.resources.reservations"
	return api.Resources{
		NanoCPUs:    c.oneOf("", 0, below+".cpus", nanoCPUs(given.NanoCPUs.Value())),
		MemoryBytes: c.oneOf(at+".mem_reservation", int64(in.MemReservation), below+".memory", int64(given.MemoryBytes)),
		Generic:     c.generic(below+".generic_resources", given.GenericResources),
	}
}

// generic returns amounts of generic resources, which nodes' engines announce.
func (c *converter) generic(at string, in []types.GenericResource) map[string]int64 {
	var out map[string]int64
	for i, r := range in {
		at, d := fmt.Sprintf("%s[%d]", at, i), r.DiscreteResourceSpec
		if d == nil || d.Kind == "" || d.Value <= 0 {
			c.failAt(at, "kind or value is missing", "write for example discrete_resource_spec: {kind: gpu, value: 1}")
			continue
		}
		if out == nil {
			out = map[string]int64{}
		}
		out[d.Kind] += d.Value
	}
	return out
}

// oneOf returns the amount from the older key at oldAt or from the newer key at newAt.
func (c *converter) oneOf(oldAt string, old int64, newAt string, current int64) int64 {
	switch {
	case old < 0:
		c.failAt(oldAt, "the amount is negative", "")
	case current < 0:
		c.failAt(newAt, "the amount is negative", "")
	case old != 0 && current != 0 && old != current:
		c.failAt(oldAt, "deploy.resources has a different value", "remove one of them")
	}
	return cmp.Or(current, old)
}

// nanoCPUs rounds to millionths, because compose-go stores cpus in single precision.
func nanoCPUs(cpus float32) int64 {
	return int64(math.Round(float64(cpus)*1e6)) * 1000
}

// ports converts a service's ports. Those without a host_ip get defaultIP, which may be empty.
func (c *converter) ports(at string, in []types.ServicePortConfig, defaultIP string) []api.Port {
	seen := map[api.Port]bool{}
	var ports []api.Port
	for i, p := range in {
		at := c.portPlace(at, i, len(in))
		port := api.Port{Protocol: api.Protocol(strings.ToLower(p.Protocol)), Host: p.Mode == portOfHost}
		if port.Protocol != api.TCP && port.Protocol != api.UDP {
			c.failAt(at, fmt.Sprintf("the protocol %q cannot be published", p.Protocol), "use tcp or udp")
		}
		if p.Target == 0 || p.Target > math.MaxUint16 {
			c.failAt(at, fmt.Sprintf("the target %d is not a port number", p.Target), "use 1 to 65535")
		}
		port.Target = uint16(p.Target)
		if p.Published != "" {
			n, err := strconv.ParseUint(p.Published, 10, 16)
			if err != nil {
				c.failAt(at, fmt.Sprintf("%q is not a port number", p.Published), "give one port, or omit it to have one chosen")
			}
			port.Published = uint16(n)
		}
		if hostIP := cmp.Or(p.HostIP, defaultIP); hostIP != "" {
			addr, err := netip.ParseAddr(hostIP)
			if err != nil {
				c.failAt(at, fmt.Sprintf("%q is not an IP address", p.HostIP), "")
			}
			if !addr.IsUnspecified() {
				port.HostIP = addr
			}
		}
		c.portRules(at+".x-orch", p.Extensions["x-orch"], &port)
		if !seen[port] { // 0.0.0.0:80:80 and [::]:80:80 are the same
			seen[port] = true
			ports = append(ports, port)
		}
	}
	return ports
}

// portPlace returns the path of port i of n. A range becomes several ports, so an item's
// path is known only if the file has exactly n items.
func (c *converter) portPlace(at string, i, n int) string {
	_, last := c.places[fmt.Sprintf("%s[%d]", at, n-1)]
	_, more := c.places[fmt.Sprintf("%s[%d]", at, n)]
	if !last || more {
		return at
	}
	return fmt.Sprintf("%s[%d]", at, i)
}

// publishedOnce rejects stacks that publish a port twice.
func (c *converter) publishedOnce() {
	type key struct {
		port     uint16
		protocol api.Protocol
	}
	type owner struct {
		service string
		host    netip.Addr
		alone   bool
	}
	owners := map[key][]owner{}
	for _, s := range c.project.Services {
		for i, p := range s.Ports {
			if p.Published == 0 {
				continue
			}
			k := key{p.Published, p.Protocol}
			for _, o := range owners[k] {
				if p.Host && o.alone && o.service != s.Alias {
					continue // their tasks run on different nodes
				}
				if p.HostIP == o.host || !p.HostIP.IsValid() || !o.host.IsValid() {
					c.failAt(c.portPlace("services."+s.Alias+".ports", i, len(s.Ports)),
						fmt.Sprintf("port %d/%s is already published by %q", p.Published, p.Protocol, o.service), "")
					break
				}
			}
			owners[k] = append(owners[k], owner{s.Alias, p.HostIP, p.Host})
		}
	}
}

// exposed returns the ports in expose. They only say when a task is ready, so an entry that is no port is skipped.
func exposed(in []string) []api.PortRange {
	ports := map[api.Protocol][]uint16{}
	for _, text := range in {
		parsed, _ := types.ParsePortConfig(text)
		for _, p := range parsed {
			protocol := api.Protocol(strings.ToLower(p.Protocol))
			ports[protocol] = append(ports[protocol], uint16(p.Target))
		}
	}
	return api.PortRanges(ports)
}
