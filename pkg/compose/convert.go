package compose

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

// defaultStopGrace is Docker Swarm's.
const defaultStopGrace = 10 * time.Second

// converter converts a loaded model to specs and reports problems through scan.
type converter struct {
	*scan
	stack    string
	remote   bool // see Options
	model    *types.Project
	project  *Project
	declared filesByKey

	builds map[string]bool // services whose images are in project.Builds

	awaited        map[string]bool   // services that others wait for to complete
	awaitedHealthy map[string]bool   // services that others wait for to be healthy
	linked         map[string][]link // links that define an alias, by the service that gets it
	// ambiguous are the aliases of links that are also a name of another service.
	ambiguous map[string]bool
	routeAt   map[string][]string // the place of each HTTP route, by service
	users     map[string][]byte   // secrets with users that labels name

	hasCluster  bool                          // Options.Deployed is set
	askDeployed func() ([]api.Service, error) // Options.Deployed, until it has answered
	deployed    []api.Service
	deployedErr error // Load returns it
}

func newConverter(stack string, model *types.Project, files *scan) *converter {
	return &converter{
		scan: files, stack: stack, model: model, project: &Project{Stack: stack}, declared: declaredFiles(model),
		builds: map[string]bool{}, routeAt: map[string][]string{},
	}
}

func (c *converter) convert() {
	if len(c.model.Services) == 0 && len(c.model.DisabledServices) == 0 {
		c.failAt("services", noServices, "")
	}
	for _, name := range api.SortedKeys(c.model.DisabledServices) {
		c.project.Disabled = append(c.project.Disabled, c.stack+"_"+name)
	}
	if len(c.model.Services) == 0 && len(c.model.DisabledServices) > 0 {
		c.warnAt("services", "no service is deployed, because each has a profile that is not enabled", "enable one with --profile or COMPOSE_PROFILES")
	}
	if c.model.Networks == nil {
		c.model.Networks = types.Networks{}
	}
	c.predefinedNetworks()
	c.namedNetworks()
	c.bridgeNetwork()
	c.defaultNetwork()
	c.warnBridged()
	c.relations()
	c.checkSocketChoice("x-orch", c.model.Extensions)
	for _, name := range api.SortedKeys(c.model.Services) {
		c.project.Services = append(c.project.Services, c.service("services."+name, name, c.model.Services[name]))
	}
	c.sidecars()
	c.unscaled()
	c.labelRoutes()
	c.checkRoutes()
	c.setUpScripts()
	c.blindProxies()
	c.backups()
	c.hooks()
	c.networks()
	c.volumes()
	c.mirrors()
	c.acceptRisks()
	c.files()
	c.publishedOnce()
	c.cycles()
	c.fixedAddresses()
	c.traceVariables()
}

// bridgeNetwork puts services on the engine's own network, which Docker Swarm calls bridge, on the
// stack's default network instead.
func (c *converter) bridgeNetwork() {
	for _, key := range api.SortedKeys(c.model.Networks) {
		if n := c.model.Networks[key]; !n.External || n.Name != "bridge" {
			continue
		}
		c.warnAt("networks."+key, "services on the node's bridge join the stack's default network instead", "")
		for _, s := range c.model.Services {
			delete(s.Networks, key)
		}
		delete(c.model.Networks, key)
	}
}

// defaultNetwork attaches services without networks to the stack's default network.
// compose-go does not if the service has a network_mode, even bridge.
func (c *converter) defaultNetwork() {
	for name, s := range c.model.Services {
		if len(s.Networks) > 0 || networkMode(s.NetworkMode) != "" {
			continue
		}
		s.Networks = map[string]*types.ServiceNetworkConfig{"default": nil}
		c.model.Services[name] = s
		if _, there := c.model.Networks["default"]; !there {
			c.model.Networks["default"] = types.NetworkConfig{Name: c.stack + "_default"}
		}
	}
}

