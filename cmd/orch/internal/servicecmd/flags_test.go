package servicecmd

import (
	"context"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/cmd/orch/internal/specflags"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/rpc"
)

var comparableAddr = cmpopts.EquateComparable(netip.Addr{})

// managers is a daemon that answers `service create` and `service update`. It keeps the requests, and
// refuses each update after which another user changed the service.
type managers struct {
	now      api.ServiceSpec   // of the service "web"
	others   []api.ServiceSpec // the changes of other users, each just before an update
	requests []api.SetServiceRequest
}

func (m *managers) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallServices, func(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
		return &api.ServiceList{Services: []api.ServiceEntry{{Service: api.Service{ID: "id", Spec: m.now}}}}, nil
	})
	rpc.Serve(mux, api.CallSetService, func(_ context.Context, req *api.SetServiceRequest) (*api.SetServiceResponse, error) {
		if len(m.others) > 0 {
			m.now, m.others = m.others[0], m.others[1:]
			return nil, api.Errorf(api.CodeConflict, "changed at the same time")
		}
		m.requests = append(m.requests, *req)
		return &api.SetServiceResponse{ID: "id", Service: "web", Action: "updated"}, nil
	})
	var out strings.Builder
	root := orch.Root()
	root.SetOut(&out)
	root.SetErr(io.Discard)
	root.SetArgs(append([]string{"--host", "unix://" + clitest.ServeLocal(t, mux), "service"}, args...))
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

