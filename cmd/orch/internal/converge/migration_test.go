package converge

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func TestFailedMigrationMessage(t *testing.T) {
	w := &stackWatch{Goal: Goal{Stack: "m"}, show: func(*api.StackStatus) {}, now: time.Now}
	err := w.assess(&api.StackStatus{Services: []api.ServiceStatus{
		{Name: "m_migrate", GaveUp: true, Awaiting: []string{"m_new", "m_old", "m_web"}, Reason: "paused: exit code 3", Update: &api.UpdateStatus{State: api.UpdatePaused}},
		{Name: "m_new"},
		{Name: "m_old", Update: &api.UpdateStatus{State: api.RollbackRunning}},
		{Name: "m_web", Update: &api.UpdateStatus{State: api.UpdateRunning}},
	}})
	want := "m_migrate failed: exit code 3\n" +
		"(m_migrate is not repeated: to run it again, deploy again or use `orch restart m_migrate`\n" +
		"m_new waits for it\n" +
		"m_old does not wait for it, and its rollback goes on: see `orch service ps m_old`\n" +
		"m_web waits for it and keeps its old version; `orch service rollback m_web` ends that update)"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
