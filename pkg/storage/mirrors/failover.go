package mirrors

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// promotionReason says why a second copy takes over. Its values are stored.
type promotionReason string

// The reasons of a failover, which does not wait for the primary.
const (
	reasonRemoved  promotionReason = "node-removed"
	reasonDown     promotionReason = "node-down"
	reasonFailed   promotionReason = "mount-failed"
	reasonOutdated promotionReason = "node-outdated" // only in stored records: the node ran a version without mirrors
)

// The reasons of a switch, for which the primary unmounts the volume first.
const (
	reasonMove         promotionReason = "move"
	reasonDrained      promotionReason = "node-drained"
	reasonUnsuitable   promotionReason = "node-unsuitable"
	reasonTakesNoTasks promotionReason = "node-takes-no-tasks"
	reasonCannotRun    promotionReason = "tasks-cannot-run"
	reasonTogether     promotionReason = "other-volumes"
)

// promotionReason says why a mirror's second copy must take over now, or returns "".
func (g *group) promotionReason(m *api.Mirror, to target) promotionReason {
	primary := m.Primary.Node
	switch {
	case !g.mayPromote(m):
		return ""
	case g.snap.Nodes[primary] == nil:
		return reasonRemoved
	case !volume.IsReady(g.snap, primary) && to.node != primary: // else the tasks could not run on the second's node
		return reasonDown
	case volume.HasFailed(m, primary):
		return reasonFailed
	case g.switches(m, to) && !volume.IsMounted(m):
		return to.reason
	}
	return ""
}

// mayPromote reports whether a mirror's second copy could take over.
func (g *group) mayPromote(m *api.Mirror) bool {
	if g.installsOn(m, m.Second.Node) { // the mirror's old files would replace the restored ones
		return false
	}
	return volume.HasSpare(g.snap, m)
}

// switches reports whether a mirror's primary is to hand over to the second copy on the target.
func (g *group) switches(m *api.Mirror, to target) bool {
	return to.ready && m.Second.Node == to.node && g.mayPromote(m)
}

// promote exchanges the roles of the two copies in m. Both stay current until the new primary has checked its copy.
func promote(m *api.Mirror) {
	m.Primary, m.Second = m.Second, m.Primary
	m.Mounted = api.MirrorSpec{}
	m.Order = ""
	m.Epoch++
}

// failover describes a mirror's last promotion. No decision depends on it.
type failover struct {
	Mirror string          `json:"mirror"` // the ID
	Reason promotionReason `json:"reason"`
	Fault  string          `json:"fault,omitempty"` // with reasonFailed
	From   string          `json:"from"`            // hostname
	To     string          `json:"to"`              // hostname
	At     time.Time       `json:"at"`

	heldBy string // from heldOpenRecords
}

// failoverRecords has the last promotions by the names of their volumes.
var failoverRecords = api.RecordKind[failover]{Name: "mirror failover"}

// newFailover describes the promotion that is about to happen to m.
func newFailover(m *api.Mirror, reason promotionReason, now time.Time) *failover {
	f := &failover{Mirror: m.ID, Reason: reason, From: m.Primary.Hostname, To: m.Second.Hostname, At: now.UTC()}
	if reason == reasonFailed {
		f.Fault = m.Faults[m.Primary.Node].Why
	}
	return f
}

// planFailovers stores new failovers, and deletes the failovers and holders of mirrors that have ended.
// Both maps are by volume.
func planFailovers(snap *api.Snapshot, mirrors map[string]*api.Mirror, added map[string]*failover) (changes []api.Change) {
	for _, name := range api.SortedKeys(failoverRecords.Encoded(snap)) {
		if mirrors[name] == nil {
			changes = append(changes, failoverRecords.Delete(snap, name)...)
		}
	}
	for _, name := range api.SortedKeys(heldOpenRecords.Encoded(snap)) {
		if mirrors[name] == nil {
			changes = append(changes, heldOpenRecords.Delete(snap, name)...)
		}
	}
	for _, name := range api.SortedKeys(added) {
		put, _ := failoverRecords.Put(snap, name, added[name]) // a newer version's record stays as it is
		changes = append(changes, put...)
	}
	return changes
}

// lastFailover returns the promotion that has made a mirror's primary, or nil. Version 0.4 has stored none, so the
// record may be about an earlier promotion.
func lastFailover(snap *api.Snapshot, m *api.Mirror) *failover {
	f, _ := failoverRecords.Get(snap, m.Volume) // the next failover replaces an unreadable record
	if f == nil || f.Mirror != m.ID || f.To != m.Primary.Hostname {
		return nil
	}
	f.heldBy = heldBy(snap, m, f.From)
	return f
}

// describe returns the line of `orch why`.
func (f *failover) describe(name string, now time.Time) string {
	verb, delay := "switched", ""
	switch f.Reason {
	case reasonRemoved, reasonDown, reasonFailed, reasonOutdated:
		verb = "failed over"
	default:
		if f.heldBy != "" {
			delay = ". The switch waited, because the volume was held open on " + f.From + " by " + f.heldBy
		}
	}
	return fmt.Sprintf("volume %s %s from %s to %s %s ago: %s%s", name, verb, f.From, f.To, overview.Duration(now.Sub(f.At)), f.cause(), delay)
}

// cause returns the reason as a sentence.
func (f *failover) cause() string {
	node := "node " + f.From
	switch f.Reason {
	case reasonRemoved:
		return node + " was removed"
	case reasonDown:
		return node + " was down"
	case reasonFailed:
		return node + " could not mount it (" + f.Fault + ")"
	case reasonOutdated:
		return node + " ran an older version of orch"
	case reasonMove:
		return "a move or a restore asked for that"
	case reasonDrained:
		return node + " was drained"
	case reasonUnsuitable:
		return node + " did not satisfy the constraints or platforms, or could not keep mirrors"
	case reasonTakesNoTasks:
		return node + " took no new tasks"
	case reasonCannotRun:
		return node + " lacked the resources, ports or drivers for its tasks"
	case reasonTogether:
		return "its tasks needed another volume on " + f.To
	}
	return string(f.Reason) // of a newer version
}

// logFailovers logs each new promotion until ctx ends. Every manager runs it, so a change of leader loses none.
func logFailovers(ctx context.Context, m *feature.Manager) error {
	started := m.Timestamp()
	logged := map[string]time.Time{}
	_ = m.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { // it only fails when ctx ends
		all, _ := failoverRecords.All(snap)
		for _, name := range api.SortedKeys(all) {
			f := all[name]
			if f.At.Before(started) || f.At.Equal(logged[name]) {
				continue
			}
			logged[name] = f.At
			m.Log.Info("second copy of a mirror takes over", "volume", name, "from", f.From, "to", f.To, "reason", f.Reason, "why", f.cause())
		}
		return false, nil
	})
	return nil
}
