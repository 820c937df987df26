package control

import (
	"path"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A node may call one procedure that writes nodeWriteBurst times in a row, and then once per nodeWriteEvery.
const (
	nodeWriteBurst = 250
	nodeWriteEvery = 20 * time.Millisecond
)

// nodeWrites keeps a node from filling the log. Each procedure has a limit of its own, so that a mirror's proposal
// never waits for other calls.
type nodeWrites struct{ calls *rpc.Limiter[nodeWrite] }

type nodeWrite struct {
	node      api.NodeID
	procedure string
}

func newNodeWrites(now func() time.Time) nodeWrites {
	return nodeWrites{rpc.NewLimiter[nodeWrite](nodeWriteBurst, nodeWriteEvery, now)}
}

// allow counts a call, and returns an error if it exceeds the limit.
func (w nodeWrites) allow(caller rpc.Caller, procedure string) error {
	if caller.Local || !isNodeWrite(procedure) || w.calls.Allow(nodeWrite{caller.Node, procedure}) {
		return nil
	}
	return api.Errorf(api.CodeUnavailable, "node %s calls %s too often, the limit is %d calls per second: wait a moment",
		caller.Node, path.Base(procedure), time.Second/nodeWriteEvery)
}

// isNodeWrite reports whether nodeWrites limits a procedure.
func isNodeWrite(procedure string) bool {
	switch procedure {
	case api.CallReport.Path: // a heartbeat must always count, so agents.Server limits only the entries of a report
		return false
	case api.CallImageSources.Path: // it causes no entry
		return false
	}
	p := api.Procedures[procedure]
	return p.Access == api.AccessMember && p.Effect == api.Writes
}
