package control

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Removing a node with the only copy of a volume requires a decision about the data.
func TestRemoveNodeWithVolume(t *testing.T) {
	s := newSite(t)
	mounts := []api.Mount{{Type: api.MountVolume, Source: "blog_data", Target: "/data"}}
	must(s.Replica.Commit(t.Context(), []api.Change{
		{Node: &api.Node{ID: "w", Hostname: "w1", Role: api.RoleWorker, State: api.NodeDown}},
		{Task: &api.Task{ID: "t1", ServiceID: "db", ServiceName: "blog_db", Slot: 1, NodeID: "w", Status: api.TaskStatus{State: api.TaskRunning}, Spec: api.TaskSpec{Mounts: mounts}}},
	}))
	waitsFor := func() []api.VolumeCopy {
		return slices.DeleteFunc(slices.Clone(s.Replica.Snapshot().Cluster.Volumes), func(c api.VolumeCopy) bool { return c.Abandoned })
	}

	_, err := s.Members.RemoveNode(t.Context(), &api.RemoveNodeRequest{Node: "w1", Force: true})
	if api.CodeOf(err) != api.CodeDataLoss || !strings.Contains(err.Error(), "volume blog_data exists only on w1") || s.Replica.Snapshot().Nodes["w"] == nil {
		t.Errorf("without a decision about its volumes: %v", err)
	}
	if _, err := s.Members.RemoveNode(t.Context(), &api.RemoveNodeRequest{Node: "w1", Volumes: api.VolumesAwaited}); err != nil || s.Replica.Snapshot().Nodes["w"] != nil || len(waitsFor()) != 1 {
		t.Errorf("with tasks that wait for the volume: %v, %+v", err, waitsFor())
	}
	if _, err := callLocally(t.Context(), s.Server, api.CallForgetVolume, &api.ForgetVolumeRequest{Volume: "blog_data"}); err != nil || len(waitsFor()) != 0 {
		t.Errorf("forgotten: %v, %+v", err, waitsFor())
	}
	if _, err := callLocally(t.Context(), s.Server, api.CallForgetVolume, &api.ForgetVolumeRequest{Volume: "blog_data"}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("forgotten twice: %v", err)
	}
}

// A deploy that changes a volume's options is refused, and changes nothing. The error names the
// nodes with the volume. Nodes that cannot run the service do not count.
func TestChangedVolumeOptions(t *testing.T) {
	t.Parallel()
	type options = map[string]string
	g := newGroup(t, 3)
	on := func(device string) options { return options{"type": "none", "o": "bind", "device": device} }
	for _, p := range g.managers {
		p.has.Store("/old", true)
		p.made.Store("blog_share", api.MadeVolume{Name: "blog_share", EngineName: "blog_share", Driver: "local", Options: on("/old"), Stack: "blog"})
	}
	g.managers[0].made.Store("of-1", api.MadeVolume{Name: "of-1", EngineName: "lab-of-1", Driver: "local", Options: on("/old")})
	notOn := func(hostname string) api.Constraint {
		return api.Constraint{Key: "node.hostname", Op: api.OpNotEqual, Value: hostname}
	}
	deploy := func(where api.Constraint, volume, device string, external ...string) error {
		web := spec("blog_web")
		web.Placement.Constraints = []api.Constraint{where}
		web.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: volume, Target: "/data", DriverOptions: on(device)}}
		_, err := rpc.Do(api.Accept(deadline(t), "empty:blog_web", "split:blog_share"), g.leader(t).client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "blog_default"}}, ExternalVolumes: external})
		return err
	}
	const advice = ". Choose another volume name in the file. Or remove the services that use the volume, and then remove it there: docker volume rm "
	for _, tt := range []struct {
		where                api.Constraint
		volume, device, want string
	}{
		{notOn("m0"), "blog_share", "/new", "volume blog_share exists on m1, m2 with other options, which cannot change: its device is /old, the file says /new" + advice + "blog_share"},
		{notOn("nobody"), "of-{{.Task.Slot}}", "/new", "volume of-1 exists on m0 with other options, which cannot change: its device is /old, the file says /new" + advice + "lab-of-1"},
	} {
		if err := deploy(tt.where, tt.volume, tt.device); api.CodeOf(err) != api.CodeConflict || err.Error() != tt.want {
			t.Errorf("%s:\n got %v\nwant %s", tt.volume, err, tt.want)
		}
	}
	if services := g.leader(t).Replica.Snapshot().Services; len(services) > 0 {
		t.Errorf("a refused deploy made %d services", len(services))
	}
	for _, p := range g.managers {
		p.has.Store("/new", true)
	}
	for _, err := range []error{
		deploy(notOn("m0"), "of-{{.Task.Slot}}", "/new"),
		deploy(notOn("nobody"), "blog_share", "/new", "blog_share"),
		deploy(notOn("nobody"), "blog_share", "/old"),
	} {
		if err != nil {
			t.Error(err)
		}
	}
}

// The deploy asks the nodes, so it finds a volume that was created after their last reports.
func TestExternalVolumeMustExist(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	db := spec("blog_db")
	db.Replicas, db.Task.Mounts = 1, []api.Mount{{Type: api.MountVolume, Source: "rows", Target: "/data"}}
	deploy := func() error {
		_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallDeploy, &api.DeployRequest{
			Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{db}, Networks: []api.NetworkSpec{{Name: "blog_default"}}, ExternalVolumes: []string{"rows"}})
		return err
	}
	const want = "volume rows is external, but no node has it: correct its name (see `orch volume ls`). " +
		"For a new, empty volume, remove `external: true`, or run `docker volume create rows` on a node"
	if err := deploy(); api.CodeOf(err) != api.CodeConflict || err.Error() != want {
		t.Fatalf("got %v\nwant %s", err, want)
	}
	g.managers[0].made.Store("rows", api.MadeVolume{Name: "rows", Driver: "local"})
	if err := deploy(); err != nil {
		t.Fatalf("with the volume: %v", err)
	}
	g.managers[0].made.Delete("rows")
	if err := deploy(); err != nil {
		t.Errorf("unchanged: %v", err)
	}
}
