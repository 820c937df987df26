package control

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

// newLogSite returns a site whose node is of this release.
func newLogSite(t *testing.T) *site {
	s := newSite(t)
	node := *s.Replica.Snapshot().Nodes[s.Node]
	node.Info.Protocol = api.ThisProtocol
	must(s.Replica.Commit(deadline(t), []api.Change{{Node: &node}}))
	return s
}

// newSiteWithOldLogs has the service a_b_web in the stack a. The stack a_b had a service of that name before.
func newSiteWithOldLogs(t *testing.T) *site {
	s := newLogSite(t)
	kept := func(id api.TaskID, stack, service string, slot int, second int64) {
		s.kept.Logs = append(s.kept.Logs, api.KeptLog{Task: id, Stack: stack, Service: service, Slot: slot, Started: time.Unix(second, 0), Ended: time.Unix(second+1, 0)})
		s.said[id] = []api.LogChunk{*chunkAt(second, "error of "+string(id)+"\n"), *chunkAt(second+1, "fine\n")}
	}
	s.said = make(map[api.TaskID][]api.LogChunk)
	kept("recorded", "a", "a_b_web", 1, 50)
	kept("second", "a", "a_b_web", 2, 40)
	kept("first", "a", "a_b_web", 1, 30)
	kept("removed", "a", "a_old", 1, 20)
	kept("foreign", "a_b", "a_b_web", 1, 10)
	s.kept.Gone = []api.KeptLog{{Stack: "a", Service: "a_b_web", Ended: time.Unix(5, 0)}, {Stack: "a_b", Service: "a_b_web", Ended: time.Unix(9, 0)}}
	must(s.Replica.Commit(deadline(t), []api.Change{
		{Service: &api.Service{ID: "web", Stack: "a", Spec: spec("a_b_web")}},
		{Task: &api.Task{ID: "recorded", ServiceID: "web", ServiceName: "a_b_web", Stack: "a", Slot: 1, NodeID: s.Node,
			Status: api.TaskStatus{State: api.TaskFailed, ContainerID: "c", At: time.Unix(52, 0)}}},
	}))
	return s
}

// logsOf returns the lines for a request.
func (s *site) logsOf(t *testing.T, req any) (lines []string, err error) {
	add := func(chunk *api.LogChunk) error {
		lines = append(lines, strings.TrimSpace(string(chunk.Data)))
		return nil
	}
	if of, is := req.(api.StackLogsRequest); is {
		err = s.Observe.StackLogs(deadline(t), &of, add)
	} else {
		err = s.Observe.ServiceLogs(deadline(t), new(req.(api.ServiceLogsRequest)), add)
	}
	return lines, err
}

// Queries find output without the task's record, only of their own stack, and say what is gone. The site's node does not
// filter, like one of 0.6.0.
func TestLogsWithoutRecords(t *testing.T) {
	s := newSiteWithOldLogs(t)
	const gone = "orch: older output is gone: that of some tasks which ended up to 1970-01-01T00:00:05Z. Nodes keep it for 7 days, within their limits"
	errors := api.LogOptions{Grep: "^error"}
	for name, tt := range map[string]struct {
		req  any
		want []string
	}{
		"a service":         {api.ServiceLogsRequest{Service: "a_b_web", Options: errors}, []string{gone, "error of first", "error of second", "error of recorded"}},
		"a slot":            {api.ServiceLogsRequest{Service: "a_b_web.1", Options: errors}, []string{gone, "error of first", "error of recorded"}},
		"a stack":           {api.StackLogsRequest{Stack: "a", Options: errors}, []string{gone, "error of removed", "error of first", "error of second", "error of recorded"}},
		"a removed service": {api.StackLogsRequest{Stack: "a", Services: []string{"old"}}, []string{"error of removed", "fine"}},
		"a removed stack":   {api.StackLogsRequest{Stack: "a_b", Options: api.LogOptions{Since: time.Unix(10, 0)}}, []string{"error of foreign", "fine"}},
		"only the end":      {api.ServiceLogsRequest{Service: "a_b_web", Options: api.LogOptions{Tail: 1}}, []string{"fine"}},
		"for Docker's API":  {api.ServiceLogsRequest{Service: "a_b_web", Listed: true}, []string{"error of recorded", "fine"}},
		"the last matches": {api.ServiceLogsRequest{Service: "a_b_web", Options: api.LogOptions{Tail: 1, Grep: "error", Since: time.Unix(35, 0)}},
			[]string{"error of second", "error of recorded"}},
	} {
		got, err := s.logsOf(t, tt.req)
		if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
	_, err := s.logsOf(t, api.StackLogsRequest{Stack: "a", Options: api.LogOptions{Grep: "("}})
	if api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), "missing closing )") {
		t.Errorf("a bad pattern: %v", err)
	}
}

