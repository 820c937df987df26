package leader

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A jump of the leader's clock does not count towards the deadline of an update, not even if the
// clock jumps just after the leader has looked at it.
func TestUpdateAndClockJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jumped atomic.Int64 // nanoseconds
		var jump atomic.Bool    // after the next look
		began := time.Now()
		now := func() time.Time { return time.Now().Round(0).Add(time.Duration(jumped.Load())) }
		r, tracker := leadBy(t, func() string { return api.NewID(rand.Reader) }, now, func() (time.Time, time.Duration) {
			at, passed := now(), time.Since(began)
			if jump.CompareAndSwap(true, false) {
				jumped.Store(int64(api.DefaultProgressDeadline + time.Minute))
			}
			return at, passed
		})
		ctx := context.Background()
		svc := &api.Service{
			ID: "s", Spec: api.ServiceSpec{Name: "web", Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "i"}},
			Update: &api.UpdateStatus{State: api.UpdateRunning, StartedAt: began, Since: began},
		}
		if _, err := r.Commit(ctx, []api.Change{
			{Cluster: &api.Cluster{ID: "c", Pool: api.DefaultPool, LeaseTimeout: 24 * time.Hour}},
			{Node: &api.Node{ID: "n1", Hostname: "n1", State: api.NodeDown, Role: api.RoleManager, Availability: api.AvailabilityActive}},
		}); err != nil {
			t.Fatal(err)
		}
		tracker.Reported("n1", r.Snapshot().Index, r.Snapshot().Index, now())
		await(t, r, "the node is ready", func(s *api.Snapshot) bool { return s.Nodes["n1"].State == api.NodeReady })
		if _, err := r.Commit(ctx, []api.Change{{Service: svc}}); err != nil {
			t.Fatal(err)
		}
		await(t, r, "a task is assigned", func(s *api.Snapshot) bool {
			for _, task := range s.Tasks {
				return task.Status.State == api.TaskAssigned
			}
			return false
		})

		jump.Store(true)
		if _, err := r.Commit(ctx, []api.Change{{Network: &api.Network{ID: "net", Name: "net"}}}); err != nil { // wakes the leader
			t.Fatal(err)
		}
		snap := await(t, r, "the update's start is corrected", func(s *api.Snapshot) bool {
			u := s.Services["s"].Update
			return !u.Running() || u.Since.After(began.Add(time.Minute))
		})
		if u := snap.Services["s"].Update; !u.Running() {
			t.Errorf("the update is %s: %s", u.State, u.Message)
		}
	})
}
