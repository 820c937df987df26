package deployers

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// harmlessFields has, by type, the fields with which a deployer reaches nothing beyond its stacks. The fields of
// a struct need verdicts of their own. Every other field needs a case in limitedFields.
var harmlessFields = map[string]string{
	"DeployRequest": "Services Prune Resolve Pull Disabled KeepReplicas Relabel NoDeps Variables Vetted Strict Atomic Message " +
		"CreatePaths", // only sources of bind mounts are created
	"VariableUse": "Owner Setting Variable Unset Fallback MissingFile", // compared only with the services of the request
	"NetworkSpec": "Internal Encrypted External",
	"FileSpec":    "Class Labels Data External",
	"Pull":        "Policy After",
	"MirrorSpec":  "Size SelfFlush", // there are no quotas for plain volumes either
	"ServiceSpec": "Labels Mode Replicas MaxConcurrent Task EndpointMode Balance Return Expose ManyWriters FailOnErrors IgnoreErrors Canary Job " +
		"Placement Update Rollback Restart ProgressDeadline Ports HTTP DependsOn Backups Connections Exempt Reach",
	"Rate":   "Count Per Burst",
	"Reach":  "Learn Targets", // it only narrows what the service's networks allow
	"Target": "Host Internet Ports",
	"TaskSpec": "Entrypoint Command Env User WorkingDir Mounts Files Health Limits Reservations Init ReadOnly CapDrop " +
		"StopSignal StopGrace Log Container Singleton Forced Pin Hooks",
	"ContainerOptions": "GroupAdd TTY StdinOpen ExtraHosts DNS DNSSearch DNSOptions StorageOpt ShmBytes " +
		"MemorySwapBytes CPUShares CPUSet Devices Ulimits",
	"ImagePin":      "Platform Platforms",
	"RegistryAuth":  "Username Password Token",
	"Mount":         "Target NoCopy SizeBytes Mode Shared",
	"FileRef":       "Class Target UID GID Mode TaskUser TaskGroup Root Variable ID", // the leader sets the ID by the name
	"Healthcheck":   "Test Interval Timeout Retries StartPeriod StartInterval",
	"Resources":     "NanoCPUs MemoryBytes Pids",
	"HostEntry":     "Name Addr",
	"Device":        "Target Permissions",
	"DeviceRequest": "Driver Count IDs Capabilities Options",
	"Ulimit":        "Soft Hard",
	"Attended":      "Entrypoint Command Session Stack",
	"Session":       "At By What Detail",
	"Port":          "Target Protocol HostIP Host Allow Limit", // nodes ignore a HostIP that is not the cluster's
	"PortRange":     "First Last Protocol",
	"HTTPRoute":     "Path Strip Port Protocol Plain Allow AllowLists Via Rate Rule ForwardAuth Sticky MaxBody Compress ProxyProtocol RequestHeaders ResponseHeaders",
	"RouteRule":     "Name When Priority Shared Yields Closed Redirects", // within the route's host name
	"Condition":     "Op Of Part Name Value",
	"URLRedirect":   "From To Permanent",
	"ForwardAuth":   "Headers",
	"Canary":        "Percent Wait",
	"JobSpec":       "NoManual Schedules Timeout",
	"Schedule":      "Cron Timezone Queue SkipMissed",
	"Hook":          "Command Env User WorkingDir",
	"InitContainer": "Env Entrypoint Command User WorkingDir ReadOnly",
	"PreStartStep":  "OwnImage",
	"Balance":       "Affinity Local KeepOutliers SlowStart ClientWait",
	"BackupPolicy":  "Every Keep Verify Dump Volume At Timezone Thin", // the service must mount the volume
	"Thinning":      "Hourly Daily Weekly",                            // only for new backups
	"Dump":          "Kind Command Load",
	"AddressHook":   "Timeout",
	"Placement":     "Constraints Preferences MaxReplicasPerNode Platforms",
	"Constraint":    "Key Op Value",
	"Platform":      "OS Arch",
	"UpdateConfig":  "Parallelism Delay Order Monitor MaxFailureRatio FailureAction",
	"RestartPolicy": "Condition Delay DelayGiven MaxAttempts Window",
	"Dependency":    "Condition",

	// TestRequests has the fields that name a service or a task, and those with a spec.
	"AttachRequest": "Task ID Exec Forward Copy Run",
	"Exec":          "Command Env User WorkingDir Detach DetachKeys Console Privileged",
	"Run":           "Entrypoint Command Env User WorkingDir NoDeps Console File",
	"Console":       "Stdin TTY Size",
	"TerminalSize":  "Height Width",
	"Forward":       "Port",
	"Copy":          "Action Path Owners",
	"PlanRequest":   "Deploy SetService Steer RemoveStacks UpdateNodes Unbuilt",
}

