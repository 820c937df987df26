package control

import (
	"context"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// After a restart of a service, the first connection of an open port-forward reaches the new task.
func TestPortForwardAfterRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	m := g.leader(t)
	rpc.ServeDuplex(m.nodeMux, api.CallTaskAttach, func(_ context.Context, req *api.AttachRequest, user *rpc.Duplex) error {
		return user.Send(&rpc.Frame{Kind: api.FrameData, Data: []byte(req.Task)})
	})
	db := spec("blog_db")
	db.Replicas = 1
	task := func(id api.TaskID) api.Change {
		return api.Change{Task: &api.Task{ID: id, ServiceID: "db", ServiceName: "blog_db", Slot: 1, NodeID: m.node.ID, Spec: db.Task, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}}
	}
	reaches := func(want string) {
		t.Helper()
		d := must(rpc.Open(deadline(t), m.client, api.CallAttach, &api.AttachRequest{Task: "blog_db", ID: "session", Forward: &api.Forward{Port: 3306}}))
		defer d.Close()
		f, err := d.Receive() // names the task
		if err == nil {
			f, err = d.Receive()
		}
		if err != nil || string(f.Data) != want {
			t.Fatalf("reached %v, %v, want %s", f, err, want)
		}
	}
	g.commit(t, func(*api.Snapshot) []api.Change {
		return []api.Change{{Service: &api.Service{ID: "db", Stack: "blog", Spec: db}}, task("old")}
	})
	reaches("old")
	g.commit(t, func(snap *api.Snapshot) []api.Change {
		old := *snap.Tasks["old"]
		old.Desired, old.Status.State = api.DesiredStop, api.TaskShutdown
		return []api.Change{{Task: &old}, task("new")}
	})
	reaches("new")
}
