package volume

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// volumeState is a cluster with the nodes a, b and c. Node a lists the volume "data".
type volumeState struct{ *api.Snapshot }

func newVolumeState(copies ...api.VolumeCopy) volumeState {
	s := volumeState{&api.Snapshot{
		Index:   100,
		Cluster: &api.Cluster{Volumes: copies},
		Nodes:   map[api.NodeID]*api.Node{}, Tasks: map[api.TaskID]*api.Task{},
	}}
	for _, id := range []api.NodeID{"a", "b", "c"} {
		s.node(id, nil)
	}
	s.Nodes["a"].Info.Volumes = []string{"data"}
	return s
}

func (s volumeState) node(id api.NodeID, change func(*api.Node)) volumeState {
	n := &api.Node{
		ID: id, Hostname: "host-" + string(id), Meta: api.Meta{Created: 1}, State: api.NodeReady, Availability: api.AvailabilityActive,
		Info: api.NodeInfo{EngineVersion: "28"},
	}
	if old := s.Nodes[id]; old != nil {
		*n = *old
	}
	if change != nil {
		change(n)
	}
	s.Nodes[id] = n
	return s
}

func (s volumeState) without(ids ...api.NodeID) volumeState {
	for _, id := range ids {
		delete(s.Nodes, id)
	}
	return s
}

func (s volumeState) task(id api.TaskID, slot int, node api.NodeID, state api.TaskState, change func(*api.Task)) volumeState {
	t := &api.Task{
		ID: id, ServiceID: "db", ServiceName: "db", Slot: slot, NodeID: node, Meta: api.Meta{Created: 10}, Status: api.TaskStatus{State: state},
		Spec: api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}},
	}
	if change != nil {
		change(t)
	}
	s.Tasks[id] = t
	return s
}

func source(name string) func(*api.Task) {
	return func(t *api.Task) { t.Spec.Mounts[0].Source = name }
}

func removed(t *api.Task) { t.Status.Removed = true }