// A node that may have output is named, although no task of the state is on it.
func TestLogsNameMissingNodes(t *testing.T) {
	s := newSiteWithOldLogs(t)
	must(s.Replica.Commit(deadline(t), []api.Change{
		{Node: &api.Node{ID: "2", Hostname: "n2", Role: api.RoleWorker, State: api.NodeDown}},
		{Node: &api.Node{ID: "3", Hostname: "n3", Role: api.RoleWorker, State: api.NodeReady}},
	}))
	got, err := s.logsOf(t, api.ServiceLogsRequest{Service: "a_b_web", Options: api.LogOptions{Grep: "nothing", Since: time.Unix(10, 0)}})
	want := []string{
		"orch: output may be missing: node n2 is down",
		"orch: output may be missing: node n3 runs orch 0.6.0, which keeps only the last five tasks of a replica",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

// Who follows a service's requests gets none of another stack that takes the service's name.
func TestAccessLogEndsWithTheName(t *testing.T) {
	s, ctx := newLogSite(t), deadline(t)
	web := spec("a_b_web")
	web.HTTP = []api.HTTPRoute{{Host: "a.example", Port: 80}}
	s.said = map[api.TaskID][]api.LogChunk{"entrance": {*chunkAt(1, "own"), *chunkAt(2, "foreign")}}
	must(s.Replica.Commit(ctx, []api.Change{
		{Service: &api.Service{ID: "web", Stack: "a", Spec: web}}, {Service: &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName}}},
		{Task: &api.Task{ID: "entrance", ServiceID: "door", NodeID: s.Node, Status: api.TaskStatus{State: api.TaskRunning, ContainerID: "c"}}},
	}))
	got := ""
	err := s.Observe.ServiceLogs(ctx, &api.ServiceLogsRequest{Service: "a_b_web", Access: true}, func(chunk *api.LogChunk) error {
		got += string(chunk.Data)
		_, err := s.Replica.Commit(ctx, []api.Change{
			{Service: s.Replica.Snapshot().Services["web"], Delete: true}, {Service: &api.Service{ID: "next", Stack: "a_b", Spec: web}},
		})
		return err
	})
	if got != "own" || api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("%q, %v", got, err)
	}
}

// A removed node has taken its output with it. Queries for later times are not told.
func TestLogsNameRemovedNodes(t *testing.T) {
	s := newSiteWithOldLogs(t)
	now := s.Observe.Now()
	for host, ago := range map[string]time.Duration{"n2": time.Hour, "n3": 2 * time.Hour, "n4": 30 * 24 * time.Hour} {
		record := must(api.RemovedNodes.Put(s.Replica.Snapshot(), host, &api.RemovedNode{Hostname: host, RemovedAt: now.Add(-ago)}))
		must(s.Replica.Commit(deadline(t), record))
	}
	s.kept.Gone = nil
	const lacks = "orch: output may be missing: "
	for since, want := range map[time.Time][]string{
		{}:                         {lacks + "nodes n2, n3 were removed"},
		now.Add(-90 * time.Minute): {lacks + "node n2 was removed"},
		now.Add(-time.Minute):      nil,
		time.Unix(1, 0):            {lacks + "nodes n2, n3, n4 were removed"},
	} {
		got, err := s.logsOf(t, api.StackLogsRequest{Stack: "a", Options: api.LogOptions{Grep: "nothing", Since: since}})
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("since %v: %v (-want +got):\n%s", since, err, diff)
		}
	}
}

func TestLogsOfARemovedServiceNameTheCommand(t *testing.T) {
	_, err := newSiteWithOldLogs(t).logsOf(t, api.ServiceLogsRequest{Service: "a_old"})
	if api.CodeOf(err) != api.CodeNotFound || !strings.Contains(err.Error(), "orch stack logs") {
		t.Error(err)
	}
}

// removeNode commits the record of a node that was removed just now.
func (s *site) removeNode(t *testing.T, id, host string) {
	must(s.Replica.Commit(deadline(t), must(api.RemovedNodes.Put(s.Replica.Snapshot(), id, &api.RemovedNode{Hostname: host, RemovedAt: s.Observe.Now()}))))
}

// `orch http paths` and `--access` say that a removed node has taken its requests with it.
func TestAccessLogNamesRemovedNodes(t *testing.T) {
	s, web := newLogSite(t), spec("a_web")
	web.HTTP = []api.HTTPRoute{{Host: "a.example", Port: 80}}
	must(s.Replica.Commit(deadline(t), []api.Change{
		{Service: &api.Service{ID: "web", Stack: "a", Spec: web}}, {Service: &api.Service{ID: "door", Spec: api.ServiceSpec{Name: api.DoorServiceName}}},
	}))
	s.removeNode(t, "2", "n2")
	got, err := s.logsOf(t, api.ServiceLogsRequest{Service: "a_web", Access: true, Options: api.LogOptions{Since: s.Observe.Now().Add(-time.Hour)}})
	if diff := cmp.Diff([]string{"orch: requests may be missing: node n2 was removed"}, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

// A query makes no call for a task that has printed nothing. The site's node would answer each call with a line.
func TestLogsOfTasksWithoutOutput(t *testing.T) {
	s := newLogSite(t)
	s.kept.Logs = []api.KeptLog{{Task: "quiet", Stack: "a", Service: "a_job", Ended: time.Unix(1, 0), Empty: true}}
	for _, services := range [][]string{nil, {"job"}} {
		if got, err := s.logsOf(t, api.StackLogsRequest{Stack: "a", Services: services}); len(got) > 0 || err != nil {
			t.Errorf("services %q: got %q, %v", services, got, err)
		}
	}
}

// A caller that asks for batches gets the same chunks, and none in a message of its own.
func TestLogsInBatches(t *testing.T) {
	s := newSiteWithOldLogs(t)
	req := api.StackLogsRequest{Stack: "a"}
	want := must(s.logsOf(t, req))
	req.Options.Batches = true
	var got []string
	err := s.Observe.StackLogs(deadline(t), &req, func(message *api.LogChunk) error {
		if message.Batch == nil {
			t.Errorf("no batch: %+v", message)
		}
		return logbatch.Unpack(message, func(chunk *api.LogChunk) error {
			got = append(got, strings.TrimSpace(string(chunk.Data)))
			return nil
		})
	})
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
