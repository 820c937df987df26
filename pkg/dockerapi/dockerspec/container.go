package dockerspec

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// inContainer begins the names of a container's fields in messages.
const inContainer = "TaskTemplate.ContainerSpec."

func (c *converter) task(task *swarm.TaskSpec) api.TaskSpec {
	in := task.ContainerSpec
	_, err := reference.ParseAnyReference(in.Image)
	c.refuse(in.Image == "", inContainer+"Image", "the image is missing")
	c.refuse(in.Image != "" && err != nil, inContainer+"Image", "%q is not a valid repository/tag", in.Image)
	c.refuse(!strings.EqualFold(string(in.Isolation), string(container.IsolationDefault)), inContainer+"Isolation", "%q exists only on Windows", in.Isolation)
	c.checkPlaceholders(inContainer+"Hostname", in.Hostname)
	out := api.TaskSpec{
		Image: in.Image, Entrypoint: listOrNil(in.Command), Command: listOrNil(in.Args), Env: c.environment(in.Env),
		User: in.User, WorkingDir: in.Dir, Hostname: in.Hostname, Labels: mapOrNil(in.Labels),
		Mounts: c.mounts(in.Mounts), Files: c.files(in), Health: c.health(in.Healthcheck),
		Init: valueOf(in.Init), ReadOnly: in.ReadOnly, CapAdd: listOrNil(in.CapabilityAdd), CapDrop: listOrNil(in.CapabilityDrop),
		StopSignal: in.StopSignal, StopGrace: *in.StopGracePeriod,
	}
	if log := valueOf(task.LogDriver); log.Name != "" || len(log.Options) > 0 {
		out.Log = &api.LogConfig{Driver: log.Name, Options: mapOrNil(log.Options)}
	}
	options := c.options(in)
	out.Limits, out.Reservations, options.MemorySwapBytes = c.resources(task.Resources)
	out.Container = unlessZero(options)
	return out
}

func unlessZero[T any](value T) *T {
	if reflect.ValueOf(value).IsZero() {
		return nil
	}
	return &value
}

// checkPlaceholders refuses the templates that Swarm fills in and orch does not.
func (c *converter) checkPlaceholders(field, text string) {
	for _, unknown := range api.UnknownPlaceholders(text) {
		c.refuse(true, field, "orch does not know the placeholder %s: known are {{.%s}}", unknown, strings.Join(api.Placeholders(), "}}, {{."))
	}
}

// environment returns the last value of each variable.
func (c *converter) environment(in []string) []string {
	variables := make(map[string]string)
	for _, variable := range in {
		c.checkPlaceholders(inContainer+"Env", variable)
		variables[variableName(variable)] = variable
	}
	return listOrNil(api.Sorted(variables))
}

func variableName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

func (c *converter) health(given *container.HealthConfig) *api.Healthcheck {
	in := valueOf(given)
	if len(in.Test) > 0 {
		runs := (in.Test[0] == "CMD" || in.Test[0] == "CMD-SHELL") && len(in.Test) > 1
		c.refuse(!runs && in.Test[0] != "NONE", inContainer+"Healthcheck.Test", "give NONE, or CMD or CMD-SHELL and a command")
	}
	tooShort := func(d time.Duration) bool { return d != 0 && d < container.MinimumDuration }
	c.refuse(slices.ContainsFunc([]time.Duration{in.Interval, in.Timeout, in.StartPeriod, in.StartInterval}, tooShort),
		inContainer+"Healthcheck", "times are in nanoseconds, and cannot be less than %v", container.MinimumDuration)
	return unlessZero(api.Healthcheck{
		Test: listOrNil(in.Test), Interval: in.Interval, Timeout: in.Timeout, Retries: in.Retries, StartPeriod: in.StartPeriod, StartInterval: in.StartInterval,
	})
}

// minMemory is Swarm's lowest limit of memory, in bytes.
const minMemory = 4 << 20

// resources also returns the limit of memory and swap together.
func (c *converter) resources(in *swarm.ResourceRequirements) (limits, reservations api.Resources, withSwap int64) {
	const at = "TaskTemplate.Resources."
	most, least := valueOf(in.Limits), valueOf(in.Reservations)
	limits = api.Resources{NanoCPUs: most.NanoCPUs, MemoryBytes: most.MemoryBytes, Pids: max(most.Pids, 0)} // -1: no limit
	reservations = api.Resources{NanoCPUs: least.NanoCPUs, MemoryBytes: least.MemoryBytes}
	c.refuse(most.MemoryBytes != 0 && most.MemoryBytes < minMemory, at+"Limits.MemoryBytes", "%d bytes: give at least 4 MiB", most.MemoryBytes)
	generic := make(map[string]int64)
	for _, r := range least.GenericResources {
		c.refuse(r.NamedResourceSpec != nil, at+"Reservations.GenericResources.NamedResourceSpec", "orch reserves only amounts: give a DiscreteResourceSpec")
		if amount := r.DiscreteResourceSpec; amount != nil {
			c.refuse(amount.Kind == "" || amount.Value <= 0, at+"Reservations.GenericResources.DiscreteResourceSpec", "give a kind and a positive value")
			generic[amount.Kind] += amount.Value
		}
	}
	reservations.Generic = mapOrNil(generic)
	c.refuse(in.MemorySwappiness != nil && *in.MemorySwappiness != -1, at+"MemorySwappiness", "orch does not set it: leave it out, or limit SwapBytes")
	switch swap := in.SwapBytes; {
	case swap == nil:
	case *swap == -1:
		withSwap = -1
	default:
		c.refuse(*swap < 0 || most.MemoryBytes == 0, at+"SwapBytes", "give -1, or an amount together with a limit of memory")
		withSwap = most.MemoryBytes + *swap
	}
	return limits, reservations, withSwap
}

