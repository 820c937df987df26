package dockerview

import (
	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
)

// Event converts an event to the format of Docker's API. Task events become container events.
func Event(e *api.ClusterEvent) *events.Message {
	out := &events.Message{
		Type: events.Type(e.Kind), Action: action(e), Scope: NetworkScope, Time: e.At.Unix(), TimeNano: e.At.UnixNano(),
		Actor: events.Actor{ID: e.ID, Attributes: map[string]string{"name": e.Name}},
	}
	for name, value := range map[string]string{StackLabel: e.Stack, "node": e.Node, "message": e.Why} {
		if value != "" {
			out.Actor.Attributes[name] = value
		}
	}
	if e.Kind == api.KindTask {
		out.Type = events.ContainerEventType
		out.Actor.Attributes["com.docker.swarm.service.name"] = e.Service
		out.Actor.Attributes["com.docker.swarm.task.name"] = e.Name
	}
	return out
}

// actions are Docker's names of events.
var actions = map[string]events.Action{
	label.EventJoined: events.ActionCreate, label.EventCreated: events.ActionCreate, label.EventRemoved: events.ActionRemove,
	string(api.TaskRunning): events.ActionStart, string(api.TaskShutdown): events.ActionStop,
	string(api.TaskComplete): events.ActionDie, string(api.TaskFailed): events.ActionDie,
	string(api.TaskRejected): events.ActionDie, string(api.TaskOrphaned): events.ActionDie,
}

func action(e *api.ClusterEvent) events.Action {
	switch is, known := actions[e.What]; {
	case e.Kind == api.KindAudit:
		return events.Action(e.What)
	case known:
		return is
	case e.Kind == api.KindTask:
		return events.Action(e.What)
	}
	return events.ActionUpdate
}
