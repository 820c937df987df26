package control

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Events name the program, but never its arguments, which may have secrets.
func TestDescribeAttach(t *testing.T) {
	for command, want := range map[string]string{
		"/usr/bin/psql|-W|secret": "psql", "psql -W secret": "psql", "": "", " ": "", strings.Repeat("é", 99): strings.Repeat("é", 32),
		"PGPASSWORD=secret psql": "", "URL=postgres://u:secret@db|psql": "", "postgres://u:secret@db": "",
	} {
		what, detail := (&api.AttachRequest{Exec: &api.Exec{Command: strings.Split(command, "|")}}).Describe()
		if what != "exec" || detail != want {
			t.Errorf("%q is described as %s %q", command, what, detail)
		}
	}
}

// A stream leads from a user through any manager to the task's node. The events say who used it.
func TestAttach(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	near, far := g.followers(t)[0], g.leader(t)
	ended := make(chan error, 1)
	rpc.ServeDuplex(far.nodeMux, api.CallTaskAttach, func(ctx context.Context, req *api.AttachRequest, user *rpc.Duplex) error {
		if req.Task != "t1" {
			return api.Errorf(api.CodeNotFound, "no task %s", req.Task)
		}
		f, err := user.Receive()
		if err != nil {
			return err
		}
		if err := user.Send(f); err != nil {
			return err
		}
		<-ctx.Done()
		ended <- ctx.Err()
		return ctx.Err()
	})
	g.commit(t, func(*api.Snapshot) []api.Change {
		return []api.Change{
			{Service: &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web")}},
			{Task: &api.Task{ID: "t1", ServiceID: "web", ServiceName: "blog_web", Slot: 1, NodeID: far.node.ID, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}},
			{Task: &api.Task{ID: "t2", ServiceID: "web", ServiceName: "blog_web", Slot: 2, NodeID: near.node.ID, Desired: api.DesiredRun, Status: api.TaskStatus{State: api.TaskRunning}}},
		}
	})
	ctx, cancel := context.WithCancel(deadline(t))
	defer cancel()
	events := make(chan api.ClusterEvent, 100)
	listening := make(chan bool, 100)
	go func() {
		_ = rpc.Follow(ctx, far.client, api.CallEvents, &api.EventsRequest{}, func(e *api.Events) error {
			listening <- true
			for _, event := range e.Events {
				events <- event
			}
			return nil
		})
	}()
	<-listening
	open := func(task string) (*rpc.Duplex, *rpc.Frame, error) {
		d, err := rpc.Open(ctx, near.client, api.CallAttach, &api.AttachRequest{Task: task, Exec: &api.Exec{Command: []string{"psql", "secret"}}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(d.Close)
		f, err := d.Receive()
		return d, f, err
	}
	d, f, err := open("blog_web.1")
	var attached api.Attached
	if err != nil || json.Unmarshal(f.Data, &attached) != nil {
		t.Fatal(f, err)
	}
	if diff := cmp.Diff(api.Attached{Task: "blog_web.1", Node: far.node.Hostname}, attached); diff != "" {
		t.Error(diff)
	}
	if err := d.Send(&rpc.Frame{Kind: api.FrameData, Data: []byte("hello")}); err != nil {
		t.Fatal(err)
	}
	if f, err := d.Receive(); err != nil || string(f.Data) != "hello" {
		t.Errorf("the task answers %v, %v", f, err)
	}
	d.Close()
	select {
	case <-ended:
	case <-ctx.Done():
		t.Error("the node was not told that the user is gone")
	}
	for found := false; !found; {
		select {
		case e := <-events:
			found = e.What == "exec"
			if found && (e.Name != "blog_web.1" || !strings.HasPrefix(e.Why, "by m") || !strings.HasSuffix(e.Why, ": psql")) {
				t.Errorf("the event is %+v", e)
			}
		case <-ctx.Done():
			t.Fatal("no event says who used the task")
		}
	}
	d, _, err = open("blog_web.2") // on a node that does not serve the call
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Receive(); err == nil || err == io.EOF || !strings.Contains(err.Error(), "node "+near.node.Hostname+", where blog_web.2 runs") {
		t.Errorf("a node that fails: %v", err)
	}
	if _, _, err := open("nothing"); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("an unknown task: %v", err)
	}
}
