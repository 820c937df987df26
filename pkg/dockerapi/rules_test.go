package dockerapi

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/plan/change"
)

func TestRightsBehindADirectory(t *testing.T) {
	socket := rights{1000, 999, 0o666}
	for dir, want := range map[rights]rights{
		{0, 0, 0o755}:    socket,
		{0, 999, 0o750}:  {0, 999, 0o660},
		{0, 5, 0o750}:    {0, 999, 0o600},
		{1000, 0, 0o700}: {1000, 999, 0o600},
	} {
		if got := socket.behind(dir); got != want {
			t.Errorf("behind %v: %v, want %v", dir, got, want)
		}
	}
}

func TestClusterEventFilters(t *testing.T) {
	e := &events.Message{Type: "service", Action: "update", Scope: "swarm", Actor: events.Actor{ID: "abc", Attributes: map[string]string{"name": "web"}}}
	for filter, want := range map[string]bool{
		"type=service": true, "type=container": false, "event=update": true, "event=start": false, "scope=local": false,
		"service=web": true, "service=ab": true, "service=db": false, "container=other": false, "label=name=web": true, "label=tier": false,
	} {
		key, value, _ := strings.Cut(filter, "=")
		if got := matchesEvent(dialect.Filters{key: {value}}, e); got != want {
			t.Errorf("%s: %t", filter, got)
		}
	}
}

func TestParseUntil(t *testing.T) {
	now := time.Unix(1_000_000, 0).UTC()
	for text, want := range map[string]time.Time{"1h": now.Add(-time.Hour), "500.25": time.Unix(500, 250e6), "1970-01-02": time.Unix(86400, 0), "soon": {}} {
		if got, err := parseUntil(text, now); !got.Equal(want) || (err != nil) != want.IsZero() {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestCheck(t *testing.T) {
	const admin, whole = "an admin of the cluster", "mounts all of /var/run"
	node := func(name string, role api.Role) *api.Node {
		return &api.Node{ID: api.NodeID(name), Hostname: name, Role: role, State: api.NodeReady, Availability: api.AvailabilityActive}
	}
	for name, tc := range map[string]struct {
		source          string
		asks, onWorkers bool
		want            []string
	}{
		"the engine's":        {source: "/var/run/docker.sock"},
		"orch's":              {source: "/var/run/docker.sock", asks: true, want: []string{admin}},
		"orch's by its path":  {source: "/run/orch/docker.sock", want: []string{admin}},
		"only on workers":     {source: "/var/run/docker.sock", asks: true, onWorkers: true},
		"the whole directory": {source: "/var/run/", want: []string{whole}},
	} {
		t.Run(name, func(t *testing.T) {
			snap := &api.Snapshot{
				Cluster: &api.Cluster{ID: "c", Pool: "10.128.0.0/10", LeaseTimeout: api.DefaultLease},
				Nodes:   map[api.NodeID]*api.Node{"m": node("m", api.RoleManager), "w": node("w", api.RoleWorker)},
			}
			spec := api.ServiceSpec{Name: "ops_panel", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{
				Image: "panel", ClusterSocket: tc.asks, Mounts: []api.Mount{{Type: api.MountBind, Source: tc.source, Target: "/s"}},
			}}
			if tc.onWorkers {
				spec.Placement.Constraints = []api.Constraint{{Key: "node.role", Op: api.OpEqual, Value: "worker"}}
			}
			said := func() (said []string) {
				ids := 0
				in := change.Input{Snapshot: snap, Now: time.Unix(1, 0), NewID: func() string { ids++; return strings.Repeat("i", ids) }, Checks: []change.Check{check}}
				plan, err := change.Make(in, change.Deploy{DeployRequest: &api.DeployRequest{Stack: "ops", Services: []api.ServiceSpec{spec}}})
				if err != nil {
					return []string{err.Error()}
				}
				snap = snap.With(plan.Changes)
				return plan.Consequences().Warnings
			}
			first := strings.Join(said(), "\n")
			var got []string
			for _, words := range []string{admin, whole} {
				if strings.Contains(first, words) {
					got = append(got, words)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" || len(snap.Services) != 1 {
				t.Errorf("the deploy says %q (-want +got):\n%s", first, diff)
			}
			if again := said(); len(again) > 0 {
				t.Errorf("the same deploy again says %q", again)
			}
			spec.Placement.Constraints = nil
			if lapse := strings.Join(said(), ""); strings.Contains(lapse, "becomes an admin of the cluster") != tc.onWorkers {
				t.Errorf("a deploy without constraints says %q", lapse)
			}
		})
	}
}
