package deployers

import (
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// spec judges all that a service would have, whoever has put it there. Otherwise a deployer could give new code
// to a service with an admin's privileges. peers are the services of its stack after the change.
func (j *judge) spec(s *api.ServiceSpec, peers []*api.ServiceSpec) {
	defer j.about(s.Name)()
	j.task(&s.Task)
	j.ports(s.Ports)
	j.routes(s, peers)
	j.dnsNames(s)
	j.privileged(s.OnAddressChange != nil, "on_address_change")
	for _, name := range s.Networks {
		j.network(name)
	}
	for _, alias := range api.SortedKeys(s.Links) {
		j.refersTo(s.Links[alias])
	}
	for _, d := range s.DependsOn {
		if !j.mayHaveService(d.Service) { // no grant allows it: a dependency on a job runs that job
			j.refuse("depend on the service %s", d.Service)
		}
	}
	if step := s.PreStartStep; step != nil && !j.mayHaveService(step.Of) {
		j.refuse("be a step of the service %s", step.Of)
	}
	for _, p := range s.Backups {
		j.need(api.GrantStore.Of(p.Store), "back up to the store %s", p.Store)
		j.volume(p.Volume)
		if stem, _, _ := strings.Cut(p.Volume, "{{"); !j.mayName(stem) && j.othersMount(p.Volume) {
			j.refuse("set the backup policy of the volume %s, which another stack uses", p.Volume)
		}
	}
}

func (j *judge) refersTo(service string) {
	if !j.mayHaveService(service) {
		j.need(api.GrantService.Of(service), "refer to the service %s", service)
	}
}

// defaultCaps are the capabilities that the engine gives to every container.
var defaultCaps = []string{"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW",
	"SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"}

func (j *judge) task(t *api.TaskSpec) {
	j.notTheProxy(t)
	j.plainPaths(t)
	for i := range t.Mounts {
		j.mount(&t.Mounts[i])
	}
	for _, f := range t.Files {
		j.file(f.Class, f.Name)
	}
	j.privileged(t.ClusterSocket, "docker_socket: cluster") // an admin on a manager
	j.caps(t.CapAdd)
	j.hooks(t.Lifecycle())
	for _, kind := range slices.Concat(api.SortedKeys(t.Reservations.Generic), api.SortedKeys(t.Limits.Generic)) {
		j.need(api.GrantDevice.Of(kind), "reserve the resource %s", kind)
	}
	j.labels(t.Labels)
	j.networkMode(t.NetworkMode)
	if t.Log != nil {
		j.logging(t.Log)
	}
	if t.Container != nil {
		j.options(t.Container)
	}
}

func (j *judge) caps(added []string) {
	for _, name := range added {
		if name = strings.TrimPrefix(strings.ToUpper(name), "CAP_"); !slices.Contains(defaultCaps, name) {
			j.need(api.GrantCap.Of(name), "add the capability %s", name)
		}
	}
}

func (j *judge) hooks(hooks api.Hooks) {
	for _, c := range hooks.PreStart {
		j.privileged(c.Privileged, "privileged in pre_start")
		j.caps(c.CapAdd)
	}
	for _, h := range slices.Concat(hooks.PostStart, hooks.PreStop) {
		j.privileged(h.Privileged, "privileged in post_start or pre_stop")
	}
}

// labels refuses the labels of containers and volumes by which orch and Docker's tools recognize their own objects.
func (j *judge) labels(labels map[string]string) {
	for _, key := range api.SortedKeys(labels) {
		if key == "com.docker.stack.namespace" && j.owns(labels[key]) {
			continue // a service of `docker stack deploy` keeps this label with its tasks
		}
		reserved := slices.ContainsFunc([]string{"orch.", "com.docker.compose.", "com.docker.swarm.", "com.docker.stack."},
			func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		j.privileged(reserved, "the label "+key)
	}
}

func (j *judge) networkMode(mode api.NetworkMode) {
	j.privileged(mode == api.NetworkHost, "network_mode: host")
	name := mode.Owner()
	if name == "" {
		return
	}
	if !j.mayHaveService(name) {
		j.refuse("share the network of the service %s", name)
	} else if owner := j.snap.ServiceByName(name); owner != nil {
		j.privileged(owner.Spec.Task.NetworkMode == api.NetworkHost, "network_mode to a service in the node's network")
		for _, network := range owner.Spec.Networks {
			j.network(network)
		}
	}
}

// localLogOptions neither name a file of the node nor an address that the engine would connect to.
var localLogOptions = []string{"max-size", "max-file", "compress", "mode", "max-buffer-size", "tag", "labels", "labels-regex", "env", "env-regex"}

func (j *judge) logging(log *api.LogConfig) {
	if !slices.Contains([]string{"", "json-file", "local", "none"}, log.Driver) {
		j.need(api.GrantDriver.Of(api.DriverName(log.Driver)), "use the log driver %s", log.Driver)
	}
	if log.Driver == "" { // the engine's default may be any driver
		for _, key := range api.SortedKeys(log.Options) {
			j.privileged(!slices.Contains(localLogOptions, key), "the log option "+key+" without a driver")
		}
	}
}

var (
	noNewPrivileges = regexp.MustCompile(`^no-new-privileges([:=]true)?$`)
	// ownSysctl matches the kernel settings that belong to a task's network or IPC namespace.
	ownSysctl = regexp.MustCompile(`^(net\.|fs\.mqueue\.|kernel\.(shm|msg|sem$))`)
)

func (j *judge) options(o *api.ContainerOptions) {
	j.privileged(o.Privileged, "privileged")
	j.privileged(len(o.Annotations) > 0, "annotations") // runtimes act on them
	j.privileged(o.UsernsMode != "", "userns_mode")
	j.privileged(o.PidMode != "", "pid")
	j.privileged(!slices.Contains([]string{"", "none", "private", "shareable"}, o.IPCMode), "ipc: "+o.IPCMode)
	j.privileged(o.CgroupMode != "" && o.CgroupMode != "private", "cgroup: "+o.CgroupMode)
	j.privileged(o.Runtime != "" && o.Runtime != "runc", "runtime: "+o.Runtime)
	j.privileged(len(o.DeviceCgroupRules) > 0, "device_cgroup_rules")
	j.privileged(o.OOMScoreAdj < 0, "a negative oom_score_adj")
	for _, option := range o.SecurityOpt {
		name, _, _ := strings.Cut(option, "=") // the value may be a whole profile
		j.privileged(!noNewPrivileges.MatchString(option), "security_opt "+name)
	}
	for _, key := range api.SortedKeys(o.Sysctls) {
		j.privileged(!ownSysctl.MatchString(key), "the sysctl "+key)
	}
	for _, u := range o.Ulimits {
		name := strings.ToUpper(u.Name) // as the engine passes it on
		j.privileged(name == "RTPRIO" || name == "NICE", "the ulimit "+u.Name)
	}
	for _, d := range o.Devices {
		if j.plain(d.Source) {
			j.need(api.GrantDevice.Of(d.Source), "use the device %s", d.Source)
		}
	}
	if len(o.DeviceRequests) > 0 {
		j.need(api.GrantDevice.Of("gpu"), "reserve devices")
	}
}
