package agent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The record of n2 is that of version 0.5. It counts until a leader states its protocol.
func TestAgentWaitsBesideOldManagers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(), newCluster()
		c.snap.Nodes["n2"].Role, c.snap.Nodes["n2"].Hostname = api.RoleManager, "old"
		a := newAgent(m, c, newLease())
		runAgent(t, a)
		reported := func() string {
			time.Sleep(10 * time.Second)
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.info.NetworkError
		}
		const refusal = "manager old runs a version of orch older than 0.6.0"
		if cause := reported(); a.View() != nil || a.OldManagers() == nil || !strings.Contains(cause, refusal) {
			t.Fatalf("the agent has the view %v, and reports %q", a.View(), cause)
		}

		c.mu.Lock()
		c.protocol = api.ThisProtocol
		c.mu.Unlock()
		if cause := reported(); a.View() == nil || a.OldManagers() != nil || cause != "" {
			t.Errorf("with a new leader, the agent has the view %v, and reports %q", a.View(), cause)
		}
	})
}
