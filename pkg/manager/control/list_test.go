package control

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// WatchStack reports the end of a task's monitoring, although nothing else changes then.
func TestWatchEnds(t *testing.T) {
	s := newSite(t)
	web := spec("blog_web")
	web.Replicas, web.Update.Monitor = 1, time.Second
	must(s.Replica.Commit(deadline(t), []api.Change{{Service: &api.Service{ID: "web", Stack: "blog", Spec: web}}}))
	must(s.Replica.Commit(deadline(t), []api.Change{{Task: &api.Task{
		ID: "t", ServiceID: "web", Slot: 1, SpecVersion: s.Replica.Snapshot().Services["web"].SpecVersion, Desired: api.DesiredRun,
		Status: api.TaskStatus{State: api.TaskRunning}, ReadySince: time.Now(),
	}}}))
	ended := errors.New("ended")
	err := s.Services.WatchStack(deadline(t), &api.StackRequest{Stack: "blog"}, func(status *api.StackStatus) error {
		if status.Services[0].MonitorLeft == 0 {
			return ended
		}
		return nil
	})
	if !errors.Is(err, ended) {
		t.Errorf("no message: %v", err)
	}
}

// A leader to which not all nodes have reported says so, even if a service needs no tasks.
func TestWatchOfNewLeader(t *testing.T) {
	s := newSite(t)
	web := spec("blog_web")
	web.Replicas = 0
	must(s.Replica.Commit(deadline(t), []api.Change{
		{Service: &api.Service{ID: "web", Stack: "blog", Spec: web}},
		{Node: &api.Node{ID: "away", Hostname: "away", State: api.NodeReady}},
	}))
	s.Tracker.Lead(s.Replica.Raft.Leads(), s.Replica.Snapshot().Nodes, time.Now())
	first := errors.New("first")
	var sent []byte
	err := s.Services.WatchStack(deadline(t), &api.StackRequest{Stack: "blog"}, func(status *api.StackStatus) error {
		sent = must(json.Marshal(status))
		return first
	})
	if !errors.Is(err, first) || !strings.Contains(string(sent), `"converged":true`) || !strings.Contains(string(sent), `"acked":0`) {
		t.Errorf("%s, %v", sent, err)
	}
}