// draft is a request of the stack shop that a case edits.
type draft struct {
	*api.DeployRequest
	spec    *api.ServiceSpec
	task    *api.TaskSpec
	options *api.ContainerOptions
}

func newDraft() draft {
	req := &api.DeployRequest{Stack: "shop", Services: []api.ServiceSpec{specOf("shop_web")}, Networks: []api.NetworkSpec{{Name: "shop_default"}}}
	spec := &req.Services[0]
	spec.Networks, spec.Task.Container = []string{"shop_default"}, &api.ContainerOptions{}
	return draft{req, spec, &spec.Task, spec.Task.Container}
}

func (d draft) mount(m api.Mount) {
	if m.Target = "/data"; m.Type == "" {
		m.Type = api.MountVolume
	}
	d.task.Mounts = append(d.task.Mounts, m)
}

func (d draft) mirror(volume string) {
	d.Mirrors = []api.MirrorSpec{{Volume: volume, Size: api.MinMirrorSize}}
}

func (d draft) route(r api.HTTPRoute) {
	if r.Host == "" {
		r.Host = "shop.example.com"
	}
	d.spec.HTTP = append(d.spec.HTTP, r)
	for _, name := range d.spec.RouteSecrets() {
		d.Files = append(d.Files, api.FileSpec{Class: api.ClassSecret, Name: name, External: true})
	}
}

func (d draft) publish(port uint16) {
	d.spec.Ports = append(d.spec.Ports, api.Port{Published: port, Target: 80, Protocol: api.TCP})
}

func (d draft) secret(name string) {
	d.task.Files = []api.FileRef{{Class: api.ClassSecret, Name: name, Target: "/run/secrets/s"}}
	d.Files = []api.FileSpec{{Class: api.ClassSecret, Name: name, External: true}}
}

func (d draft) preStart(c api.InitContainer) {
	d.task.Hooks = &api.Hooks{PreStart: []api.InitContainer{c}}
}

var privilegedHook = []api.Hook{{Command: []string{"true"}, Privileged: true}}

type labels = map[string]string

const root, never = api.Grant(api.GrantPrivileged), api.Grant("")

