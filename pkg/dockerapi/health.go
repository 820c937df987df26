package dockerapi

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// orch runs a task's first health check early, and stops the task's predecessor when it passes. The engine calls the
// container "starting" until its own first check, a whole interval later. A proxy that skips such containers would
// have no server meanwhile. So the socket reports the check that orch has run.

// passedEarly reports whether the container's health, at this path, is only waiting for the engine's first check.
func (t task) passedEarly(c object, path ...string) bool {
	return t.IsRunning() && field[container.HealthStatus](c, path...) == container.Starting
}

// completeHealth corrects the health in a container's details.
func (t task) completeHealth(c object) {
	if t.passedEarly(c, "State", "Health", "Status") {
		setField(c, container.Healthy, "State", "Health", "Status")
	}
}

// completeListedHealth corrects the health in an entry of the list of containers. Older engines have it only as text.
func (t task) completeListedHealth(c object) {
	if status, starting := strings.CutSuffix(field[string](c, "Status"), healthSuffix[container.Starting]); starting && t.IsRunning() {
		setField(c, status+healthSuffix[container.Healthy], "Status")
	}
	if t.passedEarly(c, "Health", "Status") {
		setField(c, container.Healthy, "Health", "Status")
	}
}

// healthSuffix ends the status of a container in the list.
var healthSuffix = map[container.HealthStatus]string{
	container.Starting: "(health: starting)", container.Healthy: "(healthy)", container.Unhealthy: "(unhealthy)",
}

// listedHealth returns the health of an entry of the list of containers.
func listedHealth(c object) container.HealthStatus {
	for health, suffix := range healthSuffix {
		if strings.HasSuffix(field[string](c, "Status"), suffix) {
			return health
		}
	}
	return container.NoHealthcheck
}

// healthPoll is how often a stream of events looks for a new view.
const healthPoll = 100 * time.Millisecond

// healthEvents sends an event for each local task that passes its check before the engine's, after the view last.
// The engine's own event follows later. It returns at until, unless that is zero.
func (s *Server) healthEvents(ctx context.Context, last *api.Snapshot, until time.Time, filters dialect.Filters, out chan<- event) {
	for (until.IsZero() || time.Now().Before(until)) && wait.Sleep(ctx, healthPoll) {
		view := s.cfg.View()
		if view == nil || view == last {
			continue
		}
		for id, t := range view.Tasks {
			before := last.Tasks[id]
			wasRunning := before != nil && before.IsRunning()
			if t.NodeID != s.cfg.Node || !t.IsRunning() || wasRunning {
				continue
			}
			if e := s.healthEvent(ctx, task{t, view}); e != nil && matchesHealthEvent(filters, *e) {
				out <- event{e.TimeNano, encode(e)}
			}
		}
		last = view
	}
}

// healthEvent returns the event for a task that has begun to run, or nil if the engine's events say enough.
func (s *Server) healthEvent(ctx context.Context, t task) *events.Message {
	var c object
	_, err := s.engine.call(ctx, http.MethodGet, "/containers/"+t.Status.ContainerID+"/json", nil, &c)
	if err != nil || !t.passedEarly(c, "State", "Health", "Status") {
		return nil
	}
	attributes := t.labels(field[map[string]string](c, "Config", "Labels"))
	attributes["name"], attributes["image"] = strings.TrimPrefix(field[string](c, "Name"), "/"), field[string](c, "Config", "Image")
	now := time.Now()
	return &events.Message{
		Type: events.ContainerEventType, Action: events.ActionHealthStatusHealthy, Actor: events.Actor{ID: t.Status.ContainerID, Attributes: attributes},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	}
}

// matchesHealthEvent is matchesEvent for an action that a filter may name without its result.
func matchesHealthEvent(filters dialect.Filters, e events.Message) bool {
	whole := matchesEvent(filters, &e)
	e.Action = events.ActionHealthStatus
	return whole || matchesEvent(filters, &e)
}
