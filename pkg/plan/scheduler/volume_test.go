package scheduler

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// copies sets the copies of the volume blog_data.
func (c *cluster) copies(copies ...api.VolumeCopy) *cluster {
	for i := range copies {
		copies[i].Volume, copies[i].Hostname = "blog_data", "host-"+string(copies[i].Node)
	}
	c.Cluster = &api.Cluster{Volumes: copies}
	return c
}

func TestPlanVolumes(t *testing.T) {
	mounting := func(t *api.Task) {
		t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data"}}
	}
	perSlot := func(t *api.Task) {
		t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data-{{.Task.Slot}}", Target: "/data"}}
	}
	ended := func(state api.TaskState, created api.Index) func(*api.Task) {
		return func(t *api.Task) {
			mounting(t)
			t.Status.State, t.Desired = state, api.DesiredRemove
			t.Meta.Created = created
		}
	}
	longAgo := func(t *api.Task) { ended(api.TaskFailed, 5)(t); t.EndedAt = now.Add(-time.Hour) }
	justNow := func(t *api.Task) { longAgo(t); t.Status.At, t.EndedAt = t.EndedAt, now }
	db := func() *cluster {
		return newCluster("a", "b", "c").service("db", nil).service("web", nil).
			task("w1", "web", 1, "b", nil).task("w2", "web", 2, "b", nil).
			task("1", "db", 1, "b", ended(api.TaskFailed, 5)).
			task("0", "db", 1, "c", ended(api.TaskFailed, 4)).
			task("r", "db", 1, "a", func(t *api.Task) { ended(api.TaskRejected, 6)(t); t.Status.Removed = true }). // never had its volume
			task("s", "db", 2, "a", ended(api.TaskFailed, 7))                                                      // another slot
	}
	leaving := func(records []api.Change, err error) *cluster {
		if err != nil {
			t.Fatal(err)
		}
		c := db().node("b", func(n *api.Node) { n.Availability = api.AvailabilityDrain }).task("2", "db", 1, "", mounting)
		c.Snapshot = *c.With(records)
		return c
	}
	sharedWith := func(hostname string) *cluster {
		return newCluster("a", "b", "c").service("db", nil).task("1", "db", 1, "", mounting).service("web", func(s *api.Service) {
			s.Spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data", ReadOnly: true}}
			s.Spec.Placement.Constraints = []api.Constraint{{Key: "node.hostname", Op: "==", Value: hostname}}
		})
	}
	tests := []struct {
		name string
		c    *cluster
		want map[string]string
	}{
		{"a new volume goes where its other service may run", sharedWith("host-c"), map[string]string{"1": "c"}},
		{"if there is such a node", sharedWith("nowhere"), map[string]string{"1": "a"}},
		{"the slot returns to its copy", db().task("2", "db", 1, "", mounting), map[string]string{"2": "b"}},
		{"a task without the volume goes to another node", db().task("2", "db", 1, "", nil), map[string]string{"2": "a"}},
		{"a mirror leaves its drained node", leaving(api.Mirrors.Put(&api.Snapshot{Cluster: &api.Cluster{}}, "blog_data", &api.Mirror{
			MirrorSpec: api.MirrorSpec{Volume: "blog_data"}, Made: true, Order: api.MirrorLeave,
			Primary: api.MirrorSide{Node: "b", Hostname: "b"}, Second: api.MirrorSide{Node: "c", Hostname: "c"},
		})), map[string]string{"2": "waits for the switch of blog_data to c"}},
		{"a volume leaves its drained node",
			leaving(api.VolumeHolds.Put(&api.Snapshot{Cluster: &api.Cluster{}}, "blog_data", &api.VolumeHold{Nodes: []api.NodeID{"b", "c"}, Reason: "the move"})),
			map[string]string{"2": "waits for the move"}},
		{"waits for a paused node",
			db().node("b", func(n *api.Node) { n.Availability = api.AvailabilityPause }).task("2", "db", 1, "", mounting),
			map[string]string{"2": "no suitable node: 1 paused, 2 without the volume blog_data, which is on host-b"}},
		{"waits for a drained node",
			db().node("b", func(n *api.Node) { n.Availability = api.AvailabilityDrain }).task("2", "db", 1, "", mounting),
			map[string]string{"2": "no suitable node: 1 drained, 2 without the volume blog_data, which is on host-b"}},
		{"waits for a node that is down",
			db().node("b", func(n *api.Node) { n.State = api.NodeDown }).task("2", "db", 1, "", mounting),
			map[string]string{"2": "no suitable node: 1 not ready, 2 without the volume blog_data, which is on host-b (away)"}},
		{"waits until the returned node has ended the lost task",
			db().task("1", "db", 1, "b", ended(api.TaskOrphaned, 5)).task("2", "db", 1, "", mounting),
			map[string]string{"2": "waits for node host-b, which has returned but not yet ended the last task with the volume blog_data"}},
		{"the returned node has ended the lost task",
			db().node("b", holding("blog_data")).task("1", "db", 1, "b", func(t *api.Task) { ended(api.TaskOrphaned, 5)(t); t.Status.Removed = true }).task("2", "db", 1, "", mounting),
			map[string]string{"2": "b"}},
		{"a shared volume binds no task",
			db().node("b", func(n *api.Node) { n.State = api.NodeDown }).task("2", "db", 1, "", func(t *api.Task) {
				mounting(t)
				t.Spec.Mounts[0].Shared = true
			}),
			map[string]string{"2": "a"}},
		{"the node no longer has the volume",
			newCluster("a", "b").service("db", nil).copies(api.VolumeCopy{Node: "b", Slot: 1, Used: 5, Reported: true}).node("b", drivers([]string{"local"}, nil)).
				task("1", "db", 1, "b", func(t *api.Task) { longAgo(t); t.Status.Removed = true }).task("2", "db", 1, "", mounting),
			map[string]string{"2": "no suitable node: the volume blog_data has vanished from node host-b"}},
		{"the node cannot list its volumes during an upgrade of the engine",
			db().node("b", drivers([]string{"local"}, nil)).node("b", func(n *api.Node) { n.Info.EngineVersion = "" }).
				task("1", "db", 1, "b", longAgo).task("2", "db", 1, "", mounting),
			map[string]string{"2": "b"}},
		{"the node had no time to list the volume, and its clock is an hour behind",
			db().node("b", drivers([]string{"local"}, nil)).task("1", "db", 1, "b", justNow).task("2", "db", 1, "", mounting),
			map[string]string{"2": "b"}},
		{"a new slot gets its own volume", db().task("2", "db", 3, "", mounting), map[string]string{"2": "a"}},
		{"a new service gets an existing volume",
			newCluster("a", "b", "c").service("db", nil).node("c", holding("blog_data")).task("2", "db", 1, "", mounting),
			map[string]string{"2": "c"}},
		{"volumes named after the slot",
			newCluster("a", "b", "c").service("db", nil).node("b", holding("data-2")).node("c", holding("data-1")).
				task("1", "db", 1, "", perSlot).task("2", "db", 2, "", perSlot),
			map[string]string{"1": "c", "2": "b"}},
		{"a slot returns to the volume named after it",
			newCluster("a", "b", "c").service("db", nil).
				task("0", "db", 1, "c", func(t *api.Task) { perSlot(t); t.Status.State = api.TaskFailed }).task("1", "db", 1, "", perSlot),
			map[string]string{"1": "c"}},
		{"each slot gets another existing volume, as long as there are any",
			newCluster("a", "b", "c").service("db", nil).node("c", holding("blog_data")).node("b", holding("blog_data")).
				task("1", "db", 1, "", mounting).task("2", "db", 2, "", mounting).task("3", "db", 3, "", mounting),
			map[string]string{"1": "b", "2": "c", "3": "a"}},
		{"two services share a volume",
			newCluster("a", "b").service("db", nil).service("backup", nil).
				task("1", "backup", 1, "", mounting).task("2", "db", 1, "", mounting),
			map[string]string{"1": "a", "2": "a"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { check(t, tt.c, tt.want) })
	}
}

// A new slot gets the copy of an earlier service's task, or waits for it.
func TestPlanCurrentCopy(t *testing.T) {
	mounting := func(t *api.Task) {
		t.Spec.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data"}}
	}
	withFiles := func(t *api.Task) {
		mounting(t)
		t.Spec.Mounts = append([]api.Mount{{Type: api.MountVolume, Source: "files", Target: "/files"}}, t.Spec.Mounts...)
	}
	ofDriver := func(t *api.Task) { mounting(t); t.Spec.Mounts[0].Driver = "san" }
	replicas := func(n int) func(*api.Service) { return func(s *api.Service) { s.Spec.Replicas = n } }
	shares := func(n *api.Node) { n.Info.SharedVolumes = []string{"blog_data"} }
	drained := func(n *api.Node) { n.Availability = api.AvailabilityDrain }
	db := func(n int) *cluster { return newCluster("a", "b", "c").service("db", replicas(n)) }
	on := func(node api.NodeID, slot int, used api.Index) api.VolumeCopy {
		return api.VolumeCopy{Node: node, Slot: slot, Used: used}
	}
	abandoned := func(node api.NodeID) api.VolumeCopy {
		return api.VolumeCopy{Node: node, Slot: 1, Used: 50, Abandoned: true}
	}
	tests := []struct {
		name string
		c    *cluster
		want map[string]string
	}{
		{"the newest copy",
			db(1).copies(on("b", 1, 5), on("c", 1, 9)).node("b", holding("blog_data")).node("c", holding("blog_data")).task("1", "db", 1, "", mounting),
			map[string]string{"1": "c"}},
		{"the copy of the slot rather than a newer one",
			db(1).copies(on("b", 1, 5), on("c", 2, 9)).task("1", "db", 1, "", mounting), map[string]string{"1": "b"}},
		{"each slot its own copy",
			db(3).copies(on("b", 2, 5), on("c", 1, 5)).task("1", "db", 1, "", mounting).task("2", "db", 2, "", mounting).task("3", "db", 3, "", mounting),
			map[string]string{"1": "c", "2": "b", "3": "a"}},
		{"two slots with one copy",
			db(2).copies(on("b", 1, 5), on("b", 2, 5)).task("1", "db", 1, "", mounting).task("2", "db", 2, "", mounting), map[string]string{"1": "b", "2": "b"}},
		{"the copy of a slot that no longer exists", db(1).copies(on("c", 2, 5)).task("1", "db", 1, "", mounting), map[string]string{"1": "c"}},
		{"waits for a removed node",
			db(1).copies(on("gone", 1, 9)).node("b", holding("blog_data")).task("1", "db", 1, "", mounting),
			map[string]string{"1": "no suitable node: 3 without the volume blog_data, which is on host-gone (removed)"}},
		{"waits for a removed node, although another of its volumes is available",
			db(1).copies(on("gone", 1, 9)).node("b", holding("files")).task("1", "db", 1, "", withFiles),
			map[string]string{"1": "no suitable node: 3 without the volume blog_data, which is on host-gone (removed)"}},
		{"waits if its volumes are on different nodes",
			db(1).node("a", holding("files")).node("b", holding("blog_data")).task("1", "db", 1, "", withFiles),
			map[string]string{"1": "no suitable node: 3 without the volume blog_data, which is on host-b, while the volume files is on host-a"}},
		{"the node that has both volumes",
			db(1).node("a", holding("files")).node("b", holding("blog_data")).node("c", holding("files", "blog_data")).task("1", "db", 1, "", withFiles),
			map[string]string{"1": "c"}},
		{"an abandoned copy", db(1).copies(abandoned("b")).node("b", drained).node("b", holding("blog_data")).task("1", "db", 1, "", mounting),
			map[string]string{"1": "a"}},
		{"an abandoned copy of the slot",
			db(1).copies(abandoned("b")).node("b", drained).task("0", "db", 1, "b", func(t *api.Task) { mounting(t); t.Meta.Created = 5 }).task("1", "db", 1, "", mounting),
			map[string]string{"1": "a"}},
		{"a shared volume of a plug-in, described in the spec",
			db(1).copies(on("b", 1, 5)).node("b", shares).node("b", drained).task("0", "db", 1, "b", ofDriver).task("1", "db", 1, "", ofDriver),
			map[string]string{"1": "a"}},
		{"a local volume of a plug-in",
			db(1).node("b", drained).task("0", "db", 1, "b", ofDriver).task("1", "db", 1, "", ofDriver),
			map[string]string{"1": "no suitable node: 1 drained, 2 without the volume blog_data, which is on host-b"}},
		{"a shared volume that only some nodes know",
			db(1).node("b", shares).node("b", drained).node("c", shares).task("0", "db", 1, "b", mounting).task("1", "db", 1, "", mounting),
			map[string]string{"1": "c"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) { check(t, tt.c, tt.want) })
	}
}

func holding(volumes ...string) func(*api.Node) {
	return func(n *api.Node) { n.Info.Volumes = volumes }
}
