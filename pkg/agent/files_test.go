package agent

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// slowFiles are managers behind a link on which a task's files take 30 s.
type slowFiles struct{ *cluster }

func (s slowFiles) TaskFiles(ctx context.Context, id api.TaskID) ([]api.File, error) {
	if !wait.Sleep(ctx, 30*time.Second) {
		return nil, ctx.Err()
	}
	return s.cluster.TaskFiles(ctx, id)
}

func TestFilesCrossASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		c.files = map[api.FileID]string{"v1": "large"}
		a := newAgent(newMachine(), c, newLease())
		a.Managers = slowFiles{c}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() {
			if err := a.Run(t.Context()); err != nil {
				t.Error(err)
			}
		})
		c.put(withSecret(assigned("a", "n1")))

		const waits = "waits for its secrets and configs: no manager has sent them within 10s; check the node's network"
		began := time.Now()
		for _, want := range []struct {
			after   time.Duration
			state   api.TaskState
			message string
		}{
			{5 * time.Second, api.TaskPreparing, ""},
			{15 * time.Second, api.TaskPreparing, waits},
			{50 * time.Second, api.TaskPreparing, waits},
			{90 * time.Second, api.TaskRunning, ""},
		} {
			time.Sleep(want.after - time.Since(began))
			if got := a.View().Tasks["a"].Status; got.State != want.state || got.Message != want.message {
				t.Errorf("after %v: %s %q, want %s %q", want.after, got.State, got.Message, want.state, want.message)
			}
		}
	})
}
