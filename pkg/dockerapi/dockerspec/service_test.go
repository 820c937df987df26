package dockerspec

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

// parse reads a spec from JSON texts, each on top of the previous ones. They may have single quotes.
func parse(t *testing.T, texts ...string) *swarm.ServiceSpec {
	t.Helper()
	spec := new(swarm.ServiceSpec)
	for _, text := range texts {
		if err := json.Unmarshal([]byte(strings.ReplaceAll(text, "'", `"`)), spec); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return spec
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// full has an item in each list, so that a test can change any field.
const full = `{'Name': 'shop_web', 'Labels': {'com.docker.stack.namespace': 'shop', 'tier': 'front'},
	'TaskTemplate': {
		'ContainerSpec': {'Image': 'web:1', 'Command': ['serve'], 'Args': ['-v'], 'Env': ['B=1', 'A=1', 'B=2'], 'Hosts': ['192.0.2.1 db db.local'],
			'Mounts': [{'Type': 'volume', 'Source': 'data', 'Target': '/data'}, {'Source': '/var/run/docker.sock', 'Target': '/a'}, {'Type': 'tmpfs', 'Target': '/tmp'}],
			'Secrets': [{'SecretID': 's1', 'SecretName': 'key', 'File': {'Name': 'key', 'UID': '0', 'GID': '5', 'Mode': 256}}],
			'Configs': [{'ConfigID': 'c1', 'ConfigName': 'conf', 'File': {'Name': 'conf', 'Mode': 292}}],
			'Ulimits': [{'Name': 'nofile', 'Soft': 1, 'Hard': 9}]},
		'Resources': {'Limits': {'MemoryBytes': 8000000}, 'Reservations': {'GenericResources': [{'DiscreteResourceSpec': {'Kind': 'gpu', 'Value': 1}}]}},
		'Placement': {'Constraints': ['node.role == manager'], 'Preferences': [{'Spread': {'SpreadDescriptor': 'node.labels.rack'}}]},
		'Networks': [{'Target': 'front', 'Aliases': ['www', 'web']}, {'Target': 'back', 'Aliases': ['web']}]},
	'EndpointSpec': {'Ports': [{'TargetPort': 80, 'PublishedPort': 8080}]}}`

func TestService(t *testing.T) {
	got, err := Service(parse(t, full))
	if err != nil {
		t.Fatal(err)
	}
	want, db := compose.DefaultSpec(), netip.MustParseAddr("192.0.2.1")
	want.Name, want.Alias, want.Labels = "shop_web", "web", map[string]string{"tier": "front"}
	want.Networks, want.NetworkAliases = []string{"back", "front"}, map[string][]string{"front": {"www"}}
	want.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}}
	want.Placement = api.Placement{Constraints: []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "manager"}}, Preferences: []string{"node.labels.rack"}}
	want.Task = api.TaskSpec{
		Image: "web:1", Entrypoint: []string{"serve"}, Command: []string{"-v"}, Env: []string{"A=1", "B=2"}, StopGrace: 10 * time.Second, ClusterSocket: true,
		Limits: api.Resources{MemoryBytes: 8000000}, Reservations: api.Resources{Generic: map[string]int64{"gpu": 1}},
		Mounts: []api.Mount{
			{Type: api.MountBind, Source: "/var/run/docker.sock", Target: "/a"}, {Type: api.MountVolume, Source: "data", Target: "/data"},
			{Type: api.MountTmpfs, Target: "/tmp", Options: []string{"noexec"}},
		},
		Files: []api.FileRef{
			{Class: api.ClassConfig, ID: "c1", Name: "conf", Target: "/conf", Mode: 0o444, TaskUser: true, TaskGroup: true},
			{Class: api.ClassSecret, ID: "s1", Name: "key", Target: "/run/secrets/key", Mode: 0o400, GID: 5, Root: true},
		},
		Container: &api.ContainerOptions{
			ExtraHosts: []api.HostEntry{{Name: "db", Addr: db}, {Name: "db.local", Addr: db}}, Ulimits: []api.Ulimit{{Name: "nofile", Soft: 1, Hard: 9}},
		},
	}
	expect(t, "spec", got, want)
}

