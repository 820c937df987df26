package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Following a service's output includes the complete output of later tasks. It ends when the
// service is removed.
func TestLogsFollowAService(t *testing.T) {
	s, ctx := newLogSite(t), deadline(t)
	runs := func(id api.TaskID) api.Change {
		return api.Change{Task: &api.Task{ID: id, ServiceID: "web", ServiceName: "blog_web", Slot: 1, NodeID: s.Node,
			Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "c"}}}
	}
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web")}}, runs("first")}))
	said, ended := make(chan string), make(chan error)
	go func() {
		req := &api.ServiceLogsRequest{Service: "blog_web", Options: api.LogOptions{Follow: true, Tail: 5}}
		ended <- s.Observe.ServiceLogs(ctx, req, func(chunk *api.LogChunk) error { said <- string(chunk.Data); return nil })
	}()
	hears := func(want string) {
		t.Helper()
		select {
		case got := <-said:
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		case err := <-ended:
			t.Fatalf("the stream ended: %v", err)
		}
	}
	hears("first, 5 lines")
	must(s.Replica.Commit(ctx, []api.Change{runs("second")}))
	hears("second, 0 lines")
	gone := *s.Replica.Snapshot().Tasks["second"] // its output was already sent
	gone.Status = api.TaskStatus{State: api.TaskFailed, ContainerID: "c", Removed: true}
	must(s.Replica.Commit(ctx, []api.Change{{Task: &gone}, runs("third")}))
	hears("third, 0 lines")
	must(s.Replica.Commit(ctx, []api.Change{{Service: s.Replica.Snapshot().Services["web"], Delete: true}}))
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// The access log of a service is in the output of the front door's tasks.
func TestAccessLogs(t *testing.T) {
	s, ctx := newLogSite(t), deadline(t)
	web, db := spec("blog_web"), spec("blog_db")
	web.HTTP = []api.HTTPRoute{{Host: "blog.example", Port: 80}}
	must(s.Replica.Commit(ctx, []api.Change{
		{Service: &api.Service{ID: "web", Stack: "blog", Spec: web}}, {Service: &api.Service{ID: "db", Stack: "blog", Spec: db}},
		{Service: &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName}}},
		{Task: &api.Task{ID: "entrance", ServiceID: "door", NodeID: s.Node, Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "c"}}},
		{Task: &api.Task{ID: "own", ServiceID: "web", NodeID: s.Node, Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "c"}}},
	}))
	ask := func(service string) (said []string, err error) {
		req := &api.ServiceLogsRequest{Service: service, Access: true, Options: api.LogOptions{Tail: 5}}
		err = s.Observe.ServiceLogs(ctx, req, func(chunk *api.LogChunk) error { said = append(said, string(chunk.Data)); return nil })
		return said, err
	}
	said, err := ask("web")
	if diff := cmp.Diff([]string{"entrance, 5 lines about blog_web"}, said); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if _, err := ask("blog_db"); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("a service without host names: %v", err)
	}
}

// The output of ended tasks comes in their order. If the last task has no output left, the
// stream says how it ended.
func TestLogsOfTasksThatHaveEnded(t *testing.T) {
	s, ctx := newLogSite(t), deadline(t)
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "job", Stack: "blog", Spec: spec("blog_job")}}}))
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	ended := func(id api.TaskID, node api.NodeID) {
		at = at.Add(time.Minute)
		must(s.Replica.Commit(ctx, []api.Change{{Task: &api.Task{ID: id, ServiceID: "job", ServiceName: "blog_job", Slot: 1, NodeID: node,
			Status: api.TaskStatus{State: api.TaskFailed, Message: "exited with code 1: " + string(id), At: at, ContainerID: "c", Removed: true}}}}))
	}
	shows := func(since time.Time, want ...string) {
		t.Helper()
		var said []string
		err := s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "blog_job", Options: api.LogOptions{Since: since}}, func(chunk *api.LogChunk) error {
			said = append(said, chunk.Task+"@"+chunk.Node+" "+string(chunk.Data))
			return nil
		})
		if diff := cmp.Diff(want, said); err != nil || diff != "" {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
	}
	ended("c", s.Node)
	ended("silent-1", s.Node)
	ended("b", s.Node)
	shows(time.Time{}, "blog_job.1@first c, 0 lines", "blog_job.1@first b, 0 lines")
	ended("silent-2", s.Node)
	last := "blog_job.1@first no output is left; the task ended: exited with code 1: silent-2\n"
	shows(time.Time{}, "blog_job.1@first c, 0 lines", "blog_job.1@first b, 0 lines", last)
	shows(at, last)
	shows(at.Add(time.Second))
	ended("a", "gone")
	shows(at, "blog_job.1@gone cannot read the output on node gone: the node was removed; the task ended: exited with code 1: a\n")
}

