package feature

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Manager is a running manager, as features and the parts of pkg/manager/control see it: the state, the ways to change
// it, and the other nodes.
type Manager struct {
	Node     api.NodeID
	Replica  *leader.Replica
	Tracker  *leader.Tracker
	Peers    *rpc.Pool
	Features List
	NewID    func() string
	Rand     io.Reader // for certificates and secrets
	Now      func() time.Time
	Log      *slog.Logger
	// CheckDeploy asks the nodes about a request as a deploy does, and changes nothing. pkg/manager/control sets it.
	CheckDeploy func(context.Context, *api.DeployRequest) (warnings []string, err error)
	// ImageSources tells where a node gets the image of a spec, as for one of its tasks. The sources grant the node
	// access. Only the leader may call it. pkg/manager/control sets it.
	ImageSources func(ctx context.Context, to *api.Node, spec *api.TaskSpec, pullFailed bool) *api.ImageSources
}

// Timestamp returns the time in the form that survives encoding: without a zone and
// without a monotonic clock.
func (m *Manager) Timestamp() time.Time { return m.Now().UTC().Round(0) }

// Leads reports whether this manager is the leader and has applied all entries of earlier
// leaders. With an older state it would deny that existing objects exist, and would drop
// reports of tasks that it does not know yet.
func (m *Manager) Leads() bool { return m.Replica.Leads(m.Tracker) }

// Acked returns the index that every live node has acknowledged. Only the leader
// knows it. Other managers assume that all nodes have the newest state.
func (m *Manager) Acked(snap *api.Snapshot) api.Index {
	if m.Leads() {
		return m.Tracker.Acked(snap, m.Now())
	}
	return snap.Index
}

// NoState is the error of a manager that has not received the state yet.
func NoState() error {
	return api.Errorf(api.CodeUnavailable, "this manager does not have the cluster's state yet: it waits for a leader. Try again; `orch top` shows whether managers are missing")
}

// HasStrangers reports whether this manager has just started, and has not yet heard of some node that counts as ready.
func (m *Manager) HasStrangers() bool {
	snap := m.Seen()
	if snap.Cluster == nil || !m.Tracker.IsCatchingUp(snap.Cluster.LeaseTimeout, m.Now()) {
		return false
	}
	for _, n := range snap.Nodes {
		if n.ID != m.Node && n.State == api.NodeReady && m.Tracker.Heard(n.ID).IsZero() {
			return true
		}
	}
	return false
}

// Listed is Seen while there is a leader. Without one it is the stored state, and callers ask the nodes what runs: see
// overview.Observed.
func (m *Manager) Listed() *api.Snapshot {
	if m.HasLeader() {
		return m.Seen()
	}
	return m.Replica.LastKnown()
}

// Seen returns the state as this manager knows it. Normally the leader stores which nodes are
// down. Without a leader, and until a new one has caught up, this manager also judges by the signs
// of life that it receives itself.
func (m *Manager) Seen() *api.Snapshot {
	snap := m.Replica.LastKnown()
	if snap.Cluster == nil || (m.HasLeader() && !m.Tracker.IsCatchingUp(snap.Cluster.LeaseTimeout, m.Now())) {
		return snap
	}
	var down []api.Change
	for _, n := range snap.Nodes {
		if n.ID != m.Node && n.State == api.NodeReady && m.Tracker.Silent(n.ID, snap.Cluster.LeaseTimeout, m.Now()) {
			next := *n
			next.State = api.NodeDown
			down = append(down, api.Change{Node: &next})
		}
	}
	return snap.With(down)
}