func TestRefusalNamesEveryField(t *testing.T) {
	_, err := Service(parse(t, `{'Name': 'web', 'Labels': {'orch.http': 'http://example.com'}, 'Mode': {'Global': {}, 'Replicated': {}},
		'TaskTemplate': {'ContainerSpec': {'Image': 'web', 'Isolation': 'hyperv', 'Secrets': [null]}, 'Networks': [{'Target': 'host'}, {'Target': 'front'}]},
		'EndpointSpec': {'Ports': [{'TargetPort': 80, 'PublishedPort': 81, 'Protocol': 'sctp'}, {'TargetPort': 1}, {'TargetPort': 1}]}}`))
	expect(t, "refusal", strings.Split(err.Error(), "\n"), []string{
		`service web: TaskTemplate.ContainerSpec.Isolation: "hyperv" exists only on Windows`,
		`service web: TaskTemplate.ContainerSpec.Secrets.File.Name: the target of secret  is missing`,
		`service web: Mode: must specify only one service mode`,
		`service web: TaskTemplate.Networks: a service on the network host can be on no other network`,
		`service web: EndpointSpec.Ports.Protocol: orch cannot publish "sctp": use tcp or udp`,
		`service web: EndpointSpec.Ports.PublishedPort: on the network host, port 80 cannot be published as 81`,
		"service web: the label orch.http: clients of http:// are redirected to https:// (leave out http://, or write {host: NAME, plain: true} to serve both)",
	})
}

