package planner

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerspec"
)

const richSpec = `{
	"Labels": {"rule": "Host($1) && \"x\"\nnext", "$key": "null"},
	"TaskTemplate": {
		"ContainerSpec": {
			"Image": "registry.example.com/app:1@sha256:0000000000000000000000000000000000000000000000000000000000000000",
			"Labels": {"a": "1.10"}, "Command": ["sh", "-c"], "Args": ["echo \"$HOME\"", "", "no"], "Hostname": "{{.Node.Hostname}}",
			"Env": ["A=0777", "B= x: #y\n", "C=", "D", "E=a=b"], "Dir": "/srv", "User": "1000", "Groups": ["10"], "Init": true,
			"StopSignal": "SIGINT", "StopGracePeriod": 0, "TTY": true, "OpenStdin": true, "ReadOnly": true,
			"Privileges": {"NoNewPrivileges": true, "Seccomp": {"Mode": "unconfined"}},
			"Mounts": [
				{"Type": "bind", "Source": "/sys", "Target": "/host:sys", "ReadOnly": true, "BindOptions": {"Propagation": "rslave"}},
				{"Type": "volume", "Source": "files", "Target": "/files", "VolumeOptions": {"NoCopy": true,
					"DriverConfig": {"Name": "local", "Options": {"type": "cifs", "o": "password=a$b", "device": "//h/s"}}}},
				{"Type": "volume", "Target": "/scratch"},
				{"Type": "tmpfs", "Target": "/tmp", "TmpfsOptions": {"SizeBytes": 1048576, "Mode": 1023, "Options": [["exec"]]}}
			],
			"Healthcheck": {"Test": ["CMD-SHELL", "test $X"], "Interval": 1500000000, "Retries": 2},
			"Hosts": ["192.0.2.1 a b", "2001:db8::1 c"], "DNSConfig": {"Nameservers": ["192.0.2.53"], "Search": ["x.example"], "Options": ["ndots:2"]},
			"Sysctls": {"net.core.somaxconn": "1024"}, "CapabilityAdd": ["CAP_NET_ADMIN"], "CapabilityDrop": ["CAP_CHOWN"],
			"Ulimits": [{"Name": "core", "Soft": 0, "Hard": 0}, {"Name": "memlock", "Soft": -1, "Hard": -1}], "OomScoreAdj": -5
		},
		"Resources": {"Limits": {"NanoCPUs": 100000000, "MemoryBytes": 123456789, "Pids": 50}, "Reservations": {"MemoryBytes": 10000000}, "SwapBytes": -1},
		"RestartPolicy": {"Condition": "on-failure", "Delay": 0, "MaxAttempts": 3, "Window": 60000000000},
		"Placement": {"Constraints": ["node.role == worker"], "Preferences": [{"Spread": {"SpreadDescriptor": "node.labels.rack"}}], "MaxReplicas": 2},
		"LogDriver": {"Name": "json-file", "Options": {"max-file": "3"}}
	},
	"UpdateConfig": {"Parallelism": 0, "Delay": 2000000000, "FailureAction": "rollback", "Monitor": 9000000000, "MaxFailureRatio": 0.25, "Order": "start-first"},
	"RollbackConfig": {"Parallelism": 2, "FailureAction": "continue", "Monitor": 1000000000, "Order": "stop-first"},
	"EndpointSpec": {"Mode": "dnsrr", "Ports": [{"Protocol": "udp", "TargetPort": 53, "PublishedPort": 5353, "PublishMode": "host"}]}
}`

// The way through the compose file gives the same service as orch's Docker socket makes of the spec.
func TestComposeFileMeansTheSpec(t *testing.T) {
	w := newWorld()
	spec := w.service("a_x", "s1")
	if err := json.Unmarshal([]byte(richSpec), spec); err != nil {
		t.Fatal(err)
	}
	move := w.plan(t, "a")
	project, err := move.Stacks[0].Load(t.Context())
	if err != nil || len(move.Refusals) > 0 {
		t.Fatal(err, move.Refusals)
	}
	want, err := dockerspec.Service(spec)
	if err != nil {
		t.Fatal(err)
	}
	want.Labels = ownLabels(want.Labels)
	if diff := cmp.Diff(want, project.Services[0], cmpopts.EquateEmpty(), cmpopts.EquateComparable(api.Port{}, api.HostEntry{}, api.HostEntry{}.Addr),
		cmpopts.SortSlices(func(a, b api.Mount) bool { return a.Target < b.Target }), cmpopts.IgnoreFields(want, "Alias", "Networks")); diff != "" {
		t.Errorf("%s\n%s", diff, move.Stacks[0].Compose)
	}
}