// warnBridged warns about services with network_mode: bridge that share the default network with other services. With
// docker compose, the two kinds cannot reach each other.
func (c *converter) warnBridged() {
	var bridged []string
	isShared := false
	for _, name := range api.SortedKeys(c.model.Services) {
		s := c.model.Services[name]
		if isBridge(s.NetworkMode) {
			bridged = append(bridged, name)
		} else if _, isOnDefault := s.Networks["default"]; isOnDefault {
			isShared = true
		}
	}
	if !isShared {
		return
	}
	for _, name := range bridged {
		c.warnAt("services."+name+".network_mode", "the service joins the stack's default network instead, and reaches the other services there",
			"omit network_mode, or give the service a network of its own")
	}
}

// service converts the service at a path of the files.
func (c *converter) service(at, name string, in types.ServiceConfig) api.ServiceSpec {
	image := c.build(at, name, in)
	deploy := cmp.Or(in.Deploy, &types.DeployConfig{})
	spec := api.ServiceSpec{
		Name:     c.stack + "_" + name,
		Alias:    name,
		Labels:   plain(deploy.Labels),
		Networks: c.serviceNetworks(at, in.Networks),

		NetworkAliases: c.aliases(at, name, in),
		EndpointMode:   endpointMode(deploy.EndpointMode),

		Ports:     c.ports(at+".ports", in.Ports, c.defaultHostIP(in)),
		Expose:    exposed(in.Expose),
		Placement: c.placement(at, in.Platform, deploy.Placement),
		Update:    c.updateRules(at+".deploy.update_config", deploy.UpdateConfig),
		Restart:   c.restart(at, in.Restart, deploy.RestartPolicy),
		DependsOn: c.dependsOn(at+".depends_on", in.DependsOn),
		Task: api.TaskSpec{
			Image:        image,
			Entrypoint:   entrypoint(in.Entrypoint),
			Command:      c.command(at, in),
			Env:          environment(in.Environment),
			User:         in.User,
			WorkingDir:   in.WorkingDir,
			Hostname:     in.Hostname,
			Labels:       plain(in.Labels),
			Mounts:       c.mounts(at, in),
			Health:       c.health(at+".healthcheck", in.HealthCheck),
			Limits:       c.limits(at, in, deploy),
			Reservations: c.reservations(at, in, deploy),
			Init:         in.Init != nil && *in.Init,
			ReadOnly:     in.ReadOnly,
			CapAdd:       in.CapAdd,
			CapDrop:      in.CapDrop,
			Log:          logging(in.Logging),
			Container:    c.container(at, in, deploy),
			StopSignal:   in.StopSignal,
			StopGrace:    c.duration(at+".stop_grace_period", in.StopGracePeriod, defaultStopGrace),
		},
	}
	c.failIf(at, api.ValidateServiceName(spec.Name))
	if c.awaited[name] {
		spec.Restart.Condition = awaitedRestart(in, spec.Restart.Condition)
	}
	spec.Links = c.links(at, in)
	c.withoutAddress(at, in, &spec)
	c.pull(at, spec.Name, in)
	c.swap(at+".memswap_limit", &spec.Task)
	spec.Task.Files = c.serviceFiles(at, in, &spec.Task)
	spec.Rollback = c.rollbackRules(at+".deploy.rollback_config", deploy.RollbackConfig, spec.Update)
	spec.Mode, spec.Replicas = c.replicas(at, in, deploy)
	spec.ManyWriters = c.manyWriters(in)
	c.extension(at+".x-orch", in, &spec)
	c.job(at, name, &spec)
	c.failIf(at, spec.ValidateSize())
	return spec
}

// entrypoint returns the given entrypoint. An empty one removes the image's entrypoint.
func entrypoint(given types.ShellCommand) []string {
	if given != nil && len(given) == 0 {
		return []string{""}
	}
	return given
}