// limitedFields has requests that are refused, each with the grant that allows it.
var limitedFields = []struct {
	fields string
	grant  api.Grant
	edit   func(draft)
}{
	{"DeployRequest.Stack", never, func(d draft) { d.Stack = "blog" }},
	{"DeployRequest.TakeRoutes", never, func(d draft) { d.TakeRoutes = true }},
	{"DeployRequest.Homes VolumeHome.Volume VolumeHome.Slot VolumeHome.Node", never, func(d draft) { d.Homes = []api.VolumeHome{{Volume: "blog_data", Slot: 1}} }},
	{"DeployRequest.ExternalVolumes", "volume=blog_data", func(d draft) { d.ExternalVolumes = []string{"blog_data"} }},
	{"DeployRequest.Mirrors MirrorSpec.Volume", "volume=blog_next", func(d draft) { d.mirror("blog_next") }},
	{"DeployRequest.Networks NetworkSpec.Name", "network=blog_next", func(d draft) { d.Networks = append(d.Networks, api.NetworkSpec{Name: "blog_next"}) }},
	{"DeployRequest.Files FileSpec.Name", "config=blog_next", func(d draft) { d.Files = []api.FileSpec{{Class: api.ClassConfig, Name: "blog_next"}} }},
	{"ServiceSpec.Name", never, func(d draft) { d.spec.Name = "blog_next" }},
	{"ServiceSpec.Name", never, func(d draft) { d.spec.Name = "shop_EU_next" }},
	{"ServiceSpec.Alias", "service=sso", func(d draft) { d.spec.Alias = "sso" }},
	{"ServiceSpec.NetworkAliases", "host=blog.example.com", func(d draft) {
		d.spec.NetworkAliases = map[string][]string{"shop_default": {"Blog.example.com"}}
	}},
	{"TaskSpec.Hostname", "service=sso", func(d draft) { d.task.Hostname = "sso" }},
	{"ContainerOptions.Domainname", "host=blog.example.com", func(d draft) { d.task.Hostname, d.options.Domainname = "blog", "Example.com." }},
	{"ServiceSpec.Networks", "network=blog_default", func(d draft) { d.spec.Networks[0], d.Networks[0].Name = "blog_default", "blog_default" }},
	{"ServiceSpec.Links", "service=blog_web", func(d draft) { d.spec.Links = labels{"db": "blog_web"} }},
	{"Dependency.Service", never, func(d draft) { d.spec.DependsOn = []api.Dependency{{Service: "blog_web"}} }},
	{"ServiceSpec.OnAddressChange", root, func(d draft) {
		d.spec.OnAddressChange, d.spec.Mode, d.task.Singleton = &api.AddressHook{Timeout: 1}, api.ModeReplicatedJob, true
	}},
	{"BackupPolicy.Store", "store=offsite", func(d draft) {
		d.mount(api.Mount{Source: "shop_data"})
		d.spec.Backups = []api.BackupPolicy{{Volume: "shop_data", Store: "offsite", Every: api.MinBackupInterval, Keep: api.MinBackupInterval}}
	}},
	{"Port.Published", "port=22", func(d draft) { d.publish(22) }},
	{"Port.Published", "port=4789", func(d draft) { d.publish(api.OverlayPort) }},
	{"Port.Published", "port=8080", func(d draft) { d.publish(8080); d.spec.Ports[0].HostIP = netip.MustParseAddr("192.0.2.1") }},
	{"HTTPRoute.Host", "host=blog.example.com", func(d draft) { d.route(api.HTTPRoute{Host: "blog.example.com", Path: "/login"}) }},
	{"HTTPRoute.Host", "host=a.pages.example.com", func(d draft) { d.route(api.HTTPRoute{Host: "a.pages.example.com"}) }},
	{"HTTPRoute.Host", "host=*.example.org", func(d draft) { d.route(api.HTTPRoute{Host: "*.example.org"}) }},
	{"HTTPRoute.Redirect", "host=blog.example.com", func(d draft) { d.route(api.HTTPRoute{Redirect: []string{"blog.example.com"}}) }},
	{"HTTPRoute.Certificate", "secret=blog_key", func(d draft) { d.route(api.HTTPRoute{Certificate: "blog_key"}) }},
	{"HTTPRoute.Auth", "secret=blog_key", func(d draft) { d.route(api.HTTPRoute{Auth: "blog_key"}) }},
	{"ForwardAuth.URL", "service=blog_web", func(d draft) { d.route(api.HTTPRoute{ForwardAuth: &api.ForwardAuth{URL: "http://blog_web/admin"}}) }},

	{"TaskSpec.Image ImagePin.ID", "image=postgres", func(d draft) { d.task.Image, d.task.Pin.ID = "postgres:17", digest }},
	{"TaskSpec.Image ImagePin.Digest", "image=shop-eu-web", func(d draft) { d.task.Image, d.task.Pin.Digest = "shop-eu-web", digest }},
	{"ImagePin.ID", never, func(d draft) { d.task.Image, d.task.Pin.ID = "shop-web", "sha256:a" }},
	{"TaskSpec.RegistryAuth", "image=registry.example.com/blog", func(d draft) { d.spec.Name, d.task.Image = "shop_private", "registry.example.com/blog:1" }},
	{"FileRef.Name", "secret=blog_key", func(d draft) { d.secret("blog_key") }},
	{"FileRef.Name", "secret=shop_admins", func(d draft) { d.secret("shop_admins") }},
	{"TaskSpec.Labels", root, func(d draft) { d.task.Labels = labels{"orch.resource.gpu": "0"} }},
	{"TaskSpec.CapAdd", "cap=SYS_ADMIN", func(d draft) { d.task.CapAdd = []string{"CHOWN", "cap_sys_admin"} }},
	{"TaskSpec.NetworkMode", root, func(d draft) {
		d.task.NetworkMode, d.spec.EndpointMode, d.spec.Networks = api.NetworkHost, api.EndpointNone, nil
	}},
	{"TaskSpec.Attended", never, func(d draft) { d.task.Attended = &api.Attended{Stack: "blog"} }},
	{"TaskSpec.ClusterSocket", root, func(d draft) { d.task.ClusterSocket = true }},
	{"TaskSpec.Door", never, func(d draft) { d.task.Door = true }},
	{"Resources.Generic", "device=gpu", func(d draft) { d.task.Reservations.Generic = map[string]int64{"gpu": 1} }},
	{"LogConfig.Driver", "driver=syslog", func(d draft) { d.task.Log = &api.LogConfig{Driver: "syslog"} }},
	{"LogConfig.Options", root, func(d draft) { d.task.Log = &api.LogConfig{Options: labels{"syslog-address": "unix:///run/x"}} }},

	{"Hooks.PostStart Hook.Privileged", root, func(d draft) { d.task.Hooks = &api.Hooks{PostStart: privilegedHook} }},
	{"Hooks.PreStop", root, func(d draft) { d.task.Hooks = &api.Hooks{PreStop: privilegedHook} }},
	{"Hooks.PreStart InitContainer.Privileged", root, func(d draft) { d.preStart(api.InitContainer{Privileged: true}) }},
	{"InitContainer.CapAdd", "cap=ALL", func(d draft) { d.preStart(api.InitContainer{CapAdd: []string{"ALL"}}) }},
	{"InitContainer.Image InitContainer.Pin", "image=redis", func(d draft) { d.preStart(api.InitContainer{Image: "redis", Pin: api.ImagePin{ID: digest}}) }},
	{"ServiceSpec.PreStartStep PreStartStep.Of", never, func(d draft) {
		d.spec.Name, d.spec.Mode, d.spec.PreStartStep = api.StepName("shop_eu_web", 0), api.ModeReplicatedJob, &api.PreStartStep{Of: "shop_eu_web"}
	}},

	{"Mount.Type", "path=/etc", func(d draft) { d.mount(api.Mount{Type: api.MountBind, Source: "/./etc/"}) }},
	{"Mount.Subpath", never, func(d draft) { d.mount(api.Mount{Source: "shop_data", Subpath: "../../blog_data/_data"}) }},
	{"Mount.ReadOnly", "path=/etc:ro", func(d draft) { d.mount(api.Mount{Type: api.MountBind, Source: "/etc", ReadOnly: true}) }},
	{"Mount.Source", "volume=blog_data", func(d draft) { d.mount(api.Mount{Source: "blog_data"}) }},
	{"Mount.Source", "volume=shop_eu_next", func(d draft) { d.mount(api.Mount{Source: "shop_eu_next"}) }},
	{"Mount.Source", "volume=shop_lent", func(d draft) { d.mount(api.Mount{Source: "shop_lent"}) }},
	{"Mount.Source", "volume=shop_e{{.Node.Hostname}}", func(d draft) { d.mount(api.Mount{Source: "shop_e{{.Node.Hostname}}"}) }},
	{"Mount.Driver", "driver=sshfs", func(d draft) { d.mount(api.Mount{Source: "shop_data", Driver: "sshfs:latest"}) }},
	{"Mount.DriverOptions", "path=/", func(d draft) { d.mount(api.Mount{DriverOptions: labels{"type": "none", "o": "bind", "device": "/"}}) }},
	{"Mount.DriverOptions", "path=:/export", func(d draft) { d.mount(api.Mount{DriverOptions: labels{"type": "nfs", "device": ":/export"}}) }},
	{"Mount.DriverOptions", root, func(d draft) { d.mount(api.Mount{DriverOptions: labels{"type": "tmpfs", "o": "bind", "device": "/"}}) }},
	{"Mount.DriverOptions", root, func(d draft) { d.mount(api.Mount{DriverOptions: labels{"type": "overlay", "o": "lowerdir=/etc"}}) }},
	{"Mount.Labels", root, func(d draft) { d.mount(api.Mount{Labels: labels{"orch.service-id": "x"}}) }},
	{"Mount.Propagation", root, func(d draft) { d.mount(api.Mount{Propagation: "rshared"}) }},
	{"Mount.Options", root, func(d draft) { d.mount(api.Mount{Type: api.MountTmpfs, Options: []string{"exec", "rbind"}}) }},

	{"ContainerOptions.Annotations", root, func(d draft) { d.options.Annotations = labels{"a": "b"} }},
	{"ContainerOptions.Privileged", root, func(d draft) { d.options.Privileged = true }},
	{"ContainerOptions.SecurityOpt", root, func(d draft) { d.options.SecurityOpt = []string{"seccomp=unconfined"} }},
	{"ContainerOptions.UsernsMode", root, func(d draft) { d.options.UsernsMode = "host" }},
	{"ContainerOptions.PidMode", root, func(d draft) { d.options.PidMode = "host" }},
	{"ContainerOptions.IPCMode", root, func(d draft) { d.options.IPCMode = "container:x" }},
	{"ContainerOptions.CgroupMode", root, func(d draft) { d.options.CgroupMode = "host" }},
	{"ContainerOptions.Runtime", root, func(d draft) { d.options.Runtime = "nvidia" }},
	{"ContainerOptions.DeviceCgroupRules", root, func(d draft) { d.options.DeviceCgroupRules = []string{"b *:* rwm"} }},
	{"ContainerOptions.Sysctls", root, func(d draft) { d.options.Sysctls = labels{"kernel.core_pattern": "x"} }},
	{"ContainerOptions.OOMScoreAdj", root, func(d draft) { d.options.OOMScoreAdj = -1 }},
	{"ContainerOptions.DeviceRequests", "device=gpu", func(d draft) { d.options.DeviceRequests = []api.DeviceRequest{{Count: -1}} }},
	{"Device.Source", "device=/dev/sda", func(d draft) { d.options.Devices = []api.Device{{Source: "/dev/sda"}} }},
	{"Ulimit.Name", root, func(d draft) { d.options.Ulimits = []api.Ulimit{{Name: "rtprio"}} }},
	{"Ulimit.Name", root, func(d draft) { d.options.Ulimits = []api.Ulimit{{Name: "RTPRIO"}} }},
}