func (c *converter) options(in *swarm.ContainerSpec) api.ContainerOptions {
	c.refuse(in.OomScoreAdj < -1000 || in.OomScoreAdj > 1000, inContainer+"OomScoreAdj", "%d is not between -1000 and 1000", in.OomScoreAdj)
	c.refuse(slices.Contains(in.DNSConfig.Nameservers, netip.Addr{}), inContainer+"DNSConfig.Nameservers", "an address is empty")
	out := api.ContainerOptions{
		GroupAdd: listOrNil(in.Groups), TTY: in.TTY, StdinOpen: in.OpenStdin, ExtraHosts: c.hosts(in.Hosts),
		DNS: listOrNil(in.DNSConfig.Nameservers), DNSSearch: listOrNil(in.DNSConfig.Search), DNSOptions: listOrNil(in.DNSConfig.Options),
		SecurityOpt: c.securityOptions(valueOf(in.Privileges)), Sysctls: mapOrNil(in.Sysctls), OOMScoreAdj: int(in.OomScoreAdj),
	}
	for _, u := range in.Ulimits {
		limit := valueOf(u)
		c.refuse(limit.Name == "", inContainer+"Ulimits", "a name is missing")
		out.Ulimits = append(out.Ulimits, api.Ulimit{Name: limit.Name, Soft: limit.Soft, Hard: limit.Hard})
	}
	return out
}

// hostGateway stands for the address of a task's node.
const hostGateway = "host-gateway"

// hosts parses lines of /etc/hosts.
func (c *converter) hosts(lines []string) (out []api.HostEntry) {
	for _, line := range lines {
		address, names, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " ")
		addr, err := netip.ParseAddr(strings.Trim(address, "[]"))
		c.refuse(names == "" || err != nil && address != hostGateway, inContainer+"Hosts", "%q: give an IP address and names, such as \"192.0.2.1 db\"", line)
		for name := range strings.FieldsSeq(names) {
			out = append(out, api.HostEntry{Name: name, Addr: addr})
		}
	}
	return out
}

// The engine's security options.
const (
	noNewPrivileges = "no-new-privileges"
	noAppArmor      = "apparmor=unconfined"
	noSeccomp       = "seccomp=unconfined"
	noSELinux       = "label=disable"
)

// seLinuxParts returns the fields of a context by the start of their security options.
func seLinuxParts(context *swarm.SELinuxContext) map[string]*string {
	return map[string]*string{"label=user:": &context.User, "label=role:": &context.Role, "label=type:": &context.Type, "label=level:": &context.Level}
}

func (c *converter) securityOptions(in swarm.Privileges) (out []string) {
	const at = inContainer + "Privileges."
	add := func(wanted bool, option string) {
		if wanted {
			out = append(out, option)
		}
	}
	c.refuse(valueOf(in.CredentialSpec) != swarm.CredentialSpec{}, at+"CredentialSpec", "it exists only on Windows")
	context := valueOf(in.SELinuxContext)
	add(context.Disable, noSELinux)
	parts := seLinuxParts(&context)
	for _, start := range api.SortedKeys(parts) {
		add(!context.Disable && *parts[start] != "", start+*parts[start])
	}
	seccomp, armor := valueOf(in.Seccomp), valueOf(in.AppArmor).Mode
	custom := seccomp.Mode == swarm.SeccompModeCustom
	c.refuse(!custom && !slices.Contains([]swarm.SeccompMode{"", swarm.SeccompModeDefault, swarm.SeccompModeUnconfined}, seccomp.Mode), at+"Seccomp.Mode", "give default, unconfined or custom")
	c.refuse(custom != (len(seccomp.Profile) > 0), at+"Seccomp.Profile", "a profile and the mode custom need each other")
	c.refuse(!slices.Contains([]swarm.AppArmorMode{"", swarm.AppArmorModeDefault, swarm.AppArmorModeDisabled}, armor), at+"AppArmor.Mode", "give default or disabled")
	add(seccomp.Mode == swarm.SeccompModeUnconfined, noSeccomp)
	add(custom, "seccomp="+string(seccomp.Profile))
	add(armor == swarm.AppArmorModeDisabled, noAppArmor)
	add(in.NoNewPrivileges, noNewPrivileges)
	return out
}
