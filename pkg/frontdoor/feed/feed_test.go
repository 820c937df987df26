package feed

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// stuck are front doors that take secrets, and never confirm a plan.
type stuck struct {
	awaited []api.TaskID
	secrets atomic.Int32
}

func (s *stuck) Apply(ctx context.Context, _ *api.DoorPlan, doors []api.TaskID) error {
	s.awaited = doors
	<-ctx.Done()
	return ctx.Err()
}

func (s *stuck) SetSecrets(*api.DoorSecrets) { s.secrets.Add(1) }

// Only a node with a front door waits for it and asks for secrets. It asks again after a lost stream.
func TestFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doors := &stuck{}
		f := New("n1", doors, nil, slog.New(slog.DiscardHandler))
		f.secrets = func(_ context.Context, each func(*api.DoorSecrets) error) error {
			return errors.Join(each(&api.DoorSecrets{}), errors.New("lost"))
		}
		go func() { _ = f.Run(t.Context()) }()
		for _, step := range []struct {
			node api.NodeID // of the front door
			wait time.Duration
			asks bool
		}{{"n2", 0, false}, {"n1", applyLimit, true}, {"n2", 0, false}, {"n1", applyLimit, true}} {
			door := &api.Task{ID: "d", NodeID: step.node, Spec: api.TaskSpec{Door: true}, Endpoint: api.Endpoint{State: api.EndpointReady}}
			start := time.Now()
			f.Follow(t.Context(), new(api.Snapshot).With([]api.Change{{Task: door}}), nil)
			if got := time.Since(start); got != step.wait {
				t.Errorf("front door on %s: waited for %v, want %v", step.node, got, step.wait)
			}
			synctest.Wait()
			doors.secrets.Store(0)
			time.Sleep(3 * retryDelay)
			if got := doors.secrets.Load(); step.asks && got < 2 || !step.asks && got > 0 {
				t.Errorf("front door on %s: %d streams of secrets", step.node, got)
			}
		}
		if !slices.Equal(doors.awaited, []api.TaskID{"d"}) {
			t.Errorf("waited for %v, want d", doors.awaited)
		}
	})
}