func TestLimitedFields(t *testing.T) {
	for _, tc := range limitedFields {
		t.Run(tc.fields, func(t *testing.T) {
			d := newDraft()
			tc.edit(d)
			j := judgeWith()
			if j.deploy(d.DeployRequest); api.CodeOf(j.err()) != api.CodeDenied {
				t.Fatalf("not refused: %v", j.err())
			}
			want := slices.DeleteFunc([]api.Grant{tc.grant}, func(g api.Grant) bool { return g == never })
			if !slices.Equal(want, j.missing) {
				t.Fatalf("asks for the grants %q, want %q", j.missing, want)
			}
			j = judgeWith(tc.grant)
			if j.deploy(d.DeployRequest); (j.err() == nil) != (tc.grant != never) {
				t.Errorf("with the grant %q: %v", tc.grant, j.err())
			}
		})
	}
}

// A grant to use another stack's volume does not allow mirroring it, which would stop that stack's tasks.
func TestMirrorOfAnotherStack(t *testing.T) {
	for volume, allowed := range map[string]bool{"shop_data": true, "blog_data": false} {
		d, j := newDraft(), judgeWith("volume=blog_data")
		d.mount(api.Mount{Source: volume})
		d.mirror(volume)
		if j.deploy(d.DeployRequest); (j.err() == nil) != allowed {
			t.Errorf("%s: %v", volume, j.err())
		}
	}
}

