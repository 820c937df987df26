package volume

import (
	"strings"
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
	Why     string         `json:",omitempty"` // with Fail; with GoAlone, if the second copy has failed; with End, if the copy is lost; with Release, the volume's holders
	Copy    api.MirrorCopy `json:",omitzero"`  // with ShowCopy and Rejoin
	Status  MirrorStatus   `json:",omitzero"`  // with Report
	// Plain is the generation in the stamp of the plain volume from which the first copy was made; zero if that had no
	// stamp. It counts only with the first Mount.
	Plain *api.Generation `json:",omitempty"`
}

// ProposalKind is a step of a mirror's primary. Other nodes may only ShowCopy, Rejoin, Unlink and End.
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
	// Rejoin shows that a machine which was removed and has joined again still has the current second copy.
	Rejoin ProposalKind = "rejoin"
	// Unlink tells the leader that the second copy has lost its link, while the primary's daemon is away.
	Unlink ProposalKind = "unlink"
	Report ProposalKind = "report"
)

// maxProposedText limits each text of a proposal, in bytes.
const maxProposedText = 4096

// Bounded returns the proposal with long texts cut. All nodes get the records that are made from it.
func (p Proposal) Bounded() *Proposal {
	damage := &p.Status.Damage
	texts := []*string{&p.Why, &p.Mounted.Volume, &p.Copy.ID, &p.Status.Obstacle, &p.Status.Cramped.Hostname, &damage.DifferedFiles}
	for _, incident := range []*MirrorIncident{&damage.Repaired, &damage.Unreadable, &damage.Overtaken} {
		texts = append(texts, &incident.Hostname, &incident.Files)
	}
	for _, text := range texts {
		if len(*text) > maxProposedText {
			*text = strings.ToValidUTF8((*text)[:maxProposedText], "")
		}
	}
	return &p
}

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
		applyGoAlone(snap, m, p, now)
	case EndJoin:
		m.Current = true
		delete(m.Faults, m.Second.Node)
		if status := StatusOf(snap, m); status.Equal.IsZero() { // a later join compares only what has changed
			status.Equal = now
			more, _ = putStatus(snap, m, status) // no rule depends on it
		}
	case Release:
		m.Mounted = api.MirrorSpec{}
	case Fail:
		m.Mounted = api.MirrorSpec{}
		addFault(m, p.Node, p.Why, now)
	case End:
		if p.Why != "" { // nothing was unfolded, so the other copies are kept
			return Read(snap).restartMirror(m.Volume), nil
		}
		if m.Order == api.MirrorDelete {
			more = PlanDeleted(snap, m.Volume, p.Node)
		}
		applyEnd(m, p.Node)
	case ShowCopy:
		if m.Seen == nil {
			m.Seen = map[api.NodeID]api.MirrorCopy{}
		}
		m.Seen[p.Node] = p.Copy
	case Rejoin:
		m.Second.Node = p.Node
	case Unlink:
		status := StatusOf(snap, m)
		status.Unlinked = true
		return putStatus(snap, m, status)
	case Report:
		return putStatus(snap, m, p.Status)
	default:
		return nil, api.Errorf(api.CodeInvalid, "unknown proposal %q: upgrade all managers", p.Kind)
	}
	put, err := api.Mirrors.Put(snap, m.Volume, m)
	return append(put, more...), err
}

// refusal says why a proposal does not fit the record, or returns "".
func refusal(snap *api.Snapshot, m *api.Mirror, p *Proposal) string {
	switch {
	case m == nil || m.ID != p.ID || m.Epoch != p.Epoch:
		return "the mirror has changed"
	case InDoubt(snap, m) != (p.Kind == ShowCopy): // ShowCopy is the only proposal in doubt, and counts only then
		return "the cluster was recovered or restored"
	case p.Kind == ShowCopy:
		return ""
	case p.Kind == End && m.Order == api.MirrorDrop && p.Why == "":
		return ""
	case p.Kind == Unlink && p.Node == m.Second.Node:
		return ""
	case p.Kind == Rejoin:
		if !MayRejoin(snap, m, p.Node, p.Copy) {
			return "the node does not have the current second copy"
		}
		return ""
	case p.Node != m.Primary.Node:
		return "the primary is " + m.Primary.Hostname
	case p.Kind == Mount && !m.Made && p.Plain != nil && Read(snap).awaitsMoreThan(m, *p.Plain):
		return "the plain volume has lost its data"
	}
	return refusalOfPrimary(snap, m, p.Kind)
}