// Copies locates the data of volumes, also on removed nodes.
func TestVolumeCopies(t *testing.T) {
	onA := api.VolumeCopy{Volume: "data", Node: "a", Hostname: "host-a", Slot: 1, Used: 10, Reported: true}
	with := func(change func(*api.VolumeCopy)) api.VolumeCopy {
		c := onA
		change(&c)
		return c
	}
	onB := with(func(c *api.VolumeCopy) { c.Node, c.Hostname, c.Reported = "b", "host-b", false })
	abandoned := with(func(c *api.VolumeCopy) { c.Abandoned, c.Used = true, 50 })
	lists := func(volumes ...string) func(*api.Node) { return func(n *api.Node) { n.Info.Volumes = volumes } }
	tests := []struct {
		name  string
		state volumeState
		want  []api.VolumeCopy
	}{
		{"running task", newVolumeState().task("1", 1, "b", api.TaskRunning, nil), []api.VolumeCopy{onB}},
		{"ended task, before the first list", newVolumeState().task("1", 1, "a", api.TaskComplete, removed), []api.VolumeCopy{onA}},
		{"ended task, whose node no longer lists the volume", newVolumeState().task("1", 1, "b", api.TaskComplete, removed), nil},
		{"tasks that never started", newVolumeState().task("1", 1, "b", api.TaskRejected, nil).task("2", 1, "c", api.TaskPreparing, nil), nil},
		{"a task that was stopped before it had a container", newVolumeState().task("1", 1, "b", api.TaskShutdown, nil), nil},
		{"volume of a global service", newVolumeState().task("1", 0, "a", api.TaskRunning, nil), nil},
		{"volumes named after the node or the task",
			newVolumeState().task("1", 1, "a", api.TaskRunning, source("{{.Node.Hostname}}")).task("2", 1, "a", api.TaskRunning, source("{{.Task.ID}}")), nil},
		{"volume named after the slot", newVolumeState().task("1", 2, "b", api.TaskRunning, source("data-{{.Task.Slot}}")),
			[]api.VolumeCopy{{Volume: "data-2", Node: "b", Hostname: "host-b", Slot: 2, Used: 10}}},
		{"two slots share a copy", newVolumeState().task("1", 1, "b", api.TaskRunning, nil).task("2", 2, "b", api.TaskRunning, nil),
			[]api.VolumeCopy{onB, {Volume: "data", Node: "b", Hostname: "host-b", Slot: 2, Used: 10}}},
		{"no task is left", newVolumeState(onA), []api.VolumeCopy{onA}},
		{"the node has not listed the volume yet", newVolumeState(onB), []api.VolumeCopy{onB}},
		{"the node no longer lists the volume", newVolumeState(onA).node("a", lists()), []api.VolumeCopy{onA}},
		{"the node's engine does not answer", newVolumeState(onA).node("a", func(n *api.Node) { n.Info = api.NodeInfo{} }), []api.VolumeCopy{onA}},
		{"a volume driver on the node does not answer", newVolumeState(onA).node("a", func(n *api.Node) { n.Info.Volumes, n.Info.MoreVolumes = nil, true }), []api.VolumeCopy{onA}},
		{"the node was removed", newVolumeState(onA).without("a"), []api.VolumeCopy{onA}},
		{"the node was removed and has joined again", newVolumeState(onA).without("a").node("a2", func(n *api.Node) { n.Hostname, n.Meta.Created, n.Info.Volumes = "host-a", 60, []string{"data"} }),
			[]api.VolumeCopy{with(func(c *api.VolumeCopy) { c.Node = "a2" })}},
		{"the node was removed and has joined again without the volume", newVolumeState(onA).without("a").node("a2", func(n *api.Node) { n.Hostname, n.Meta.Created = "host-a", 60 }), []api.VolumeCopy{onA}},
		{"the node was removed, and an older one has its hostname", newVolumeState(onA).without("a").node("b", func(n *api.Node) { n.Hostname, n.Info.Volumes = "host-a", []string{"data"} }),
			[]api.VolumeCopy{onA}},
		{"abandoned while a task uses the copy", newVolumeState(abandoned).task("1", 1, "a", api.TaskRunning, nil), []api.VolumeCopy{abandoned}},
		{"abandoned, then used by a new task", newVolumeState(abandoned).task("1", 1, "a", api.TaskRunning, func(t *api.Task) { t.Meta.Created = 60 }),
			[]api.VolumeCopy{with(func(c *api.VolumeCopy) { c.Used = 60 })}},
		{"abandoned, and the node was removed", newVolumeState(abandoned).without("a"), nil},
		{"another node has a shared volume of that name", newVolumeState(onA).node("b", func(n *api.Node) { n.Info.SharedVolumes = []string{"data"} }), []api.VolumeCopy{onA}},
		{"the volume turns out to be shared", newVolumeState(onB).node("a", lists()).node("b", func(n *api.Node) { n.Info.SharedVolumes = []string{"data"} }).task("1", 1, "b", api.TaskRunning, nil), nil},
		{"the volume's driver shares its volumes", newVolumeState(onA).node("b", func(n *api.Node) { n.Info.SharedDrivers = []string{"san"} }).
			task("1", 1, "a", api.TaskRunning, func(t *api.Task) { t.Spec.Mounts[0].Driver = "san" }), nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Copies(tt.state.Snapshot)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if again := Copies(tt.state.With(PlanRecord(tt.state.Snapshot))); !cmp.Equal(got, again) {
				t.Errorf("the next plan differs: %s", cmp.Diff(got, again))
			}
		})
	}
}