// The verdicts on the fields of Docker's spec. Each line is a path and a value. A number in a path is an item of full.
// A verdict on a section stands for all its fields, and @ for TaskTemplate.ContainerSpec.
const (
	converted = `Name 'x'; Labels {'a':'b'}; Mode.Replicated.Replicas 3; Mode.Global {}; Mode.GlobalJob {}; Mode.ReplicatedJob.MaxConcurrent 2;
		Mode.ReplicatedJob.TotalCompletions 2; UpdateConfig.Parallelism 2; UpdateConfig.Delay 1; UpdateConfig.FailureAction 'rollback'; UpdateConfig.Monitor 1;
		UpdateConfig.MaxFailureRatio 0.4; UpdateConfig.Order 'start-first'; RollbackConfig.Parallelism 2; RollbackConfig.Delay 1; RollbackConfig.Monitor 1;
		RollbackConfig.FailureAction 'continue'; RollbackConfig.MaxFailureRatio 0.4; RollbackConfig.Order 'start-first';
		EndpointSpec.Mode 'dnsrr'; EndpointSpec.Ports.0.Protocol 'udp'; EndpointSpec.Ports.0.TargetPort 1; EndpointSpec.Ports.0.PublishedPort 1;
		EndpointSpec.Ports.0.PublishMode 'host'; TaskTemplate.ForceUpdate 77; TaskTemplate.LogDriver.Name 'none'; TaskTemplate.LogDriver.Options {'a':'b'};
		TaskTemplate.Networks.0.Target 'other'; TaskTemplate.Networks.0.Aliases ['x']; TaskTemplate.Placement.Constraints ['node.labels.a==b'];
		TaskTemplate.Placement.Preferences.0.Spread.SpreadDescriptor 'node.labels.x'; TaskTemplate.Placement.MaxReplicas 1;
		TaskTemplate.Placement.Platforms.0.OS 'linux'; TaskTemplate.Placement.Platforms.0.Architecture 'arm64';
		TaskTemplate.RestartPolicy.Condition 'none'; TaskTemplate.RestartPolicy.Delay 0; TaskTemplate.RestartPolicy.MaxAttempts 1; TaskTemplate.RestartPolicy.Window 1;
		TaskTemplate.Resources.Limits.NanoCPUs 1; TaskTemplate.Resources.Limits.MemoryBytes 9000000; TaskTemplate.Resources.Limits.Pids 1; TaskTemplate.Resources.SwapBytes 0;
		TaskTemplate.Resources.Reservations.NanoCPUs 1; TaskTemplate.Resources.Reservations.MemoryBytes 1;
		TaskTemplate.Resources.Reservations.GenericResources.0.DiscreteResourceSpec.Kind 'x';
		TaskTemplate.Resources.Reservations.GenericResources.0.DiscreteResourceSpec.Value 2;
		@.Image 'x'; @.Labels {'a':'b'}; @.Command ['x']; @.Args ['x']; @.Hostname 'x'; @.Env ['X=1']; @.Dir '/x'; @.User 'x'; @.Groups ['x']; @.Init true;
		@.StopSignal 'INT'; @.TTY true; @.OpenStdin true; @.ReadOnly true; @.StopGracePeriod 0; @.Hosts ['host-gateway x']; @.Sysctls {'a':'b'};
		@.CapabilityAdd ['X']; @.CapabilityDrop ['X']; @.OomScoreAdj 1; @.Ulimits.0.Name 'x'; @.Ulimits.0.Soft 2; @.Ulimits.0.Hard 2;
		@.DNSConfig.Nameservers ['192.0.2.1']; @.DNSConfig.Search ['x']; @.DNSConfig.Options ['x']; @.Healthcheck.Test ['NONE']; @.Healthcheck.Interval 1000000;
		@.Healthcheck.Timeout 1000000; @.Healthcheck.Retries 1; @.Healthcheck.StartPeriod 1000000; @.Healthcheck.StartInterval 1000000;
		@.Privileges.NoNewPrivileges true; @.Privileges.AppArmor.Mode 'disabled'; @.Privileges.Seccomp {'Mode':'custom','Profile':'e30='};
		@.Privileges.SELinuxContext.Disable true; @.Privileges.SELinuxContext.User 'x'; @.Privileges.SELinuxContext.Role 'x'; @.Privileges.SELinuxContext.Type 'x';
		@.Privileges.SELinuxContext.Level 'x'; @.Secrets.0.SecretID 'x'; @.Secrets.0.SecretName 'x'; @.Secrets.0.File.Name 'x'; @.Secrets.0.File.UID '1';
		@.Secrets.0.File.GID '1'; @.Secrets.0.File.Mode 1; @.Configs.0.ConfigID 'x'; @.Configs.0.ConfigName 'x'; @.Configs.0.File.Name 'x'; @.Configs.0.File.UID '1';
		@.Configs.0.File.GID '1'; @.Configs.0.File.Mode 1; @.Mounts.2.Type 'volume'; @.Mounts.0.Source 'x'; @.Mounts.0.Target '/x'; @.Mounts.0.ReadOnly true;
		@.Mounts.0.VolumeOptions.NoCopy true; @.Mounts.0.VolumeOptions.Labels {'a':'b'}; @.Mounts.0.VolumeOptions.Subpath 'x';
		@.Mounts.0.VolumeOptions.DriverConfig.Name 'x'; @.Mounts.0.VolumeOptions.DriverConfig.Options {'a':'b'}; @.Mounts.1.BindOptions.Propagation 'shared';
		@.Mounts.2.TmpfsOptions.SizeBytes 1; @.Mounts.2.TmpfsOptions.Mode 1; @.Mounts.2.TmpfsOptions.Options [['exec']]`
	harmless = `EndpointSpec.Ports.0.Name 'x'; TaskTemplate.Networks.0.DriverOpts {'a':'b'}; @.Mounts.0.Consistency 'cached'; @.Mounts.0.ClusterOptions {}`
	refused  = `TaskTemplate.Runtime 'plugin'; TaskTemplate.PluginSpec {}; TaskTemplate.NetworkAttachmentSpec {}; TaskTemplate.Resources.MemorySwappiness 1;
		TaskTemplate.Resources.Reservations.GenericResources.0.NamedResourceSpec {}; TaskTemplate.Networks.0.DriverOpts {'com.docker.network.endpoint.ifname':'x'};
		@.Isolation 'process'; @.Privileges.CredentialSpec {'File':'x'}; @.Configs.0.Runtime {}; @.Env ['A={{.Service.Labels}}']; @.Mounts.0.Type 'cluster';
		@.Mounts.0.ImageOptions {'Subpath':'x'}; @.Mounts.1.BindOptions.NonRecursive true; @.Mounts.1.BindOptions.CreateMountpoint true;
		@.Mounts.1.BindOptions.ReadOnlyNonRecursive true; @.Mounts.1.BindOptions.ReadOnlyForceRecursive true;
		@.Image 'UPPER case'; @.Healthcheck {'Interval':30}; TaskTemplate.Resources.Limits.MemoryBytes 512`
)

// verdict is a line of the lists above.
type verdict struct {
	field string             // without the numbers of items
	spec  *swarm.ServiceSpec // full, with the value
}

