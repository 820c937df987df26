package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// slowManagers take 20 s to send the whole state.
type slowManagers struct {
	*cluster
	switches atomic.Int32
}

func (s *slowManagers) MoveOn() { s.switches.Add(1) }

func (s *slowManagers) StreamState(ctx context.Context, req api.StreamStateRequest, each func(*api.StateUpdate) error) error {
	wait.Sleep(ctx, 20*time.Second)
	return s.cluster.StreamState(ctx, req, each)
}

func TestSlowDownloadIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		managers := &slowManagers{cluster: newCluster()}
		a := newAgent(newMachine(), managers.cluster, newLease())
		a.Managers = managers
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := a.Run(ctx); err != nil || a.View() == nil || managers.switches.Load() > 0 {
			t.Errorf("%d switches of the manager; a view: %t; %v", managers.switches.Load(), a.View() != nil, err)
		}
	})
}