// Global services' tasks are named after their nodes.
func TestLogsNameTheNode(t *testing.T) {
	for _, removed := range []bool{false, true} {
		s, ctx := newLogSite(t), deadline(t)
		must(s.Replica.Commit(ctx, []api.Change{
			{Service: &api.Service{ID: "agent", Stack: "blog", Spec: spec("blog_agent")}},
			{Task: &api.Task{ID: "a", ServiceID: "agent", ServiceName: "blog_agent", NodeID: s.Node,
				Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "c", Removed: removed}}},
		}))
		err := s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "blog_agent"}, func(chunk *api.LogChunk) error {
			if chunk.Task != "blog_agent.first" || chunk.Node != "first" {
				t.Errorf("it is called %s, on %s", chunk.Task, chunk.Node)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// A stack's output comes in the order of its times, with or without Follow. A name selects a service, a
// slot or a task.
func TestLogsOfAStack(t *testing.T) {
	s, ctx := newLogSite(t), deadline(t)
	at := func(second int64, text string) api.LogChunk { return *chunkAt(second, text) }
	s.said = map[api.TaskID][]api.LogChunk{
		"web1old": {at(1, "a"), at(4, "d")}, "web1": {at(6, "f"), at(8, "h")}, "web2": {at(2, "b"), at(7, "g")},
		"db1": {at(3, "c"), at(5, "e"), at(9, "i")}, "other": {at(1, "x")},
	}
	task := func(id api.TaskID, service string, slot int, state api.TaskState) api.Change {
		return api.Change{Task: &api.Task{ID: id, ServiceID: api.ServiceID(service), ServiceName: service, Slot: slot, NodeID: s.Node,
			Status: api.TaskStatus{State: state, ContainerID: "c"}}}
	}
	must(s.Replica.Commit(ctx, []api.Change{
		{Service: &api.Service{ID: "blog_web", Stack: "blog", Spec: spec("blog_web")}},
		{Service: &api.Service{ID: "blog_db", Stack: "blog", Spec: spec("blog_db")}},
		{Service: &api.Service{ID: "shop_web", Stack: "shop", Spec: spec("shop_web")}},
		task("web1old", "blog_web", 1, api.TaskFailed), task("web1", "blog_web", 1, api.TaskRunning),
		task("web2", "blog_web", 2, api.TaskRunning), task("db1", "blog_db", 1, api.TaskRunning), task("other", "shop_web", 1, api.TaskRunning),
	}))
	for _, tt := range []struct {
		name string
		read func(context.Context, func(*api.LogChunk) error) error
		want string
	}{
		{"a stack", func(ctx context.Context, send func(*api.LogChunk) error) error {
			return s.Observe.StackLogs(ctx, &api.StackLogsRequest{Stack: "blog"}, send)
		}, "abcdefghi"},
		{"a stack, followed", func(ctx context.Context, send func(*api.LogChunk) error) error {
			return s.Observe.StackLogs(ctx, &api.StackLogsRequest{Stack: "blog", Options: api.LogOptions{Follow: true}}, send)
		}, "abcdefghi"},
		{"a service of a stack", func(ctx context.Context, send func(*api.LogChunk) error) error {
			return s.Observe.StackLogs(ctx, &api.StackLogsRequest{Stack: "blog", Services: []string{"web"}}, send)
		}, "abdfgh"},
		{"a slot", func(ctx context.Context, send func(*api.LogChunk) error) error {
			return s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "blog_web.1"}, send)
		}, "adfh"},
		{"a task", func(ctx context.Context, send func(*api.LogChunk) error) error {
			return s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "web1", Options: api.LogOptions{Follow: true}}, send)
		}, "fh"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ctx, enough := context.WithCancel(ctx)
			defer enough()
			var got strings.Builder
			_ = tt.read(ctx, func(chunk *api.LogChunk) error {
				if got.Write(chunk.Data); got.Len() == len(tt.want) {
					enough() // ends what is followed
				}
				return nil
			})
			if got.String() != tt.want {
				t.Errorf("got %s, want %s", got.String(), tt.want)
			}
		})
	}
	none := func(*api.LogChunk) error { return nil }
	for want, err := range map[string]error{
		`no stack is called "nothing"`:               s.Observe.StackLogs(ctx, &api.StackLogsRequest{Stack: "nothing"}, none),
		`no stack is called ""`:                      s.Observe.StackLogs(ctx, &api.StackLogsRequest{}, none),
		`no service is called "blog_cache"`:          s.Observe.StackLogs(ctx, &api.StackLogsRequest{Stack: "blog", Services: []string{"cache"}}, none),
		`no task or service is called "blog_web.17"`: s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "blog_web.17"}, none),
	} {
		if api.CodeOf(err) != api.CodeNotFound || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func chunkAt(second int64, text string) *api.LogChunk {
	return &api.LogChunk{At: time.Unix(second, 0), Data: []byte(text)}
}