func (c *converter) command(at string, in types.ServiceConfig) []string {
	if len(in.Command) > 0 {
		return in.Command
	}
	if in.Command != nil && len(in.Entrypoint) == 0 {
		c.warnAt(at+".command", "an empty command means the image's command", "set entrypoint too to run without one")
	}
	return nil
}

// plain converts one of compose-go's maps to a plain map, or nil if it is empty.
func plain(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}

// environment returns NAME=VALUE for each variable. A NAME alone removes the variable from the
// image's environment.
func environment(in types.MappingWithEquals) []string {
	var env []string
	for _, key := range api.SortedKeys(in) {
		if value := in[key]; value != nil {
			key += "=" + *value
		}
		env = append(env, key)
	}
	return env
}

// duration returns d, or def if d is nil.
func (c *converter) duration(at string, d *types.Duration, def time.Duration) time.Duration {
	switch {
	case d == nil:
		return def
	case *d < 0:
		c.failAt(at, fmt.Sprintf("%s is negative", time.Duration(*d)), "")
	}
	return time.Duration(*d)
}

func (c *converter) health(at string, in *types.HealthCheckConfig) *api.Healthcheck {
	if in == nil {
		return nil
	}
	if in.Disable {
		return &api.Healthcheck{Test: []string{"NONE"}}
	}
	h := &api.Healthcheck{
		Test:        in.Test,
		Interval:    c.duration(at+".interval", in.Interval, 0),
		Timeout:     c.duration(at+".timeout", in.Timeout, 0),
		StartPeriod: c.duration(at+".start_period", in.StartPeriod, 0),

		StartInterval: c.duration(at+".start_interval", in.StartInterval, 0),
	}
	if in.Retries != nil {
		h.Retries = c.count(at+".retries", *in.Retries)
	}
	if len(h.Test) == 0 {
		return h // the image's test with different timing
	}
	switch rest := len(h.Test) - 1; h.Test[0] {
	case "NONE":
	case "CMD":
		if rest == 0 {
			c.failAt(at+".test", "CMD needs a command", "")
		}
	case "CMD-SHELL":
		if rest == 0 {
			c.failAt(at+".test", "CMD-SHELL needs a command line", "")
		} else if rest > 1 {
			c.warnAt(at+".test", "only the first string after CMD-SHELL is run", "write the command line as one string, or use CMD")
		}
	default:
		c.failAt(at+".test", "the first item must be CMD, CMD-SHELL or NONE", "put CMD before the command")
	}
	return h
}

// count converts n to an int and rejects absurdly large numbers.
func (c *converter) count(at string, n uint64) int {
	const most = 1 << 20
	if n > most {
		c.failAt(at, fmt.Sprintf("%d is more than %d", n, most), "")
		return 0
	}
	return int(n)
}

func (c *converter) mounts(at string, in types.ServiceConfig) []api.Mount {
	var mounts []api.Mount
	index := map[string]int{} // of each target in mounts
	fixed := 0                // number of mounts that a later one does not replace
	add := func(at string, m api.Mount) {
		i, taken := index[m.Target]
		switch {
		case !path.IsAbs(m.Target):
			c.failAt(at, fmt.Sprintf("the target %q is not an absolute path", m.Target), driveLetterHint(m))
		case taken && i < fixed: // the engine would refuse it
			c.failAt(at, "two mounts have the target "+m.Target, "remove one of them")
		case taken: // the later one counts; the scan warns
			mounts[i] = m
			return
		}
		index[m.Target] = len(mounts)
		mounts = append(mounts, m)
	}
	for i, v := range in.Volumes {
		at := fmt.Sprintf("%s.volumes[%d]", at, i)
		m := api.Mount{Type: api.MountType(v.Type), Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly}
		switch m.Type {
		case api.MountVolume:
			if v.Source == "" { // an anonymous volume of the slot
				m.NoCopy = v.Volume != nil && v.Volume.NoCopy
				break
			}
			if _, ok := c.model.Volumes[v.Source]; !ok {
				c.failAt(at, fmt.Sprintf("unknown volume %q", v.Source), "declare it in the top-level volumes")
			}
			setVolume(&m, c.model.Volumes[v.Source], v.Volume)
		case api.MountBind:
			m.Source = c.bindSource(at, in.Name, v)
			if v.Bind != nil {
				m.Propagation = v.Bind.Propagation
				if v.Bind.SELinux != "" {
					c.project.Relabel = append(c.project.Relabel, v.Source)
				}
			}
		case api.MountTmpfs:
			m.Options = []string{noExec}
			if v.Tmpfs != nil {
				m.SizeBytes, m.Mode = int64(v.Tmpfs.Size), v.Tmpfs.Mode
			}
		}
		add(at, m)
	}
	fixed = len(mounts)
	for i, t := range in.Tmpfs {
		at := fmt.Sprintf("%s.tmpfs[%d]", at, i)
		add(at, c.tmpfs(at, t))
	}
	return mounts
}

