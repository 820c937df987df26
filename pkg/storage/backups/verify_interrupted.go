package backups

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// interruption is the error of a test restore that has lost its node, its daemon or its leader. It says nothing about
// the backup, so the test is repeated.
type interruption struct{ error }

func (i interruption) Unwrap() error { return i.error }

func isInterruption(err error) bool { return errors.As(err, new(interruption)) }

// checkStays returns an interruption if a node cannot finish a test restore.
func checkStays(snap *api.Snapshot, id api.NodeID) error {
	var state string
	switch n := snap.Nodes[id]; {
	case !volume.IsReady(snap, id) || n.Info.EngineSilent:
		state = "is not available"
	case reboot.ShutsDown(snap, id):
		state = "shuts down"
	case n.Availability == api.AvailabilityDrain:
		state = "is drained"
	default:
		return nil
	}
	return interruption{fmt.Errorf("node %s %s", find.Hostname(snap, id), state)}
}

// nodeForTest is testNode. It returns an interruption if no node suits while the volume's own node is away.
func (c *catalog) nodeForTest(b *api.VolumeBackup, now time.Time) (*api.Node, error) {
	n, err := c.testNode(b, now)
	if err == nil {
		return n, checkStays(c.snap, n.ID)
	}
	one := c.first(b.Volume, func(o *volumeCopy) bool { return o.current() && o.key() == keyOf(b) })
	if one == nil || c.snap.Nodes[one.node] == nil {
		return nil, err
	}
	if away := checkStays(c.snap, one.node); away != nil {
		return nil, interruption{fmt.Errorf("%w, and %w", away, err)}
	}
	return nil, err
}

// stageTest is stage for a test restore. It returns an interruption in place of an error that the backup has not caused.
func (s *server) stageTest(ctx context.Context, st staging, report func(*api.Progress) error) error {
	staying, stop := s.while(ctx, func(snap *api.Snapshot) error { return checkStays(snap, st.node) })
	defer stop()
	err := s.stage(staying, st, report)
	if err == nil {
		return nil
	}
	if cause := context.Cause(staying); cause != nil {
		return cause
	}
	if away := checkStays(s.Replica.Snapshot(), st.node); away != nil { // the watcher may not have seen that state yet
		return away
	}
	if errors.As(err, new(obsolete)) || hasLostDaemon(err) {
		return interruption{err}
	}
	if s.interruptedByLeader(ctx, err) {
		return interruption{err}
	}
	return err
}

// hasLostDaemon reports whether a call to a node has failed because its daemon or its container engine went away.
func hasLostDaemon(err error) bool {
	failed, is := errors.AsType[*nodeError](err)
	if !is {
		return false
	}
	if failed.unanswered {
		return true
	}
	answer, is := errors.AsType[*api.Error](err)
	if !is || answer.Code == api.CodeConflict { // that code is for errors of stores and of loads
		return false
	}
	quotes := func(cause error) bool { return strings.Contains(answer.Message, cause.Error()) } // only the text crosses the network
	return quotes(work.ErrCanceled) || quotes(context.Canceled) || quotes(api.ErrRuntimeUnavailable)
}
