package orchestrator_test

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// With start-first, a new task starts on a node although the old one there has the same host port.
func TestStartFirstWithHostPort(t *testing.T) {
	c := newCluster(2)
	c.service("web", func(s *api.ServiceSpec) {
		s.Mode, s.Update.Order = api.ModeGlobal, api.StartFirst
		s.Ports = []api.Port{{Published: 80, Target: 80, Protocol: api.TCP, Host: true}}
	})
	c.settle(func() {})
	c.service("web", func(s *api.ServiceSpec) { s.Task.Image = "v2" })
	began := c.now
	settled := c.settle(func() {
		if n := c.serving("web"); n < 2 {
			t.Errorf("%d tasks serve", n)
		}
	})
	if u := c.snap.Services["web"].Update; !settled || u.State != api.UpdateCompleted || c.now.Sub(began) > api.DefaultMonitor {
		t.Errorf("after %v the update is %s: %s", c.now.Sub(began), u.State, u.Message)
	}
}