// A node may leave with the only copy of a volume only if the request says so.
func TestPlanVolumesOf(t *testing.T) {
	slots := newVolumeState(
		api.VolumeCopy{Volume: "data", Node: "a", Hostname: "host-a", Slot: 1, Used: 10},
		api.VolumeCopy{Volume: "data", Node: "b", Hostname: "host-b", Slot: 2, Used: 10},
		api.VolumeCopy{Volume: "files", Node: "a", Hostname: "host-a", Slot: 1, Used: 10},
		api.VolumeCopy{Volume: "files", Node: "b", Hostname: "host-b", Slot: 1, Used: 20},
		api.VolumeCopy{Volume: "logs", Node: "c", Hostname: "host-c", Slot: 1, Used: 20, Abandoned: true},
	)
	tests := []struct {
		node api.NodeID
		fate api.VolumeFate
		want string // in the error; empty: no error
		left []string
	}{
		{"a", api.VolumesKept, "volume data exists only on host-a", nil}, // b has a newer copy of files
		{"b", api.VolumesKept, "volumes data, files exist only on host-b", nil},
		{"c", api.VolumesKept, "", []string{"data a", "data b", "files a", "files b"}},
		{"b", api.VolumesAwaited, "", []string{"data a", "data b", "files a", "files b"}},
		{"b", api.VolumesAbandoned, "", []string{"data a", "files a"}},
		{"b", "burn", "unknown fate", nil},
	}
	for _, tt := range tests {
		changes, err := PlanDeparture(slots.Snapshot, slots.Nodes[tt.node], tt.fate)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s, %q: %v, want %q", tt.node, tt.fate, err, tt.want)
		}
		if err != nil {
			continue
		}
		changes = append(changes, api.Change{Node: slots.Nodes[tt.node], Delete: true})
		var left []string
		for _, c := range Copies(slots.With(changes)) {
			if !c.Abandoned {
				left = append(left, c.Volume+" "+string(c.Node))
			}
		}
		if diff := cmp.Diff(tt.left, left); diff != "" {
			t.Errorf("%s, %q: copies left (-want +got):\n%s", tt.node, tt.fate, diff)
		}
	}
}

// PlanForget abandons the copies that no task can use, or else the copies that no task uses.
func TestPlanForget(t *testing.T) {
	copies := []api.VolumeCopy{
		{Volume: "data", Node: "a", Hostname: "host-a", Slot: 1, Used: 10, Reported: true},
		{Volume: "data", Node: "b", Hostname: "host-b", Slot: 2, Used: 10},
	}
	drained := func(n *api.Node) { n.Availability = api.AvailabilityDrain }
	tests := []struct {
		name  string
		state volumeState
		want  api.ForgetVolumeResponse
		err   api.Code
	}{
		{"the node was removed", newVolumeState(copies...).without("b"), api.ForgetVolumeResponse{Forgotten: []string{"host-b"}, Left: []string{"host-a"}}, ""},
		{"the node was removed with the copy of two slots", newVolumeState(copies[1], api.VolumeCopy{Volume: "data", Node: "b", Hostname: "host-b", Slot: 3, Used: 10}).without("b").node("a", func(n *api.Node) { n.Info.Volumes = nil }),
			api.ForgetVolumeResponse{Forgotten: []string{"host-b"}}, ""},
		{"the node was removed while another slot uses its own copy", newVolumeState(copies...).without("b").task("1", 1, "a", api.TaskRunning, nil), api.ForgetVolumeResponse{Forgotten: []string{"host-b"}}, ""},
		{"the node is drained, and its task cannot move", newVolumeState().node("a", drained).task("1", 1, "a", api.TaskRunning, nil),
			api.ForgetVolumeResponse{Forgotten: []string{"host-a"}}, ""},
		{"the node is down, and no task has used the volume", newVolumeState().node("a", func(n *api.Node) { n.State = api.NodeDown }), api.ForgetVolumeResponse{Forgotten: []string{"host-a"}}, ""},
		{"the node is ready, but no task uses the volume", newVolumeState(copies[0]), api.ForgetVolumeResponse{Forgotten: []string{"host-a"}}, ""},
		{"the volume is in use", newVolumeState(copies[0]).task("1", 1, "a", api.TaskRunning, nil), api.ForgetVolumeResponse{}, api.CodeConflict},
		{"there is no such volume", newVolumeState().node("a", func(n *api.Node) { n.Info.Volumes = nil }), api.ForgetVolumeResponse{}, api.CodeNotFound},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			changes, got, err := PlanForget(tt.state.Snapshot, "data")
			if err != nil {
				if api.CodeOf(err) != tt.err {
					t.Error(err)
				}
				return
			}
			if diff := cmp.Diff(tt.want, *got); diff != "" || tt.err != "" {
				t.Errorf("want %q (-want +got):\n%s", tt.err, diff)
			}
			for _, c := range Copies(tt.state.With(changes)) {
				if !c.Abandoned && c.Hostname == got.Forgotten[0] {
					t.Errorf("tasks still wait for %+v", c)
				}
			}
		})
	}
}
