package control

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// A node that is down or removed gets one notice, under its host name, however many tasks it had.
func TestLogsNameEachAbsentNodeOnce(t *testing.T) {
	s := newLogSite(t)
	s.removeNode(t, "id3", "n3")
	changes := []api.Change{
		{Node: &api.Node{ID: "id2", Hostname: "n2", Role: api.RoleWorker, State: api.NodeDown}},
		{Service: &api.Service{ID: "web", Stack: "a", Spec: spec("a_web")}},
	}
	for i, node := range []api.NodeID{"id2", "id2", "id3", "id3"} {
		changes = append(changes, api.Change{Task: &api.Task{ID: api.TaskID(fmt.Sprint("t", i)), ServiceID: "web", ServiceName: "a_web", Slot: i + 1, NodeID: node,
			Status: api.TaskStatus{State: api.TaskShutdown, ContainerID: "c"}}})
	}
	must(s.Replica.Commit(deadline(t), append(changes, api.Change{Task: &api.Task{ID: "global", ServiceID: "door", ServiceName: "door", NodeID: "id3",
		Status: api.TaskStatus{State: api.TaskShutdown, ContainerID: "c"}}})))
	const ended = "; the task ended: shutdown\n"
	down, removed := "n2 cannot read the output on node n2: the node is down"+ended, "n3 cannot read the output on node n3: the node was removed"+ended
	for name, tt := range map[string]struct {
		options api.LogOptions
		want    []string
	}{
		"all output":   {api.LogOptions{}, []string{"n2 orch: output may be missing: node n2 is down\n", "n3 orch: output may be missing: node n3 was removed\n"}},
		"only the end": {api.LogOptions{Tail: 1}, []string{down, removed}},
	} {
		var got []string
		err := s.Observe.StackLogs(deadline(t), &api.StackLogsRequest{Stack: "a", Options: tt.options}, func(chunk *api.LogChunk) error {
			got = append(got, chunk.Node+" "+string(chunk.Data))
			return nil
		})
		slices.Sort(got)
		if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
	var names []string
	err := s.Observe.ServiceLogs(deadline(t), &api.ServiceLogsRequest{Service: "global"}, func(chunk *api.LogChunk) error {
		names = append(names, chunk.Task+"@"+chunk.Node)
		return nil
	})
	if diff := cmp.Diff([]string{"door.n3@n3"}, names); err != nil || diff != "" {
		t.Errorf("a global task: %v (-want +got):\n%s", err, diff)
	}
	var hosts []string
	followed := &api.ServiceLogsRequest{Service: "a_web", Options: api.LogOptions{Follow: true, Tail: 1}}
	err = s.Observe.ServiceLogs(deadline(t), followed, func(chunk *api.LogChunk) (err error) {
		if hosts = append(hosts, chunk.Node); len(hosts) == 1 { // ends the stream
			_, err = s.Replica.Commit(deadline(t), []api.Change{{Service: s.Replica.Snapshot().Services["web"], Delete: true}})
		}
		return err
	})
	slices.Sort(hosts)
	if diff := cmp.Diff([]string{"n2", "n3"}, hosts); err != nil || diff != "" {
		t.Errorf("followed: %v (-want +got):\n%s", err, diff)
	}
}

// A node that is down gets no notice if it has surely never run the service.
func TestLogsNameNoUninvolvedNode(t *testing.T) {
	const down = "orch: output may be missing: node n2 is down"
	for name, tt := range map[string]struct {
		tasks            int
		updated, removal bool
		want             []string
	}{
		"all tasks are known":   {tasks: api.KeptTasks - 1},
		"a full slot":           {tasks: api.KeptTasks, want: []string{down}},
		"an update, or a scale": {tasks: 1, updated: true, want: []string{down}},
		"a removed node":        {tasks: 1, removal: true, want: []string{"orch: output may be missing: node n3 was removed", down}},
	} {
		s := newLogSite(t)
		created := s.Observe.Now().Add(-time.Hour)
		web := &api.Service{ID: "web", Stack: "a", Spec: spec("a_web"), CreatedAt: created, UpdatedAt: created}
		web.Spec.Mode = api.ModeReplicated
		if tt.updated {
			web.UpdatedAt = s.Observe.Now()
		}
		if tt.removal {
			s.removeNode(t, "id3", "n3")
		}
		changes := []api.Change{{Node: &api.Node{ID: "id2", Hostname: "n2", Role: api.RoleWorker, State: api.NodeDown}}, {Service: web}}
		for i := range tt.tasks {
			changes = append(changes, api.Change{Task: &api.Task{ID: api.TaskID(fmt.Sprint("t", i)), ServiceID: "web", ServiceName: "a_web", Slot: 1, NodeID: s.Node,
				Status: api.TaskStatus{State: api.TaskRejected}}})
		}
		must(s.Replica.Commit(deadline(t), changes))
		got, err := s.logsOf(t, api.ServiceLogsRequest{Service: "a_web"})
		if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}