// A new field fails this test. Decide whether a deployer can reach another stack or the node with it.
func TestEveryFieldHasAVerdict(t *testing.T) {
	verdicts := make(map[string]bool)
	for typ, names := range harmlessFields {
		for _, name := range strings.Fields(names) {
			verdicts[typ+"."+name] = true
		}
	}
	for _, tc := range limitedFields {
		for _, field := range strings.Fields(tc.fields) {
			verdicts[field] = true
		}
	}
	fields := make(map[string]bool)
	addFields(fields, reflect.TypeFor[api.DeployRequest]())
	addFields(fields, reflect.TypeFor[api.AttachRequest]())
	for f := range reflect.TypeFor[api.PlanRequest]().Fields() {
		fields["PlanRequest."+f.Name] = true
	}
	if diff := cmp.Diff(api.SortedKeys(fields), api.SortedKeys(verdicts)); diff != "" {
		t.Errorf("- needs a verdict in harmlessFields or limitedFields, + is no field:\n%s", diff)
	}
}

// addFields adds TYPE.FIELD for all fields of pkg/api that a type leads to.
func addFields(fields map[string]bool, typ reflect.Type) {
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		addFields(fields, typ.Elem())
	case reflect.Struct:
		for f := range typ.Fields() {
			if name := typ.Name() + "." + f.Name; typ.PkgPath() == reflect.TypeFor[api.Empty]().PkgPath() && !fields[name] {
				fields[name] = true
				addFields(fields, f.Type)
			}
		}
	}
}

