package netrules

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

type taskRef struct {
	Task api.TaskID `json:"task"`
}

// callCapture streams the frames of a task from its node to a manager.
var callCapture = api.StreamCall[taskRef, api.Captured]{Path: "/orch.agent/Capture"}

// capture merges the frames of the tasks that run now, until the last of them ends.
func (s server) capture(ctx context.Context, req *api.CaptureRequest, send func(*api.Captured) error) error {
	snap := s.Replica.LastKnown()
	tasks, err := captured(snap, req.Name)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, t := range tasks {
		all.Go(func() {
			pass := func(c *api.Captured) error {
				mu.Lock()
				defer mu.Unlock()
				if c.Notice != "" {
					c.Notice = snap.TaskName(t) + " on " + find.Hostname(snap, t.NodeID) + ": " + c.Notice
				}
				return send(c)
			}
			if err := rpc.Follow(ctx, s.Peers.Node(snap.Nodes[t.NodeID]), callCapture, &taskRef{cmp.Or(t.NetworkOf, t.ID)}, pass); err != nil {
				_ = pass(&api.Captured{Notice: err.Error()}) // the user may have gone
			}
		})
	}
	all.Wait()
	return nil
}

// captured returns the tasks that a name stands for.
func captured(snap *api.Snapshot, name string) ([]*api.Task, error) {
	svc, task, err := find.Either(snap, name)
	if err != nil {
		return nil, err
	}
	tasks := []*api.Task{task}
	if svc != nil {
		tasks = find.Tasks(snap, svc.ID)
	}
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool {
		return !t.IsLive() || t.AwaitsStart() || snap.Nodes[t.NodeID] == nil
	})
	if len(tasks) == 0 {
		return nil, api.Errorf(api.CodeConflict, "no task of %s runs: `orch why %[1]s` has the reason", shell.Word(name))
	}
	for _, t := range tasks {
		if mode := t.Spec.NetworkMode; mode == api.NetworkHost || mode == api.NetworkNone {
			return nil, api.Errorf(api.CodeInvalid, "%s has network_mode: %s, and no interface of its own: run tcpdump on its node", name, mode)
		}
	}
	return tasks, nil
}
