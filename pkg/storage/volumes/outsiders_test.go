package volumes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestOutsiders(t *testing.T) {
	data := api.Mount{Type: api.MountVolume, Source: "shop_data", Target: "/data"}
	readOnly, shared, other := data, data, data
	readOnly.ReadOnly, shared.Shared, other.Source = true, true, "shop_other"
	with := func(m ...api.Mount) *api.ServiceSpec {
		return &api.ServiceSpec{Name: "shop_db", Replicas: 1, Task: api.TaskSpec{Mounts: m}}
	}
	many, labelled, elsewhere := with(data), with(data), with(data)
	labelled.Labels = map[string]string{api.WritersLabel: api.ManyWriters}
	many.ManyWriters = []string{"shop_data"}
	elsewhere.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: api.OpEqual, Value: "n2"}}
	plain := api.Outsider{Name: "db"}
	for _, tt := range []struct {
		name      string
		old, spec *api.ServiceSpec
		outsider  api.Outsider
		want      string // empty: no refusal
	}{
		{"first deploy", nil, with(data), plain, "`docker stop db` on n1"},
		{"docker compose", nil, with(data), api.Outsider{Name: "shop-db-1", Project: "shop"}, "`docker compose -p shop down` on n1"},
		{"Swarm", nil, with(data), api.Outsider{Name: "shop_db.1.x", Service: "shop_db"}, "`docker service scale shop_db=0`"},
		{"an update adds the volume", with(other), with(other, data), plain, "container db on n1, which orch does not manage, writes to the volume shop_data"},
		{"an update makes it writable", with(readOnly), with(data), plain, "shop_data"},
		{"another update", with(data), with(data, other), plain, ""},
		{"read-only", nil, with(readOnly), plain, ""},
		{"shared", nil, with(shared), plain, ""},
		{"many writers", nil, many, plain, ""},
		{"many writers by a label", nil, labelled, plain, ""},
		{"on another node", nil, elsewhere, plain, ""},
	} {
		snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Hostname: "n1"}, "b": {ID: "b", Hostname: "n2"}}}
		if tt.old != nil {
			snap.Services = map[api.ServiceID]*api.Service{"db": {ID: "db", Spec: *tt.old}}
		}
		made := map[api.NodeID][]api.MadeVolume{"a": {{Name: "shop_data", Outsiders: []api.Outsider{tt.outsider}}}, "b": {{Name: "shop_data"}}}
		got := strings.Join(judgeOutsiders(newWrites(snap, tt.spec), made), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestSilentNodeIsNoProofOfNoWriter(t *testing.T) {
	has := api.NodeInfo{EngineVersion: "28", Volumes: []string{"shop_data"}}
	spec := &api.ServiceSpec{Name: "shop_db", Replicas: 1}
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
	const renamed = "a task writes to the volume"
	type verdict struct{ askedAgain, refusals, warnings int }
	for name, tt := range map[string]struct {
		state    api.NodeState
		info     api.NodeInfo
		answered bool
		want     verdict
	}{
		"it answers":             {api.NodeReady, has, true, verdict{}},
		"it has the volume":      {api.NodeReady, has, false, verdict{askedAgain: 1, refusals: 1}},
		renamed:                  {api.NodeReady, has, false, verdict{askedAgain: 1}},
		"it is down":             {api.NodeDown, has, false, verdict{warnings: 1}},
		"its volumes are unsure": {api.NodeReady, api.NodeInfo{EngineSilent: true}, false, verdict{warnings: 1}},
		"it lacks the volume":    {api.NodeReady, api.NodeInfo{EngineVersion: "28"}, false, verdict{}},
	} {
		snap := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{"a": {ID: "a", Hostname: "n1", State: tt.state, Info: tt.info}}}
		writes, made := newWrites(snap, spec), map[api.NodeID][]api.MadeVolume{}
		if name == renamed {
			snap.Tasks = map[api.TaskID]*api.Task{"old": {ID: "old", NodeID: "a", Spec: spec.Task, Status: api.TaskStatus{State: api.TaskRunning}}}
		}
		if tt.answered {
			made["a"] = nil
		}
		refusals, warnings := judgeSilence(snap, writes, made)
		if got := (verdict{len(awaitedNodes(snap, writes, made)), len(refusals), len(warnings)}); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestNodeThatBecomesReadyDuringTheCheckIsAsked(t *testing.T) {
	snap := &api.Snapshot{}
	set := func(name string, state api.NodeState) {
		info := api.NodeInfo{EngineVersion: "28", Volumes: []string{"shop_data"}}
		snap = snap.With([]api.Change{{Node: &api.Node{ID: api.NodeID(name), Hostname: name, State: state, Info: info}}})
	}
	for _, name := range []string{"early", "late", "silent"} {
		set(name, api.NodeDown)
	}
	spec := &api.ServiceSpec{Name: "shop_db", Replicas: 1}
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
	writes, made := newWrites(snap, spec), map[api.NodeID][]api.MadeVolume{}
	set("early", api.NodeReady)
	set("silent", api.NodeReady)

	var asked []string
	latest := askAwaited(func() *api.Snapshot { return snap }, writes, made, func(nodes []*api.Node, _ time.Duration) {
		for _, n := range nodes {
			asked = append(asked, n.Hostname)
			if n.Hostname != "silent" {
				made[n.ID] = nil
			}
		}
		set("late", api.NodeReady)
	})
	if want := []string{"early", "silent", "late"}; !slices.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
	refusals, warnings := judgeSilence(latest, writes, made)
	if len(refusals) != 1 || !strings.HasPrefix(refusals[0], "silent has") || len(warnings) > 0 {
		t.Errorf("want only a refusal for the silent node, got %q and %q", refusals, warnings)
	}
}
