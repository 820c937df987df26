// Package feed keeps the front doors of a node supplied: with a plan for each state of the cluster that the
// node's data plane has, and with the secrets that a manager streams.
package feed

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/routing"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// applyLimit bounds the wait for a front door that does not answer.
	applyLimit = 2 * time.Second
	// retryDelay separates the end of a stream of secrets from the next attempt.
	retryDelay = 500 * time.Millisecond
)

// Doors are the front doors that run on this node.
type Doors interface {
	// Apply returns when the front doors have applied the plan, or when ctx ends. They include the given tasks.
	Apply(ctx context.Context, plan *api.DoorPlan, doors []api.TaskID) error
	// SetSecrets replaces or updates their certificates and passwords.
	SetSecrets(s *api.DoorSecrets)
}

// Feed supplies the front doors of one node. It is the agent's Follower.
type Feed struct {
	node  api.NodeID
	doors Doors
	log   *slog.Logger
	// secrets calls each with all secrets, and then with what changes, until the stream ends.
	secrets func(ctx context.Context, each func(*api.DoorSecrets) error) error

	hasDoor atomic.Bool   // in the last view
	wake    chan struct{} // tells Run that hasDoor is set

	// Used by Follow alone.
	planner routing.Planner
	failed  failure
}

// New returns the feed of a node. The function manager returns a client of the manager to ask now.
func New(node api.NodeID, doors Doors, manager func() *rpc.Client, log *slog.Logger) *Feed {
	secrets := func(ctx context.Context, each func(*api.DoorSecrets) error) error {
		return rpc.Follow(ctx, manager(), api.CallDoorSecrets, &api.Empty{}, each)
	}
	return &Feed{node: node, doors: doors, log: log, secrets: secrets, wake: make(chan struct{}, 1)}
}

// Follow returns when the node's front doors have the plan of a view, or after applyLimit. Calls must not overlap.
func (f *Feed) Follow(ctx context.Context, view *api.Snapshot, suspects map[api.NodeID]bool) {
	if err := f.apply(ctx, view, suspects); f.failed.isNew(err) && ctx.Err() == nil {
		f.log.Error("cannot apply the routes", "index", view.Index, "err", err)
	}
}

// Callers returns the addresses of the front doors, on all nodes, that keep no unused connection to a stopping task.
func (f *Feed) Callers(view *api.Snapshot, t *api.Task) []netip.Addr { return routing.Callers(view, t) }

func (f *Feed) apply(ctx context.Context, view *api.Snapshot, suspects map[api.NodeID]bool) error {
	serving, starting := f.planner.Doors(view, f.node)
	hasDoor := len(serving)+len(starting) > 0
	f.hasDoor.Store(hasDoor)
	if !hasDoor {
		return nil
	}
	select {
	case f.wake <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, applyLimit)
	defer cancel()
	return f.doors.Apply(ctx, f.planner.Plan(view, f.node, suspects), serving)
}

// Run passes on the secrets while the node has a front door, until ctx ends. Managers refuse other nodes.
func (f *Feed) Run(ctx context.Context) error {
	var lost failure
	for ctx.Err() == nil {
		if !f.hasDoor.Load() {
			select {
			case <-ctx.Done():
			case <-f.wake:
			}
			continue
		}
		err := f.secrets(ctx, func(s *api.DoorSecrets) error {
			lost.isNew(nil)
			f.doors.SetSecrets(s)
			return nil
		})
		if err == nil {
			err = errors.New("the manager closed the stream")
		}
		if ctx.Err() == nil && f.hasDoor.Load() && lost.isNew(err) {
			f.log.Info("lost the stream of the front door's secrets; trying again", "err", err)
		}
		wait.Sleep(ctx, retryDelay)
	}
	return nil
}

// failure is the text of the last error of an operation that is retried, so that the log shows a lasting error once.
type failure string

// isNew records the result of an attempt. It returns true for an error that differs from the previous attempt's.
func (f *failure) isNew(err error) bool {
	previous := *f
	if *f = ""; err != nil {
		*f = failure(err.Error())
	}
	return *f != "" && *f != previous
}
