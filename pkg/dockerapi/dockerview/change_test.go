package dockerview

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
)

func TestChangeEvent(t *testing.T) {
	at := time.Unix(7, 8)
	service := func(image string, replicas int, update *api.UpdateStatus) *api.Change {
		spec := api.ServiceSpec{Name: "x", Mode: api.ModeReplicated, Replicas: replicas, Task: api.TaskSpec{Image: image}}
		return &api.Change{Service: &api.Service{ID: "id", Spec: spec, Update: update}}
	}
	node := func(a api.Availability, cpus int) *api.Change {
		return &api.Change{Node: &api.Node{ID: "id", Hostname: "x", Availability: a, Info: api.NodeInfo{CPUs: cpus}}}
	}
	network := func(removing bool) *api.Change {
		return &api.Change{Network: &api.Network{ID: "id", Name: "x", Removing: removing}}
	}
	file := func(class api.FileClass, updated int64) *api.Change {
		return &api.Change{File: &api.File{ID: "id", Name: "x", Class: class, UpdatedAt: time.Unix(updated, 0)}}
	}
	deleted := func(c *api.Change) *api.Change { c.Delete = true; return c }
	event := func(kind events.Type, action events.Action, pairs ...string) *events.Message {
		actor := events.Actor{ID: "id", Attributes: map[string]string{"name": "x"}}
		for i := 0; i < len(pairs); i += 2 {
			actor.Attributes[pairs[i]] = pairs[i+1]
		}
		return &events.Message{Type: kind, Action: action, Actor: actor, Scope: "swarm", Time: 7, TimeNano: 7_000_000_008}
	}
	updating, completed := &api.UpdateStatus{State: api.UpdateRunning}, &api.UpdateStatus{State: api.UpdateCompleted}
	for _, tt := range []struct {
		name          string
		before, after *api.Change
		want          *events.Message
	}{
		{"new service", nil, service("a", 1, nil), event("service", "create")},
		{"scaled", service("a", 1, nil), service("a", 0, nil), event("service", "update", "replicas.old", "1", "replicas.new", "0")},
		{"new image", service("a", 1, nil), service("b", 1, updating), event("service", "update", "image.old", "a", "image.new", "b", "updatestate.new", "updating")},
		{"update ends", service("b", 1, updating), service("b", 1, completed), event("service", "update", "updatestate.old", "updating", "updatestate.new", "completed")},
		{"service written again", service("a", 1, nil), service("a", 1, nil), nil},
		{"removed service", service("a", 1, nil), deleted(service("a", 1, nil)), event("service", "remove")},
		{"drained", node("active", 1), node("drain", 1), event("node", "update", "availability.old", "active", "availability.new", "drain")},
		{"a node's report", node("active", 1), node("active", 2), nil},
		{"network removed by a user", network(false), network(true), event("network", "remove")},
		{"network deleted by the leader", network(true), deleted(network(true)), nil},
		{"network created again", network(true), network(false), event("network", "create")},
		{"new secret", nil, file(api.ClassSecret, 1), event("secret", "create")},
		{"updated config", file(api.ClassConfig, 1), file(api.ClassConfig, 2), event("config", "update")},
		{"config written again", file(api.ClassConfig, 1), file(api.ClassConfig, 1), nil},
		{"hidden file", nil, file(api.ClassCertificate, 1), nil},
		{"task", nil, &api.Change{Task: &api.Task{ID: "id"}}, nil},
	} {
		if diff := cmp.Diff(tt.want, ChangeEvent(tt.before, *tt.after, at)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
