package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
)

// serviceWriter translates one service. Each field of its spec is written to out, or refused by name.
type serviceWriter struct {
	*writer
	*Service
	out types.ServiceConfig
}

// refuseIf refuses a field of the spec that is set.
func (w *serviceWriter) refuseIf(set bool, field, why string) {
	if set {
		w.refuse("%s: %s: %s", w.Spec.Name, field, why)
	}
}

const unsupported = "orch does not support this setting: remove it from the service"

func (w *serviceWriter) write() types.ServiceConfig {
	task := &w.Spec.TaskTemplate
	w.out.Deploy = &types.DeployConfig{
		Labels: ownLabels(w.Spec.Labels), UpdateConfig: updateConfig(w.Spec.UpdateConfig), RollbackConfig: updateConfig(w.Spec.RollbackConfig),
	}
	w.refuseIf(task.Runtime != "" && task.Runtime != swarm.RuntimeContainer || task.PluginSpec != nil || task.NetworkAttachmentSpec != nil,
		"Runtime", "orch runs only containers")
	w.container(task.ContainerSpec)
	w.mode()
	w.placement()
	w.resources(task.Resources)
	w.networks()
	w.ports()
	if r := task.RestartPolicy; r != nil {
		w.out.Deploy.RestartPolicy = &types.RestartPolicy{
			Condition: string(r.Condition), Delay: (*types.Duration)(r.Delay), MaxAttempts: r.MaxAttempts, Window: (*types.Duration)(r.Window),
		}
	}
	if log := task.LogDriver; log != nil {
		w.out.Logging = &types.LoggingConfig{Driver: log.Name, Options: log.Options}
	}
	return w.out
}

func updateConfig(u *swarm.UpdateConfig) *types.UpdateConfig {
	if u == nil {
		return nil
	}
	return &types.UpdateConfig{
		Parallelism: &u.Parallelism, Delay: types.Duration(u.Delay), FailureAction: string(u.FailureAction),
		Monitor: types.Duration(u.Monitor), MaxFailureRatio: u.MaxFailureRatio, Order: string(u.Order),
	}
}

func (w *serviceWriter) mode() {
	mode := w.Spec.Mode
	w.refuseIf(mode.ReplicatedJob != nil || mode.GlobalJob != nil, "Mode", "a job would run again: remove it from Swarm, and add it to the compose file afterwards")
	if mode.Global != nil {
		w.out.Deploy.Mode = "global"
	} else {
		w.out.Deploy.Replicas = new(replicasOf(&w.Spec))
	}
}

// placement leaves out Platforms: Docker's clients fill them in from the image, as orch does.
func (w *serviceWriter) placement() {
	out := &w.out.Deploy.Placement
	out.Constraints = lists.Map(slices.Concat(w.constraints(w.Service), w.stayConstraints(w.Service)), (*api.Constraint).String)
	if in := w.Spec.TaskTemplate.Placement; in != nil {
		out.MaxReplicas = in.MaxReplicas
		for _, p := range in.Preferences {
			if p.Spread != nil {
				out.Preferences = append(out.Preferences, types.PlacementPreferences{Spread: p.Spread.SpreadDescriptor})
			}
		}
	}
}

func cpus(nano int64) types.NanoCPUs { return types.NanoCPUs(float64(nano) / 1e9) }