func TestOrdinaryFileNeedsNoGrant(t *testing.T) {
	d := newDraft()
	d.publish(8081)
	d.route(api.HTTPRoute{Redirect: []string{"www.shop.example.com"}, ForwardAuth: &api.ForwardAuth{URL: "http://auth:9000"}})
	d.secret("shop_key")
	d.task.Mounts = []api.Mount{
		{Type: api.MountVolume, Source: "shop_data_{{.Task.Slot}}", Target: "/a"}, {Type: api.MountVolume, Target: "/b"},
		{Type: api.MountTmpfs, Target: "/c", Options: []string{"noexec", "uid=1000"}},
	}
	d.task.Image, d.task.Pin.ID, d.task.CapAdd, d.spec.Alias = "shop-web", digest, []string{"NET_BIND_SERVICE"}, "web"
	d.task.Log = &api.LogConfig{Options: labels{"max-size": "1m"}}
	d.options.SecurityOpt, d.options.Sysctls = []string{"no-new-privileges:true"}, labels{"net.core.somaxconn": "1024"}
	auth := specOf("shop_auth")
	auth.Alias, auth.Networks, auth.Task.Image = "auth", d.spec.Networks, "shop-web:latest"
	d.Services = append(d.Services, auth)
	j := judgeWith()
	if j.deploy(d.DeployRequest); j.err() != nil {
		t.Fatal(j.err())
	}
	if got := d.Services[1].Task.Pin.ID; got != digest {
		t.Errorf("the second service with the built image has the ID %q", got)
	}
}