// The flags of `service create` make the spec that a compose file with the same settings makes.
func TestServiceCreateFlags(t *testing.T) {
	t.Setenv("FROM_HERE", "yes")
	envFile := filepath.Join(t.TempDir(), "env")
	if err := os.WriteFile(envFile, []byte("# a comment\nA=file\nB=file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		args string
		want func(*api.ServiceSpec)
	}{
		{"web:1", func(*api.ServiceSpec) {}},
		{"--name web web:1 serve --port 80", func(s *api.ServiceSpec) { s.Name, s.Task.Command = "web", []string{"serve", "--port", "80"} }},
		{"--env-file " + envFile + " -e A=flag -e FROM_HERE web:1", func(s *api.ServiceSpec) { s.Task.Env = []string{"A=flag", "B=file", "FROM_HERE=yes"} }},
		{"-p 8080:80 --publish published=53,target=5353,protocol=udp,mode=host web:1", func(s *api.ServiceSpec) {
			s.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}, {Published: 53, Target: 5353, Protocol: api.UDP, Host: true}}
		}},
		{"--mount source=data,target=/data,volume-driver=local,volume-opt=type=nfs --mount type=tmpfs,dst=/tmp,tmpfs-size=1m,tmpfs-mode=700 --mount type=bind,src=/etc,target=/host,readonly web:1", func(s *api.ServiceSpec) {
			s.Task.Mounts = []api.Mount{
				{Type: api.MountVolume, Source: "data", Target: "/data", Driver: "local", DriverOptions: map[string]string{"type": "nfs"}, Shared: true},
				{Type: api.MountTmpfs, Target: "/tmp", SizeBytes: 1 << 20, Mode: 0o700, Options: []string{"noexec"}},
				{Type: api.MountBind, Source: "/etc", Target: "/host", ReadOnly: true},
			}
		}},
		{"--network shared --network name=back,alias=db,alias=store web:1", func(s *api.ServiceSpec) {
			s.Networks, s.NetworkAliases = []string{"back", "shared"}, map[string][]string{"back": {"db", "store"}}
		}},
		{"--network host -p 9100:9100 web:1", func(s *api.ServiceSpec) {
			s.Task.NetworkMode, s.EndpointMode = api.NetworkHost, api.EndpointNone
			s.Ports = []api.Port{{Published: 9100, Target: 9100, Protocol: api.TCP, Host: true}}
		}},
		{"--secret key --config source=site,target=/etc/site.conf,mode=0400 web:1", func(s *api.ServiceSpec) {
			s.Task.Files = []api.FileRef{
				{Class: api.ClassSecret, Name: "key", Target: "/run/secrets/key", Mode: 0o444, Root: true},
				{Class: api.ClassConfig, Name: "site", Target: "/etc/site.conf", Mode: 0o400, Root: true},
			}
		}},
		{"--limit-cpu 1.5 --limit-memory 512m --limit-pids 9 --reserve-cpu .25 --reserve-memory 1g --generic-resource gpu=2 web:1", func(s *api.ServiceSpec) {
			s.Task.Limits = api.Resources{NanoCPUs: 15e8, MemoryBytes: 512 << 20, Pids: 9}
			s.Task.Reservations = api.Resources{NanoCPUs: 25e7, MemoryBytes: 1 << 30, Generic: map[string]int64{"gpu": 2}}
		}},
		{"--health-cmd 'true' --health-interval 5s --health-retries 2 web:1", func(s *api.ServiceSpec) {
			s.Task.Health = &api.Healthcheck{Test: []string{"CMD-SHELL", "'true'"}, Interval: 5 * time.Second, Retries: 2}
		}},
		{"--no-healthcheck --init -t --read-only -u 1:2 -w /srv --hostname h --stop-signal INT --stop-grace-period 1m web:1", func(s *api.ServiceSpec) {
			s.Task.Health, s.Task.Container = &api.Healthcheck{Test: []string{"NONE"}}, &api.ContainerOptions{TTY: true}
			s.Task.Init, s.Task.ReadOnly, s.Task.User, s.Task.WorkingDir, s.Task.Hostname = true, true, "1:2", "/srv", "h"
			s.Task.StopSignal, s.Task.StopGrace = "INT", time.Minute
		}},
		{"--host db:192.0.2.1 --dns 192.0.2.2 --dns-search example.com --dns-option ndots:1 --group 7 --sysctl net.core.somaxconn=9 --ulimit nofile=1:2 --ulimit core=-1 web:1", func(s *api.ServiceSpec) {
			s.Task.Container = &api.ContainerOptions{
				ExtraHosts: []api.HostEntry{{Name: "db", Addr: netip.MustParseAddr("192.0.2.1")}}, DNS: []netip.Addr{netip.MustParseAddr("192.0.2.2")},
				DNSSearch: []string{"example.com"}, DNSOptions: []string{"ndots:1"}, GroupAdd: []string{"7"}, Sysctls: map[string]string{"net.core.somaxconn": "9"},
				Ulimits: []api.Ulimit{{Name: "nofile", Soft: 1, Hard: 2}, {Name: "core", Soft: -1, Hard: -1}},
			}
		}},
		{"--cap-add net_admin --cap-drop ALL --log-driver json-file --log-opt max-size=1m -l a=b --container-label c=d web:1", func(s *api.ServiceSpec) {
			s.Task.CapAdd, s.Task.CapDrop = []string{"NET_ADMIN"}, []string{"ALL"}
			s.Task.Log = &api.LogConfig{Driver: "json-file", Options: map[string]string{"max-size": "1m"}}
			s.Labels, s.Task.Labels = map[string]string{"a": "b"}, map[string]string{"c": "d"}
		}},
		{"--constraint node.role==worker --placement-pref spread=node.labels.rack --replicas 4 --replicas-max-per-node 2 --endpoint-mode dnsrr web:1", func(s *api.ServiceSpec) {
			s.Placement = api.Placement{Constraints: []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "worker"}}, Preferences: []string{"node.labels.rack"}, MaxReplicasPerNode: 2}
			s.Replicas, s.EndpointMode = 4, api.EndpointDNSRR
		}},
		{"--restart-condition on-failure --restart-delay 1s --restart-max-attempts 3 --restart-window 9s --update-order start-first --update-failure-action rollback web:1", func(s *api.ServiceSpec) {
			s.Restart = api.RestartPolicy{Condition: api.RestartOnFailure, Delay: time.Second, MaxAttempts: 3, Window: 9 * time.Second}
			s.Update.Order, s.Update.FailureAction, s.Rollback.Order = api.StartFirst, api.FailureRollback, api.StartFirst
		}},
		{"--restart-delay 5s web:1", func(s *api.ServiceSpec) { s.Restart.DelayGiven = true }},
		{"--mode global web:1", func(s *api.ServiceSpec) { s.Mode, s.Replicas = api.ModeGlobal, 0 }},
	}
	for _, tt := range tests {
		t.Run(tt.args, func(t *testing.T) {
			m := managers{}
			out, err := m.run(t, append([]string{"create", "--detach"}, strings.Fields(tt.args)...)...)
			if err != nil || out != "id\n" {
				t.Fatalf("%q, %v", out, err)
			}
			want := compose.DefaultSpec()
			want.Task.Image = "web:1"
			tt.want(&want)
			if diff := cmp.Diff(want, m.requests[0].Spec, comparableAddr); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// A value that Docker or orch refuses is an error that names the flag.
func TestServiceFlagsAreChecked(t *testing.T) {
	for _, args := range []string{
		"create --publish 80:x web", "create --publish target=0 web", "create --publish published=1,target=2,protocol=sctp web", "create --mount type=npipe,target=/x web", "create --mount target=x web",
		"create --mount source=a,target=/x,size=1 web", "create --constraint node.color==red web", "create --placement-pref node.labels.rack web", "create --limit-memory much web",
		"create --limit-cpu -1 web", "create --ulimit nofile web", "create --ulimit nofile=5:1 web", "create --host db web", "create --dns db web", "create --generic-resource gpu web",
		"create --restart-condition always web", "create --update-order at-once web", "create --rollback-failure-action rollback web", "create --mode swarm web",
		"create --mode global --replicas 2 web", "create --credential-spec file://x web", "create --isolation hyperv web", "create --memory-swappiness 1 web",
		"create --env-file /does/not/exist web", "create --network alias=x web", "create --secret source= web", "create --no-healthcheck --health-cmd x web", "create --env =x web",
		"update web", "update --image= web", "update --secret-rm key web", "update --rollback --force web", "update --constraint-rm nonsense web", "update --isolation x web",
	} {
		m := managers{}
		_, err := m.run(t, append(strings.Fields(args)[:1:1], append([]string{"--detach"}, strings.Fields(args)[1:]...)...)...)
		flag := strings.Trim(strings.Fields(args)[1], "=")
		if err == nil || len(m.requests) > 0 || strings.HasPrefix(flag, "--mode") == false && strings.HasPrefix(flag, "--") && !strings.Contains(err.Error(), flag) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

// `service update` changes what its flags name, and nothing else.
func TestServiceUpdateFlags(t *testing.T) {
	before := compose.DefaultSpec()
	before.Name, before.Networks = "web", []string{"back"}
	before.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}, {Published: 53, Target: 53, Protocol: api.UDP}}
	before.Task = api.TaskSpec{
		Image: "web:1", Pin: api.ImagePin{ID: "sha256:1"}, Env: []string{"A=1", "B=2"}, CapAdd: []string{"SYS_TIME"}, Log: &api.LogConfig{},
		Mounts: []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}, Container: &api.ContainerOptions{DNS: []netip.Addr{netip.MustParseAddr("192.0.2.1")}},
	}
	tests := []struct {
		args string
		want func(*api.SetServiceRequest)
	}{
		{"--force", func(r *api.SetServiceRequest) { r.Spec.Task.Forced = 1 }},
		{"--env-add B=3 --env-add C=4 --env-rm A --env-rm X", func(r *api.SetServiceRequest) { r.Spec.Task.Env = []string{"B=3", "C=4"} }},
		{"--publish-rm 80 --publish-add 8081:80 --publish-rm 53/udp", func(r *api.SetServiceRequest) {
			r.Spec.Ports = []api.Port{{Published: 8081, Target: 80, Protocol: api.TCP}}
		}},
		{"--publish-add 8080:81", func(r *api.SetServiceRequest) {
			r.Spec.Ports = []api.Port{{Published: 53, Target: 53, Protocol: api.UDP}, {Published: 8080, Target: 81, Protocol: api.TCP}}
		}},
		{"--mount-rm /data --network-rm back --network-add front --dns-rm 192.0.2.1", func(r *api.SetServiceRequest) {
			r.Spec.Task.Mounts, r.Spec.Networks, r.Spec.Task.Container = nil, []string{"front"}, nil
		}},
		{"--mount-add src=data,dst=/data,volume-writers=many", func(r *api.SetServiceRequest) { r.Spec.ManyWriters = []string{"data"} }},
		{"--cap-drop CAP_SYS_TIME --replicas 0 --init", func(r *api.SetServiceRequest) { r.Spec.Task.CapAdd, r.Spec.Replicas, r.Spec.Task.Init = nil, 0, true }},
		{"--image web:2 --no-resolve-image", func(r *api.SetServiceRequest) {
			r.Spec.Task.Image, r.Spec.Task.Pin = "web:2", api.ImagePin{}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.args, func(t *testing.T) {
			m := managers{now: before}
			if _, err := m.run(t, append([]string{"update", "--detach", "web"}, strings.Fields(tt.args)...)...); err != nil {
				t.Fatal(err)
			}
			want := api.SetServiceRequest{Service: "id", Was: &before, Spec: *specflags.Clone(&before), Resolve: api.ResolveNever}
			tt.want(&want)
			if diff := cmp.Diff(want, m.requests[0], comparableAddr); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// An update that meets another one starts again from the new spec. A conflict that stays is an error.
func TestServiceUpdatesAtTheSameTime(t *testing.T) {
	first := compose.DefaultSpec()
	first.Name, first.Task.Image = "web", "web:1"
	second := *specflags.Clone(&first)
	second.Replicas = 5
	m := managers{now: first, others: []api.ServiceSpec{second}}
	if _, err := m.run(t, "update", "--detach", "--env-add", "A=1", "web"); err != nil {
		t.Fatal(err)
	}
	if got := m.requests[0].Spec; got.Replicas != 5 || len(got.Task.Env) != 1 {
		t.Errorf("%d replicas, environment %v", got.Replicas, got.Task.Env)
	}
	m = managers{now: first, others: []api.ServiceSpec{first, first, first}}
	if _, err := m.run(t, "update", "--detach", "--env-add", "A=1", "web"); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("a lasting conflict: %v", err)
	}
}

// --replicas 0 must not seem to stop a global service.
func TestGlobalServiceHasNoReplicas(t *testing.T) {
	m := managers{now: api.ServiceSpec{Name: "web", Mode: api.ModeGlobal}}
	if _, err := m.run(t, "update", "--detach", "--replicas", "0", "web"); err == nil || !strings.Contains(err.Error(), "To stop it") || len(m.requests) > 0 {
		t.Errorf("%v, after %d requests", err, len(m.requests))
	}
}

// A backup policy stays as long as the service mounts its volume.
func TestServiceUpdateKeepsBackups(t *testing.T) {
	before := compose.DefaultSpec()
	before.Name, before.Task.Image = "web", "web:1"
	before.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
	before.Backups = []api.BackupPolicy{{Volume: "data", Store: "offsite", Every: time.Hour, Keep: time.Hour}}
	for args, want := range map[string][]api.BackupPolicy{
		"--env-add A=1": before.Backups,
		"--mount-rm /data --mount-add src=data,dst=/elsewhere": before.Backups,
		"--mount-rm /data":                nil,
		"--mount-add src=other,dst=/data": nil,
	} {
		m := managers{now: before}
		if _, err := m.run(t, append([]string{"update", "--detach", "web"}, strings.Fields(args)...)...); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, m.requests[0].Spec.Backups); diff != "" {
			t.Errorf("%s (-want +got):\n%s", args, diff)
		}
	}
}