func (w *serviceWriter) resources(in *swarm.ResourceRequirements) {
	if in == nil {
		return
	}
	out := &w.out.Deploy.Resources
	limits := cmp.Or(in.Limits, &swarm.Limit{})
	if *limits != (swarm.Limit{}) {
		out.Limits = &types.Resource{NanoCPUs: cpus(limits.NanoCPUs), MemoryBytes: types.UnitBytes(limits.MemoryBytes), Pids: limits.Pids}
	}
	if r := in.Reservations; r != nil && (r.NanoCPUs != 0 || r.MemoryBytes != 0 || len(r.GenericResources) > 0) {
		out.Reservations = &types.Resource{NanoCPUs: cpus(r.NanoCPUs), MemoryBytes: types.UnitBytes(r.MemoryBytes)}
		for _, g := range r.GenericResources {
			w.refuseIf(g.NamedResourceSpec != nil, "Resources.Reservations.GenericResources.NamedResourceSpec", "reserve an amount instead")
			if d := g.DiscreteResourceSpec; d != nil {
				out.Reservations.GenericResources = append(out.Reservations.GenericResources,
					types.GenericResource{DiscreteResourceSpec: &types.DiscreteGenericResource{Kind: d.Kind, Value: d.Value}})
			}
		}
	}
	if swap := in.SwapBytes; swap != nil && *swap < 0 {
		w.out.MemSwapLimit = -1
	} else if swap != nil { // compose counts memory and swap together
		w.out.MemSwapLimit = types.UnitBytes(limits.MemoryBytes + *swap)
	}
	w.refuseIf(in.MemorySwappiness != nil && *in.MemorySwappiness >= 0, "Resources.MemorySwappiness", unsupported)
}

func (w *serviceWriter) networks() {
	w.out.Networks = map[string]*types.ServiceNetworkConfig{}
	for _, a := range w.Spec.TaskTemplate.Networks {
		w.refuseIf(len(a.DriverOpts) > 0, "Networks.DriverOpts", unsupported)
		switch n := w.Networks[a.Target]; n.Driver {
		case "host":
			w.out.NetworkMode = "host"
		case "overlay":
			aliases := slices.DeleteFunc(slices.Clone(a.Aliases), func(alias string) bool { return alias == w.Key })
			if name := w.Spec.Name; name != w.Key && name != w.stack.FullName(w.Service) {
				aliases = append(aliases, name)
			}
			w.out.Networks[w.network(&n)] = &types.ServiceNetworkConfig{Aliases: aliases}
		default:
			w.refuseIf(true, "Networks", fmt.Sprintf("the network %s has the driver %q, and orch has only overlay networks and host", cmp.Or(n.Name, a.Target), n.Driver))
		}
	}
}

func (w *serviceWriter) ports() {
	if e := w.Spec.EndpointSpec; e != nil && e.Mode != swarm.ResolutionModeVIP {
		w.out.Deploy.EndpointMode = string(e.Mode)
	}
	for _, p := range portsOf(w.Service) {
		port := types.ServicePortConfig{Name: p.Name, Mode: string(p.PublishMode), Target: p.TargetPort, Protocol: string(protocolOf(p))}
		if p.PublishedPort != 0 {
			port.Published = strconv.FormatUint(uint64(p.PublishedPort), 10)
		}
		if allow := w.allowOf(portOf(p)); allow != "" {
			port.Extensions = types.Extensions{"x-orch": map[string]any{"allow": strings.Split(string(allow), ",")}}
		}
		w.out.Ports = append(w.out.Ports, port)
	}
}

func (w *serviceWriter) container(c *swarm.ContainerSpec) {
	out := &w.out
	out.Image, out.Labels, out.Hostname, out.WorkingDir, out.User, out.GroupAdd = c.Image, ownLabels(c.Labels), w.withOldName(c.Hostname), c.Dir, c.User, c.Groups
	out.Init, out.StopSignal, out.StopGracePeriod = c.Init, c.StopSignal, (*types.Duration)(c.StopGracePeriod)
	out.Tty, out.StdinOpen, out.ReadOnly, out.Sysctls, out.OomScoreAdj = c.TTY, c.OpenStdin, c.ReadOnly, c.Sysctls, c.OomScoreAdj
	out.CapAdd, out.CapDrop = c.CapabilityAdd, c.CapabilityDrop
	if !hasDigest(w.Service) {
		out.PullPolicy = types.PullPolicyMissing // later deploys keep the image that Swarm ran
	}
	if len(c.Command) > 0 {
		out.Entrypoint = c.Command
	}
	if len(c.Args) > 0 {
		out.Command = c.Args
	}
	out.Environment = types.NewMappingWithEquals(c.Env)
	for _, value := range out.Environment {
		if value != nil {
			*value = w.withOldName(*value)
		}
	}
	w.refuseIf(!c.Isolation.IsDefault(), "Isolation", "orch runs Linux containers")
	out.Ulimits = map[string]*types.UlimitsConfig{}
	for _, u := range c.Ulimits {
		out.Ulimits[u.Name] = &types.UlimitsConfig{Soft: int(u.Soft), Hard: int(u.Hard)}
	}
	filled := append([]string{c.Hostname}, c.Env...)
	for _, m := range c.Mounts {
		filled = append(filled, m.Source)
	}
	for _, placeholder := range api.UnknownPlaceholders(strings.Join(filled, "\n")) {
		w.refuseIf(true, "Env, Hostname or Mounts", "orch does not fill in "+placeholder+": write its value")
	}
	w.health(c)
	w.names(c)
	w.privileges(c.Privileges)
	w.files(c)
	for i := range c.Mounts {
		w.mount(&c.Mounts[i])
	}
}

