package dockerview

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A service has all that its spec says where Docker's API has it.
func TestService(t *testing.T) {
	grace := 10 * time.Second
	service := &api.ServiceEntry{Service: api.Service{
		ID: "s1", Stack: "shop", Meta: api.Meta{Modified: 9}, VIP: netip.MustParseAddr("10.128.0.5"),
		Ports: []api.Port{{Published: 80, Target: 8080, Protocol: api.TCP}, {Published: 53, Target: 53, Protocol: api.UDP, Host: true}},
		Spec: api.ServiceSpec{
			Name: "shop_job", Alias: "job", Mode: api.ModeReplicatedJob, Replicas: 4, MaxConcurrent: 2, Networks: []string{"back"},
			NetworkAliases: map[string][]string{"back": {"worker"}}, EndpointMode: api.EndpointDNSRR,
			Placement: api.Placement{Preferences: []string{"node.labels.rack"}, MaxReplicasPerNode: 1},
			Restart:   api.RestartPolicy{Condition: api.RestartOnFailure, MaxAttempts: 3},
			Update:    api.UpdateConfig{Parallelism: 2, Order: api.StartFirst},
			Task: api.TaskSpec{
				Image: "job@sha256:00", Entrypoint: []string{"sh"}, Command: []string{"-c", "x"}, Env: []string{"A=1"}, StopGrace: grace,
				Mounts: []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}, {Type: api.MountTmpfs, Target: "/tmp", SizeBytes: 5}},
				Files:  []api.FileRef{{Class: api.ClassSecret, Name: "key", ID: "f1", Target: "/run/secrets/key", Mode: 0o400}, {Class: api.ClassConfig, Name: "site", ID: "f2", Target: "/site"}},
				Health: &api.Healthcheck{Test: []string{"CMD", "true"}, Retries: 2}, Limits: api.Resources{NanoCPUs: 5e8, Pids: 9},
				Reservations: api.Resources{Generic: map[string]int64{"gpu": 1}}, Log: &api.LogConfig{Driver: "journald"},
				Container: &api.ContainerOptions{TTY: true, Sysctls: map[string]string{"a": "b"}, Ulimits: []api.Ulimit{{Name: "nofile", Soft: 1, Hard: 2}}},
			},
		},
	}, Status: api.ServiceStatus{Running: 1, Desired: 4, Completed: 2}}
	text, err := json.Marshal(Service(service, func(name string) string { return "id-of-" + name }))
	if err != nil {
		t.Fatal(err)
	}
	const want = `{
"ID":"s1","Version":{"Index":9},"CreatedAt":"0001-01-01T00:00:00Z","UpdatedAt":"0001-01-01T00:00:00Z",
"Spec":{"Name":"shop_job","Labels":{"com.docker.stack.namespace":"shop"},
 "TaskTemplate":{"ContainerSpec":{"Image":"job@sha256:00","Command":["sh"],"Args":["-c","x"],"Env":["A=1"],"TTY":true,
   "Mounts":[{"Type":"volume","Source":"data","Target":"/data","VolumeOptions":{}},{"Type":"tmpfs","Target":"/tmp","TmpfsOptions":{"SizeBytes":5}}],
   "StopGracePeriod":10000000000,"Healthcheck":{"Test":["CMD","true"],"Retries":2},
   "Secrets":[{"File":{"Name":"/run/secrets/key","UID":"0","GID":"0","Mode":256},"SecretID":"f1","SecretName":"key"}],
   "Configs":[{"File":{"Name":"/site","UID":"0","GID":"0","Mode":0},"ConfigID":"f2","ConfigName":"site"}],
   "Sysctls":{"a":"b"},"Ulimits":[{"Name":"nofile","Hard":2,"Soft":1}]},
  "Resources":{"Limits":{"NanoCPUs":500000000,"Pids":9},"Reservations":{"GenericResources":[{"DiscreteResourceSpec":{"Kind":"gpu","Value":1}}]}},
  "RestartPolicy":{"Condition":"on-failure","MaxAttempts":3},
  "Placement":{"Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.rack"}}],"MaxReplicas":1},
  "Networks":[{"Target":"id-of-back","Aliases":["job","worker"]}],"LogDriver":{"Name":"journald"},"ForceUpdate":0,"Runtime":"container"},
 "Mode":{"ReplicatedJob":{"MaxConcurrent":2,"TotalCompletions":4}},
 "UpdateConfig":{"Parallelism":2,"FailureAction":"pause","MaxFailureRatio":0,"Order":"start-first"},
 "RollbackConfig":{"Parallelism":0,"FailureAction":"pause","MaxFailureRatio":0,"Order":""},
 "EndpointSpec":{"Mode":"dnsrr"}},
"Endpoint":{"Spec":{"Mode":"dnsrr"},
 "Ports":[{"Protocol":"tcp","TargetPort":8080,"PublishedPort":80,"PublishMode":"ingress"},{"Protocol":"udp","TargetPort":53,"PublishedPort":53,"PublishMode":"host"}],
 "VirtualIPs":[{"NetworkID":"id-of-back","Addr":"10.128.0.5/32"}]},
"ServiceStatus":{"RunningTasks":1,"DesiredTasks":4,"CompletedTasks":2}}`
	var got, expected any
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(want), &expected); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(expected, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Every state of an update has a name in Docker's API.
func TestUpdateStates(t *testing.T) {
	for is, want := range map[api.UpdateState]string{
		api.UpdateRunning: "updating", api.UpdatePaused: "paused", api.UpdateCompleted: "completed",
		api.RollbackRunning: "rollback_started", api.RollbackPaused: "rollback_paused", api.RollbackComplete: "rollback_completed",
	} {
		if got := UpdateStatus(&api.UpdateStatus{State: is}); string(got.State) != want || got.StartedAt != nil {
			t.Errorf("%s: %+v", is, got)
		}
	}
}