// setVolume completes m from the volume's declaration v.
func setVolume(m *api.Mount, v types.VolumeConfig, use *types.ServiceVolumeVolume) {
	m.Source = v.Name
	if !v.External {
		m.Driver, m.DriverOptions, m.Labels = v.Driver, plain(v.DriverOpts), plain(v.Labels)
		m.Shared = api.OnFileServer(v.Driver, v.DriverOpts)
	}
	if use != nil {
		m.NoCopy, m.Subpath = use.NoCopy, use.Subpath
	}
}

func (c *converter) serviceNetworks(at string, in map[string]*types.ServiceNetworkConfig) []string {
	var names []string
	for _, key := range api.SortedKeys(in) {
		network, ok := c.model.Networks[key]
		if !ok {
			c.failAt(at+".networks."+key, fmt.Sprintf("unknown network %q", key), "declare it in the top-level networks")
			continue
		}
		names = append(names, network.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// endpointMode returns "" for the default, so that writing the default changes nothing.
func endpointMode(mode string) api.EndpointMode {
	if api.EndpointMode(mode) == api.EndpointVIP {
		return ""
	}
	return api.EndpointMode(mode)
}

// networks adds the networks that services use.
func (c *converter) networks() {
	used := map[string]bool{}
	for _, s := range c.project.Services {
		for _, name := range s.Networks {
			used[name] = true
		}
	}
	byName := map[string]NetworkSpec{}
	for _, key := range api.SortedKeys(c.model.Networks) {
		n := c.model.Networks[key]
		if !used[n.Name] {
			continue
		}
		c.networkOptions("networks."+key, n)
		byName[n.Name] = NetworkSpec{Name: n.Name, Internal: n.Internal, Encrypted: isEncrypted(n.DriverOpts), External: bool(n.External)}
	}
	c.project.Networks = append(c.project.Networks, api.Sorted(byName)...)
}

// isEncrypted parses the option like Docker: an empty value turns it on.
func isEncrypted(options map[string]string) bool {
	value, there := options["encrypted"]
	on, err := strconv.ParseBool(value)
	return there && (value == "" || err == nil && on)
}

func (c *converter) volumes() {
	used := map[string]bool{}
	for _, s := range c.project.Services {
		for _, m := range s.Task.Mounts {
			used[m.Source] = used[m.Source] || m.Type == api.MountVolume
		}
	}
	byName, caches := map[string]VolumeSpec{}, map[string]bool{}
	for _, key := range api.SortedKeys(c.model.Volumes) {
		v := c.model.Volumes[key]
		c.checkWriters("volumes."+key+".x-orch", v)
		caches[v.Name] = c.isCache("volumes."+key+".x-orch", v)
		if !used[v.Name] {
			continue
		}
		byName[v.Name] = VolumeSpec{Name: v.Name, External: bool(v.External) || byName[v.Name].External}
	}
	c.project.Volumes = append(c.project.Volumes, api.Sorted(byName)...)
	c.markCaches(caches)
}
