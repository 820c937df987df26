package volume

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Proposal is a node's request to change the record of a mirror.
type Proposal struct {
	Kind   ProposalKind
	Volume string
	Node   api.NodeID
	// ID and Epoch are what the node has read. The proposal is refused if the record has others by now.
	ID    string
	Epoch uint64

	Mounted api.MirrorSpec `json:",omitzero"`  // with Mount
	Why     string         `json:",omitempty"` // with Fail; with GoAlone, if the second copy has failed; with End, if the copy is lost
	Copy    api.MirrorCopy `json:",omitzero"`  // with ShowCopy
	Status  MirrorStatus   `json:",omitzero"`  // with Report
}

// ProposalKind is a step of a mirror's primary. Other nodes may only ShowCopy and End.
type ProposalKind string

const (
	// Mount and GoAlone mark the second copy as stale, and begin a join of Mirror.Next. The primary needs one of these
	// two proposals before it acknowledges a write without the second copy.
	Mount   ProposalKind = "mount"
	GoAlone ProposalKind = "alone"
	EndJoin ProposalKind = "current" // the second copy is filled, and flushes wait for it
	Release ProposalKind = "release" // the primary has unmounted the volume
	Fail    ProposalKind = "fail"    // the primary cannot mount it
	End     ProposalKind = "end"     // the node has carried out api.MirrorUnfold, MirrorDelete or MirrorDrop
	// ShowCopy tells the leader about the node's copy, while the record is in doubt.
	ShowCopy ProposalKind = "copy"
	Report   ProposalKind = "report"
)

// Verdict answers a Proposal.
type Verdict struct {
	Refusal string      `json:",omitempty"`
	Mirror  *api.Mirror // the record afterwards; nil: there is none
	Version api.Version // of the state that has this record
}

// PlanProposal returns the changes for a proposal. It refuses with api.CodeConflict.
func PlanProposal(snap *api.Snapshot, p *Proposal, now time.Time) ([]api.Change, error) {
	m, err := api.Mirrors.Get(snap, p.Volume)
	if err != nil {
		return nil, err
	}
	if why := refusal(snap, m, p); why != "" {
		return nil, api.Errorf(api.CodeConflict, "%s", why)
	}
	var more []api.Change
	switch p.Kind {
	case Mount, GoAlone:
		if !m.Made { // from now on, the other nodes' plain copies are old
			r := Read(snap)
			r.abandon(r.edit(m.Volume), func(c *Copy) bool { return c.Node != p.Node && !c.Abandoned })
			more = r.changes()
		}
		goAlone(snap, m, p, now)
	case EndJoin:
		m.Current = true
		delete(m.Faults, m.Second.Node)
		status := StatusOf(snap, m)
		status.Equal = now
		more, _ = StatusRecords.Put(snap, m.Volume, &status) // no rule depends on it
	case Release:
		m.Mounted = api.MirrorSpec{}
	case Fail:
		m.Mounted = api.MirrorSpec{}
		blame(m, p.Node, p.Why, now)
	case End:
		if p.Why != "" { // nothing was unfolded, so the other copies are kept
			return Read(snap).restartMirror(m.Volume), nil
		}
		if m.Order = api.MirrorDrop; p.Node == m.Second.Node {
			m.Second = api.MirrorSide{}
		}
		m.Current, m.Mounted = false, api.MirrorSpec{}
	case ShowCopy:
		if m.Seen == nil {
			m.Seen = map[api.NodeID]api.MirrorCopy{}
		}
		m.Seen[p.Node] = p.Copy
	case Report:
		return StatusRecords.Put(snap, m.Volume, &p.Status)
	default:
		return nil, api.Errorf(api.CodeInvalid, "unknown proposal %q: upgrade all managers", p.Kind)
	}
	put, err := api.Mirrors.Put(snap, m.Volume, m)
	return append(put, more...), err
}

// refusal says why a proposal does not fit the record, or returns "".
func refusal(snap *api.Snapshot, m *api.Mirror, p *Proposal) string {
	if m == nil || m.ID != p.ID || m.Epoch != p.Epoch {
		return "the mirror has changed"
	}
	_, failed := m.Faults[p.Node]
	switch {
	case InDoubt(snap, m) != (p.Kind == ShowCopy):
		return "the cluster was recovered or restored"
	case p.Kind == ShowCopy, p.Kind == End && m.Order == api.MirrorDrop:
	case p.Node != m.Primary.Node:
		return "the primary is " + m.Primary.Hostname
	case p.Kind == Mount && m.Order != "" && m.Order != api.MirrorMount, p.Kind == End && m.Order != api.MirrorUnfold && m.Order != api.MirrorDelete:
		return "the leader has another order"
	case p.Kind == Mount && m.Current && failed && m.Faults[m.Second.Node].Why == "":
		return "the second copy may be the better one"
	case p.Kind == GoAlone && !m.Made, p.Kind == EndJoin && (m.Second.Node == "" || m.Mounted == api.MirrorSpec{}):
		return "the mirror is not mounted"
	}
	return ""
}

func goAlone(snap *api.Snapshot, m *api.Mirror, p *Proposal, now time.Time) {
	if p.Why != "" && m.Second.Node != "" {
		blame(m, m.Second.Node, p.Why, now)
	}
	if p.Kind == Mount {
		m.Mounted = p.Mounted
	}
	delete(m.Faults, p.Node)
	m.Epoch++
	m.Made, m.Since, m.Current, m.Second = true, m.Epoch, false, api.MirrorSide{}
	if n := snap.Nodes[m.Next]; n != nil && n.ID != p.Node {
		m.Second = api.MirrorSide{Node: n.ID, Hostname: n.Hostname}
	}
}

func blame(m *api.Mirror, node api.NodeID, why string, now time.Time) {
	const most = 500
	if m.Faults == nil {
		m.Faults = map[api.NodeID]api.MirrorFault{}
	}
	if why = why[:min(len(why), most)]; m.Faults[node].Why != why {
		m.Faults[node] = api.MirrorFault{Why: why, At: now}
	}
}
