package dockerapi

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/moby/moby/api/types/events"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

func TestEarlyHealth(t *testing.T) {
	for _, tc := range []struct {
		state              api.TaskState
		engine, text, want string
	}{
		{api.TaskRunning, "starting", "Up 1 second (health: starting)", "healthy healthy healthy"},
		{api.TaskStarting, "starting", "Up 1 second (health: starting)", "starting starting starting"},
		{api.TaskRunning, "unhealthy", "Up 1 hour (unhealthy)", "unhealthy unhealthy unhealthy"},
		{api.TaskRunning, "none", "Up 1 hour", "none none none"},
	} {
		var c object
		if err := json.Unmarshal(fmt.Appendf(nil, `{"Status":%q,"Health":{"Status":%q},"State":{"Health":{"Status":%[2]q}}}`, tc.text, tc.engine), &c); err != nil {
			t.Fatal(err)
		}
		shown := task{Task: &api.Task{Status: api.TaskStatus{State: tc.state}}}
		shown.completeHealth(c)
		shown.completeListedHealth(c)
		if got := fmt.Sprintf("%s %s %s", field[string](c, "State", "Health", "Status"), field[string](c, "Health", "Status"), listedHealth(c)); got != tc.want {
			t.Errorf("a task that is %s in a container that is %s: %s, want %s", tc.state, tc.engine, got, tc.want)
		}
	}
}

func TestHealthFilter(t *testing.T) {
	s, _ := worker(t)
	for health, want := range map[string]string{"none": "200 2", "healthy": "200 0", "well": "400 0"} {
		w := send(s, "GET /containers/json?filters="+url.QueryEscape(`{"health":["`+health+`"]}`))
		var list []object
		json.Unmarshal(w.Body.Bytes(), &list)
		if got := fmt.Sprint(w.Code, len(list)); got != want {
			t.Errorf("health=%s: %s, want %s", health, got, want)
		}
	}
}

func TestHealthEvent(t *testing.T) {
	s, _ := worker(t)
	out := make(chan event)
	go s.healthEvents(t.Context(), &api.Snapshot{}, time.Time{}, dialect.Filters{"event": {"health_status"}, "label": {taskLabel}}, out)
	select {
	case e := <-out:
		var m events.Message
		if err := json.Unmarshal(e.json, &m); err != nil || m.Action != events.ActionHealthStatusHealthy || m.Actor.ID != "web" || m.Actor.Attributes["name"] != "web.1" {
			t.Errorf("%s: %v", e.json, err)
		}
	case <-time.After(time.Minute):
		t.Error("no event")
	}
}
