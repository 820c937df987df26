package api

import (
	"slices"
	"time"
)

// BackupKeyRequest asks for the key of new backups. It is created if there is none.
type BackupKeyRequest struct {
	Rotate bool `json:"rotate,omitempty"` // create a new key
}

// BackupKey decrypts the backups made from now on.
type BackupKey struct {
	Key  string `json:"key"`
	Made bool   `json:"made,omitempty"` // the key is new
}

// RestoreRequest makes this node the only manager of the cluster in a backup.
type RestoreRequest struct {
	Key           string `json:"key"`
	AdvertiseAddr string `json:"advertiseAddr,omitempty"` // empty: the address of the default route
	Force         bool   `json:"force,omitempty"`         // even if managers of the cluster answer
	// Rehearse makes the cluster a Rehearsal.
	Rehearse bool `json:"rehearse,omitempty"`
	// Isolate keeps the tasks of the rehearsal from calling the outside. It needs Rehearse. That is also the default,
	// except in a daemon of 0.6.0.
	Isolate bool `json:"isolate,omitempty"`
	// AllowOutside lets the tasks of the rehearsal call the outside, unless Isolate is set.
	AllowOutside bool `json:"allowOutside,omitempty"`
	CACredentials
}

// RestoreFromStoreRequest restores a cluster from a state that its leader saved in a store. Key is the store's.
type RestoreFromStoreRequest struct {
	RestoreRequest
	Store   StoreLocation `json:"store"`
	Cluster string        `json:"cluster,omitempty"` // a prefix of its ID; needed if the store has several
	At      time.Time     `json:"at,omitzero"`       // selects the newest state at that time
	// Epoch selects among clusters with one ID.
	Epoch *uint64 `json:"epoch,omitempty"`
}

// RestoredCluster says what is left to do after a restore.
type RestoredCluster struct {
	Saved      time.Time `json:"saved"` // when the state was saved
	Rehearsal  bool      `json:"rehearsal,omitempty"`
	Isolated   bool      `json:"isolated,omitempty"`
	CanIsolate bool      `json:"canIsolate,omitempty"` // see For06
	// Lost are the former nodes that are no members any more: the managers, and the workers that did not answer.
	Lost []LostNode `json:"lost,omitempty"`
	// Volumes were only on lost nodes, are needed by tasks, and have a backup. Unsaved ones have none.
	Volumes []string `json:"volumes,omitempty"`
	Unsaved []string `json:"unsaved,omitempty"`
	// Images has the images that were in no registry, with the services that use them.
	Images   map[string][]string `json:"images,omitempty"`
	Warnings []string            `json:"warnings,omitempty"`
}

// LostNode is a former node. Constraints may need its labels on the node that replaces it.
type LostNode struct {
	Hostname string            `json:"hostname"`
	Labels   map[string]string `json:"labels,omitempty"`
}

// Group describes a manager's Raft group.
type Group struct {
	// Epoch numbers the cluster's Raft groups; the first has 0. A recovery from a single manager or
	// a backup starts a new group. Its epoch is the time in seconds since 1970, or the previous
	// epoch plus one if that is greater.
	Epoch  uint64 `json:"epoch"`
	Leader NodeID `json:"leader,omitempty"` // as the manager knows it; empty: none
	Term   uint64 `json:"term"`             // of the newest log entry
	Last   Index  `json:"last"`             // index of the newest log entry

	Protocol ProtocolNumber `json:"protocol,omitempty"` // the manager's
}

// NewerThan reports whether g's log has entries that o's lacks.
func (g Group) NewerThan(o Group) bool {
	return g.Term > o.Term || g.Term == o.Term && g.Last > o.Last
}

// Survey shows what a recovery from this manager alone would keep and lose.
type Survey struct {
	Epoch uint64 `json:"epoch"`
	// Last is the newest entry of the log, which is kept. Entries after Committed may or may not
	// have been acknowledged to clients. Committed is 0 if the manager has seen no leader since its start.
	Last      Index             `json:"last"`
	Committed Index             `json:"committed"`
	Written   time.Time         `json:"written,omitzero"`    // time of Last, if the log has it
	Managers  []SurveyedManager `json:"managers"`            // the others of the group
	Objection string            `json:"objection,omitempty"` // why not to recover; empty: no objection
	Volumes   []VolumeCopy      `json:"volumes,omitempty"`   // whose current copy is on another manager
	Mirrors   []MirrorAdvice    `json:"mirrors,omitempty"`   // for those with a copy on another manager
	// Databases has a message for each database whose files are on another manager, in a bind mount or an anonymous
	// volume. The message says how the database can go on without that manager.
	Databases []string `json:"databases,omitempty"`
}

// Gone reports whether the recovery would remove the node: it is one of the other managers.
func (s *Survey) Gone(id NodeID) bool {
	return slices.ContainsFunc(s.Managers, func(m SurveyedManager) bool { return m.Node == id })
}

// SurveyedManager is another manager of the group.
type SurveyedManager struct {
	Node    NodeID `json:"node"`
	Name    string `json:"name"`
	Addr    string `json:"addr"`
	Answers bool   `json:"answers"`
	Group   Group  `json:"group"` // if the manager answers
}

// RecoverRequest makes this manager the only one of its cluster.
type RecoverRequest struct {
	Force   bool       `json:"force,omitempty"`   // despite an objection
	Volumes VolumeFate `json:"volumes,omitempty"` // of volumes that exist only on the other managers
}
