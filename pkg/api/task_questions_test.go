package api

import (
	"net/netip"
	"strings"
	"testing"
)

func TestTaskQuestions(t *testing.T) {
	questions := map[string]func(*Task) bool{
		"wanted": (*Task).IsWanted, "pending": (*Task).IsPending, "awaits-start": (*Task).AwaitsStart, "running": (*Task).IsRunning,
		"live": (*Task).IsLive, "ended": (*Task).HasEnded, "active": (*Task).IsActive, "up": (*Task).IsUp,
		"ready": (*Task).IsReady, "serves": (*Task).Serves, "address": (*Task).HasAddress,
	}
	for _, c := range []struct {
		moment   string
		desired  DesiredState
		state    TaskState
		endpoint EndpointState
		want     string // the questions whose answer is yes, sorted
	}{
		{"without a node", DesiredRun, TaskPending, EndpointPending, "active awaits-start live pending wanted"},
		{"placed", DesiredRun, TaskAssigned, EndpointPending, "active address awaits-start live wanted"},
		{"its image is pulled", DesiredRun, TaskPreparing, EndpointPending, "active address awaits-start live wanted"},
		{"not healthy yet", DesiredRun, TaskStarting, EndpointPending, "active address live wanted"},
		{"just healthy", DesiredRun, TaskRunning, EndpointPending, "active address live running up wanted"},
		{"with clients", DesiredRun, TaskRunning, EndpointReady, "active address live ready running serves up wanted"},
		{"draining", DesiredDrain, TaskRunning, EndpointDraining, "address live running"},
		{"stopping", DesiredStop, TaskRunning, EndpointDraining, "address live running"},
		{"called off", DesiredStop, TaskPreparing, EndpointPending, "address awaits-start live"},
		{"stopped", DesiredRemove, TaskShutdown, EndpointGone, "ended"},
		{"just crashed", DesiredRun, TaskFailed, EndpointReady, "address ended ready wanted"},
		{"completed", DesiredRun, TaskComplete, EndpointGone, "ended wanted"},
		{"rejected", DesiredRemove, TaskRejected, EndpointGone, "ended"},
		{"absent", DesiredRun, TaskOrphaned, EndpointDraining, "address wanted"},
		{"lost and replaced", DesiredRemove, TaskOrphaned, EndpointGone, "ended"},
	} {
		task := &Task{Desired: c.desired, Status: TaskStatus{State: c.state}, Endpoint: Endpoint{State: c.endpoint}}
		if c.state != TaskPending {
			task.Endpoint.Addr = netip.MustParseAddr("10.128.0.2")
		}
		var yes []string
		for _, name := range SortedKeys(questions) {
			if questions[name](task) {
				yes = append(yes, name)
			}
		}
		if got := strings.Join(yes, " "); got != c.want {
			t.Errorf("%s: %q, want %q", c.moment, got, c.want)
		}
	}
}