// withOldName fills in the service's name if the service gets another one. Programs name their data after it.
func (w *serviceWriter) withOldName(text string) string {
	if w.stack.FullName(w.Service) == w.Spec.Name {
		return text
	}
	return serviceName.ReplaceAllLiteralString(text, w.Spec.Name)
}

func (w *serviceWriter) health(c *swarm.ContainerSpec) {
	h := c.Healthcheck
	if h == nil {
		return
	}
	unlessZero := func(d time.Duration) *types.Duration {
		if d == 0 {
			return nil
		}
		return new(types.Duration(d))
	}
	w.out.HealthCheck = &types.HealthCheckConfig{
		Test: h.Test, Interval: unlessZero(h.Interval), Timeout: unlessZero(h.Timeout), StartPeriod: unlessZero(h.StartPeriod), StartInterval: unlessZero(h.StartInterval),
	}
	if h.Retries != 0 {
		w.out.HealthCheck.Retries = new(uint64(h.Retries))
	}
}

// names writes how a task resolves names.
func (w *serviceWriter) names(c *swarm.ContainerSpec) {
	for _, line := range c.Hosts { // ADDRESS NAME...
		fields := strings.Fields(line)
		w.refuseIf(len(fields) < 2, "Hosts", fmt.Sprintf("%q is not an address with names", line))
		for _, name := range fields[min(1, len(fields)):] {
			w.hosts[w.Key] = append(w.hosts[w.Key], name+"="+fields[0])
		}
		if strings.HasPrefix(line, "host-gateway ") {
			w.note("%s: host-gateway is the node's own address in orch, not that of Docker's bridge", w.Spec.Name)
		}
	}
	if dns := c.DNSConfig; dns != nil {
		w.out.DNSSearch, w.out.DNSOpts = dns.Search, dns.Options
		w.out.DNS = lists.Texts(dns.Nameservers...)
	}
}

func (w *serviceWriter) privileges(p *swarm.Privileges) {
	if p == nil {
		return
	}
	add := func(set bool, option string) {
		if set {
			w.out.SecurityOpt = append(w.out.SecurityOpt, option)
		}
	}
	w.refuseIf(p.CredentialSpec != nil && *p.CredentialSpec != swarm.CredentialSpec{}, "Privileges.CredentialSpec", "orch runs Linux containers")
	if s := p.SELinuxContext; s != nil {
		add(s.Disable, "label=disable")
		add(s.User != "", "label=user:"+s.User)
		add(s.Role != "", "label=role:"+s.Role)
		add(s.Type != "", "label=type:"+s.Type)
		add(s.Level != "", "label=level:"+s.Level)
	}
	if s := p.Seccomp; s != nil {
		add(s.Mode == swarm.SeccompModeUnconfined, "seccomp=unconfined")
		w.refuseIf(s.Mode == swarm.SeccompModeCustom || len(s.Profile) > 0, "Privileges.Seccomp.Profile", "remove the profile, and name its file in security_opt afterwards")
	}
	add(p.AppArmor != nil && p.AppArmor.Mode == swarm.AppArmorModeDisabled, "apparmor=unconfined")
	add(p.NoNewPrivileges, "no-new-privileges")
}
