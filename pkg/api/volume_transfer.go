package api

import (
	"cmp"
	"slices"
	"time"
)

// TransferKind says where the next content of a volume comes from.
type TransferKind string

const (
	TransferRestore TransferKind = "restore" // from a backup
	TransferMove    TransferKind = "move"    // from the node that has it
	TransferUse     TransferKind = "use"     // from an old copy, or from content that a restore has replaced
)

// TransferRequest starts to change the content or the node of volumes. If the node changes, the other volumes of
// their services go along.
type TransferRequest struct {
	Kind    TransferKind `json:"kind"`
	Volumes []string     `json:"volumes"`
	// Node is the target. Empty: a restore stays on the volume's node if that is available. Otherwise the leader
	// chooses a node that suits the services.
	Node string `json:"node,omitempty"`
	// From selects a copy by its node, if replicas have separate copies.
	From string `json:"from,omitempty"`

	// At or Backup selects the backup of a restore: the newest at that time, or one by a prefix of its ID.
	At     time.Time `json:"at,omitzero"`
	Backup string    `json:"backup,omitempty"`
	// Content is another volume whose content TransferUse gives to the one volume.
	Content string `json:"content,omitempty"`
	// Stack takes the place of Volumes in a restore. It allows only At beside it.
	Stack *StackRestore `json:"stack,omitempty"`

	DryRun bool `json:"dryRun,omitempty"` // only return the transfer; it has an ID only if it is running already
}

// TransferPhase is the progress of a transfer, in this order.
type TransferPhase string

const (
	TransferCopying    TransferPhase = "copying"    // into scratch volumes, while the tasks run
	TransferStopping   TransferPhase = "stopping"   // the tasks stop, and a move copies the rest
	TransferInstalling TransferPhase = "installing" // cannot be canceled any more
	TransferDone       TransferPhase = "done"       // the tasks may start
	TransferFailed     TransferPhase = "failed"     // or canceled; nothing has changed
)

// Ended reports whether the phase is a last one.
func (p TransferPhase) Ended() bool { return p == TransferDone || p == TransferFailed }

// Transfer is a restore, a move or a return to an old copy. The leader runs it, and a new leader continues it.
type Transfer struct {
	ID      string           `json:"id"`
	Kind    TransferKind     `json:"kind"`
	Phase   TransferPhase    `json:"phase"`
	Volumes []TransferVolume `json:"volumes"`
	To      NodeID           `json:"to"`
	ToName  string           `json:"toName"` // hostname
	// Stack is nil unless the transfer gives a stack the data of another one.
	Stack *StackTransfer `json:"stack,omitempty"`
	// Services are the names of the services that mount the volumes. With Stack, they are those of the stack.
	Services []string `json:"services,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Error    string   `json:"error,omitempty"` // why it failed, or why TransferInstalling is being repeated

	// Epoch is the Cluster.Epoch at the start. A transfer in a restored state may have ended long ago.
	Epoch uint64 `json:"epoch,omitempty"`

	Started  time.Time `json:"started"`
	Stopped  time.Time `json:"stopped,omitzero"` // when the tasks were told to stop
	Ended    time.Time `json:"ended,omitzero"`
	Progress Progress  `json:"progress,omitzero"` // only in responses
}

// Transfers has the transfers by their IDs.
var Transfers = RecordKind[Transfer]{Name: "transfer"}

// TargetOf returns the node that gets one of the transfer's volumes.
func (t *Transfer) TargetOf(v TransferVolume) NodeID { return cmp.Or(v.To, t.To) }

// TargetName returns the hostname of TargetOf.
func (t *Transfer) TargetName(v TransferVolume) string { return cmp.Or(v.ToName, t.ToName) }

// Targets returns the nodes that get volumes, each once. Only the restore of a stack can have several.
func (t *Transfer) Targets() []NodeID {
	targets := []NodeID{t.To}
	for _, v := range t.Volumes {
		if to := t.TargetOf(v); !slices.Contains(targets, to) {
			targets = append(targets, to)
		}
	}
	return targets
}

// TransferVolume is one volume of a Transfer.
type TransferVolume struct {
	Name     string `json:"name"`
	From     NodeID `json:"from,omitempty"` // has the current copy; empty: there is none
	FromName string `json:"fromName,omitempty"`
	Slots    []int  `json:"slots,omitempty"` // that use this copy
	Lost     bool   `json:"lost,omitempty"`  // the copy on From was lost at the start
	// To and ToName are set if the volume has another target than the transfer. See Transfer.TargetOf.
	To     NodeID `json:"to,omitempty"`
	ToName string `json:"toName,omitempty"`
	// Moved: the content comes from the current copy. Copied is the Granted.At of its first copy.
	Moved  bool      `json:"moved,omitempty"`
	Copied time.Time `json:"copied,omitzero"`
	// Mirrored: the volume is a mirror, and moves by a switch to a second copy on the target.
	Mirrored bool `json:"mirrored,omitempty"`
	InMirror bool `json:"inMirror,omitempty"` // the previous content is in a mirror

	Backup *VolumeBackup `json:"backup,omitempty"` // of a restore
	// Staged is the volume on the target that has the next content. Empty: the target's own copy is used.
	Staged string `json:"staged,omitempty"`
	// Kept is the volume that has the target's previous content. It is empty in the end if there was none.
	Kept string `json:"kept,omitempty"`
}

// TransferRef names a transfer by its ID, or a running one by one of its volumes.
type TransferRef struct {
	ID     string `json:"id,omitempty"`
	Volume string `json:"volume,omitempty"`
}

// VolumeHold keeps tasks away from a volume on some nodes. The orchestrator stops them, and the scheduler lets
// their successors wait.
type VolumeHold struct {
	Transfer string   `json:"transfer"` // ID
	Nodes    []NodeID `json:"nodes"`
	Reason   string   `json:"reason"` // names the work: "the move of blog_data to n3"
}

// VolumeHolds has the holds by the names of their volumes.
var VolumeHolds = RecordKind[VolumeHold]{Name: "volume hold"}

// HoldOn names the work that keeps t from node on, or returns "" if neither its service nor a volume is held there.
func (s *Snapshot) HoldOn(t *Task, on *Node) string {
	if work := s.TransferOn(t, on); work != "" || len(s.Records) == 0 || on == nil {
		return work
	}
	if v, err := s.ImportOn(t, on); err != nil {
		return err.Error()
	} else if v != nil {
		return v.String()
	}
	for i := range t.Spec.Mounts {
		if m := &t.Spec.Mounts[i]; m.NamedVolume() {
			mirror, err := Mirrors.Get(s, t.Fill(m.Source, on))
			if err != nil {
				return err.Error()
			}
			if mirror != nil && mirror.holds(on.ID) != "" {
				return mirror.holds(on.ID)
			}
		}
	}
	return ""
}

// TransferOn is HoldOn for restores and moves alone.
func (s *Snapshot) TransferOn(t *Task, on *Node) string {
	if len(s.Records) == 0 || on == nil {
		return ""
	}
	if hold := s.HoldOfService(t.ServiceID); hold != nil {
		return hold.Reason
	}
	for i := range t.Spec.Mounts {
		if m := &t.Spec.Mounts[i]; m.NamedVolume() {
			hold, err := VolumeHolds.Get(s, t.Fill(m.Source, on))
			if err != nil {
				return err.Error()
			}
			if hold != nil && slices.Contains(hold.Nodes, on.ID) {
				return hold.Reason
			}
		}
	}
	return ""
}