// refusalOfPrimary says why the primary may not take a step, or returns "".
func refusalOfPrimary(snap *api.Snapshot, m *api.Mirror, kind ProposalKind) string {
	const otherOrder, notMounted = "the leader has another order", "the mirror is not mounted"
	switch kind {
	case Mount:
		if m.Order != "" && m.Order != api.MirrorMount {
			return otherOrder
		}
		onlyPrimaryFailed := HasFailed(m, m.Primary.Node) && !HasFailed(m, m.Second.Node)
		if m.Current && onlyPrimaryFailed && snap.Nodes[m.Second.Node] != nil {
			return "the second copy may be the better one"
		}
	case End:
		if m.Order != api.MirrorUnfold && m.Order != api.MirrorDelete {
			return otherOrder
		}
	case GoAlone:
		if !m.Made {
			return notMounted
		}
	case EndJoin:
		if m.Second.Node == "" || !IsMounted(m) {
			return notMounted
		}
	}
	return ""
}

// MayRejoin reports whether a node takes the place of the second copy's removed node. The hostname alone proves
// nothing, because the machine may be new. So the node's note must be that of a current copy.
func MayRejoin(snap *api.Snapshot, m *api.Mirror, id api.NodeID, note api.MirrorCopy) bool {
	n := snap.Nodes[id]
	if n == nil || id == m.Primary.Node {
		return false
	}
	replacesSecond := snap.Nodes[m.Second.Node] == nil && n.Hostname == m.Second.Hostname
	return m.Current && replacesSecond && note.Cluster == m.Cluster && HasAllWrites(m, note)
}

// HasAllWrites reports whether a note is that of a whole copy from the mirror's last join, or from a later epoch.
func HasAllWrites(m *api.Mirror, note api.MirrorCopy) bool {
	return note.ID == m.ID && note.Whole && note.Epoch >= m.Since
}

// applyGoAlone changes m for Mount or GoAlone: the second copy is stale, and a join of m.Next begins.
func applyGoAlone(snap *api.Snapshot, m *api.Mirror, p *Proposal, now time.Time) {
	if p.Why != "" && m.Second.Node != "" {
		addFault(m, m.Second.Node, p.Why, now)
	}
	if p.Kind == Mount {
		m.Mounted = p.Mounted
	}
	delete(m.Faults, p.Node)
	m.Epoch++
	m.Since = m.Epoch
	m.Made = true
	m.Current = false
	m.Second = api.MirrorSide{}
	if n := snap.Nodes[m.Next]; n != nil && n.ID != p.Node {
		m.Second = api.MirrorSide{Node: n.ID, Hostname: n.Hostname}
	}
}

// applyEnd changes m after a node has ended its copy: the other nodes are to delete theirs.
func applyEnd(m *api.Mirror, node api.NodeID) {
	m.Order = api.MirrorDrop
	m.Current = false
	m.Mounted = api.MirrorSpec{}
	if node == m.Second.Node {
		m.Second = api.MirrorSide{}
	}
}

// addFault adds a node's fault to m. A repeated fault keeps its first time.
func addFault(m *api.Mirror, node api.NodeID, why string, now time.Time) {
	const maxLength = 500
	why = why[:min(len(why), maxLength)]
	if m.Faults == nil {
		m.Faults = map[api.NodeID]api.MirrorFault{}
	}
	if m.Faults[node].Why != why {
		m.Faults[node] = api.MirrorFault{Why: why, At: now}
	}
}