func verdicts(t *testing.T, list string) (all []verdict) {
	for line := range strings.SplitSeq(strings.ReplaceAll(list, "@", "TaskTemplate.ContainerSpec"), ";") {
		path, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		spec, names := parse(t, full), []string{}
		at := reflect.ValueOf(spec)
		for step := range strings.SplitSeq(path, ".") {
			if at.Kind() == reflect.Pointer && at.IsNil() {
				at.Set(reflect.New(at.Type().Elem()))
			}
			if at = reflect.Indirect(at); at.Kind() != reflect.Slice {
				at, names = at.FieldByName(step), append(names, step)
				continue
			}
			if at.Len() == 0 {
				at.Set(reflect.MakeSlice(at.Type(), 1, 1))
			}
			at = at.Index(int(step[0] - '0'))
		}
		if err := json.Unmarshal([]byte(strings.ReplaceAll(value, "'", `"`)), at.Addr().Interface()); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		all = append(all, verdict{strings.Join(names, "."), spec})
	}
	return all
}

func TestVerdicts(t *testing.T) {
	sent := parse(t, full)
	base, _ := Service(sent)
	for _, v := range verdicts(t, converted) {
		next, err := Service(v.spec)
		if v.field == "TaskTemplate.ForceUpdate" {
			next, err = Update(&base, sent, v.spec)
		}
		if err != nil || reflect.DeepEqual(next, base) {
			t.Errorf("%s is not converted (error: %v)", v.field, err)
		}
		// A client sees the setting also if orch's own commands have made it.
		was, is := View(&base, "shop"), View(&next, "shop")
		if reflect.DeepEqual(was, is) {
			t.Errorf("%s is not shown", v.field)
		}
		expect(t, v.field+" comes back", Show(v.spec, &next, "shop"), *v.spec)
	}
	for _, v := range verdicts(t, harmless) {
		if next, err := Service(v.spec); err != nil || !reflect.DeepEqual(next, base) {
			t.Errorf("%s is not harmless (error: %v)", v.field, err)
		}
	}
	for _, v := range verdicts(t, refused) {
		if _, err := Service(v.spec); err == nil || !strings.Contains(err.Error(), v.field+": ") {
			t.Errorf("%s is not refused by name: %v", v.field, err)
		}
	}
}

// A new version of Docker's types may have new fields, which orch must not drop.
func TestEveryFieldHasAVerdict(t *testing.T) {
	all := verdicts(t, converted+";"+harmless+";"+refused)
	var visit func(path string, of reflect.Type)
	visit = func(path string, of reflect.Type) {
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			of = of.Elem()
		}
		switch {
		case slices.ContainsFunc(all, func(v verdict) bool { return "."+v.field == path }):
		case of.Kind() != reflect.Struct || of.NumField() == 0:
			t.Errorf("%s has no verdict: convert it, refuse it, or list it as harmless", path[1:])
		default:
			for _, f := range reflect.VisibleFields(of) {
				if !f.Anonymous {
					visit(path+"."+f.Name, f.Type)
				}
			}
		}
	}
	visit("", reflect.TypeFor[swarm.ServiceSpec]())
}

func TestDefaults(t *testing.T) {
	sent := parse(t, `{'name': 'web', 'tasktemplate': {'containerspec': {'image': 'web'}, 'restartpolicy': {}}, 'updateconfig': {}}`)
	const stored = `{'Name': 'web', 'Labels': {}, 'Mode': {'Replicated': {'Replicas': 1}}, 'UpdateConfig': {'FailureAction': 'pause', 'Order': 'stop-first'},
		'TaskTemplate': {'Runtime': 'container', 'ContainerSpec': {'Image': 'web', 'Isolation': 'default'}, 'RestartPolicy': {'Condition': 'any', 'MaxAttempts': 0}}}`
	normal := Normal(*sent)
	expect(t, "with defaults", WithDefaults(normal), *parse(t, stored, `{'UpdateConfig': {'Monitor': 5000000000},
		'RollbackConfig': {'Parallelism': 1, 'Monitor': 5000000000, 'FailureAction': 'pause', 'Order': 'stop-first'},
		'TaskTemplate': {'ContainerSpec': {'StopGracePeriod': 10000000000, 'DNSConfig': {}}, 'Resources': {}, 'Placement': {}, 'RestartPolicy': {'Delay': 5000000000}}}`))
	expect(t, "stored", normal, *parse(t, stored))
}

// A worker that exits on purpose waits only for a delay that the client has sent.
func TestGivenDelay(t *testing.T) {
	for policy, want := range map[string]time.Duration{`null`: 0, `{'Condition': 'any'}`: 0, `{'Delay': 5000000000}`: 5 * time.Second} {
		spec, _ := Service(parse(t, full, `{'TaskTemplate': {'RestartPolicy': `+policy+`}}`))
		expect(t, policy, spec.Restart.Rest(), want)
	}
}
