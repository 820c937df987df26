package control

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// openRun starts `orch run` for a service that has no tasks of its own. Only nodes with the label can
// run it.
func openRun(t *testing.T, g *group, label string) (*rpc.Duplex, api.Attached) {
	t.Helper()
	svc := &api.Service{ID: "db", Stack: "blog", Spec: spec("blog_db")}
	svc.Spec.Replicas = 0
	if label != "" {
		svc.Spec.Placement.Constraints = []api.Constraint{{Key: "node.labels.run", Op: api.OpEqual, Value: label}}
	}
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Service: svc}} })
	d, err := rpc.Open(deadline(t), g.leader(t).client, api.CallAttach, &api.AttachRequest{Task: "blog_db", Run: &api.Run{Command: []string{"pg_dump"}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	f, err := d.Receive()
	var attached api.Attached
	if err != nil || json.Unmarshal(f.Data, &attached) != nil {
		t.Fatal(f, err)
	}
	return d, attached
}

// A slow user gets the whole output and the exit code, long after the task has ended.
func TestRunOutput(t *testing.T) {
	t.Parallel()
	const size = 2 << 20
	g := newGroup(t, 1)
	started, ended := make(chan api.TaskID, 1), make(chan struct{})
	rpc.ServeDuplex(g.leader(t).nodeMux, api.CallTaskAttach, func(ctx context.Context, req *api.AttachRequest, user *rpc.Duplex) error {
		started <- api.TaskID(req.Task)
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
		if _, err := user.Writer(api.FrameData).Write(make([]byte, size)); err != nil {
			return err
		}
		return user.SendJSON(api.FrameExit, api.Exit{Code: 3})
	})
	d, _ := openRun(t, g, "")
	select {
	case id := <-started:
		g.commit(t, func(snap *api.Snapshot) []api.Change {
			task := *snap.Tasks[id]
			task.Status.State = api.TaskComplete
			return []api.Change{{Task: &task}}
		})
		close(ended)
	case <-deadline(t).Done():
		t.Fatal("the node was not called")
	}
	got, exit := 0, api.Exit{}
	for {
		f, err := d.Receive()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatalf("after %d bytes: %v", got, err)
		}
		switch f.Kind {
		case api.FrameData:
			got += len(f.Data)
		case api.FrameExit:
			if err := json.Unmarshal(f.Data, &exit); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got != size || exit.Code != 3 {
		t.Errorf("the user got %d bytes and exit code %d", got, exit.Code)
	}
}

// The user learns that somebody has removed the task while it waited for a node.
func TestRunRemoved(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	d, attached := openRun(t, g, "nowhere")
	_, err := rpc.Do(deadline(t), g.leader(t).client, api.CallRemoveServices, &api.RemoveServicesRequest{Services: []string{attached.Task}})
	if err != nil {
		t.Fatal(err)
	}
	f, err := d.Receive()
	if err == nil && f.Kind == api.FrameNotice {
		f, err = d.Receive()
	}
	if want := fmt.Sprintf("%s was removed", attached.Task); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the user got %v, %v; want %s", f, err, want)
	}
}
