package api

import "time"

// VolumesRequest lists named volumes. Without names it selects all.
type VolumesRequest struct {
	Names []string `json:"names,omitempty"`
	Sizes bool     `json:"sizes,omitempty"` // ask the nodes for the sizes
}

// VolumeList is sorted by name and node.
type VolumeList struct {
	Volumes []VolumeEntry `json:"volumes"`
}

// CopyState says what a node's copy of a volume is good for.
type CopyState string

const (
	CopyCurrent CopyState = "current" // tasks use it, or would
	CopyLost    CopyState = "lost"    // current, but its node is down or removed, or no longer has the data
	CopyOld     CopyState = "old"     // replaced by a restore or a move, or forgotten: no task uses it
	CopyShared  CopyState = "shared"  // the same on every node
	CopyNone    CopyState = "none"    // no node has the volume, but a store has backups
	CopyMirror  CopyState = "mirror"  // the second copy of a mirrored volume, with every acknowledged write
	CopyJoining CopyState = "joining" // the same, while it is being filled
)

// VolumeEntry is a row of `orch volume ls`: one node's copy of a volume.
type VolumeEntry struct {
	Name   string    `json:"name"`
	Node   string    `json:"node,omitempty"` // hostname
	State  CopyState `json:"state"`
	Bytes  int64     `json:"bytes"`            // on disk; -1: unknown
	UsedBy []string  `json:"usedBy,omitempty"` // services
	// NodeDown: the state is CopyLost only because the node is down. The data may well be there when it returns.
	NodeDown bool `json:"nodeDown,omitempty"`
	// MirrorAtRest is set for a primary with a current second copy if the leader plans no change of either.
	MirrorAtRest bool `json:"mirrorAtRest,omitempty"`
	// Generation is the Number of the copy's Generation; 0 if no task has used the copy.
	Generation uint64 `json:"generation,omitempty"`

	Policy     *BackupPolicy `json:"policy,omitempty"`
	LastBackup time.Time     `json:"lastBackup,omitzero"`
	Verified   time.Time     `json:"verified,omitzero"`  // the last successful test restore
	Problem    string        `json:"problem,omitempty"`  // with its backups, or a transfer that has just failed
	Transfer   string        `json:"transfer,omitempty"` // describes a restore or move in progress
	Mirror     string        `json:"mirror,omitempty"`   // describes the copy's part in a mirror

	// BackupEmpty is set if the last backup has neither files nor a dump. BackupWarning is that backup's warning.
	BackupEmpty   bool   `json:"backupEmpty,omitempty"`
	BackupWarning string `json:"backupWarning,omitempty"`
}

// VolumeRequest names a volume.
type VolumeRequest struct {
	Volume string `json:"volume"`
}

// VolumeBackup is a complete backup of one node's copy of a volume.
type VolumeBackup struct {
	ID     string `json:"id"` // of restic's snapshot
	Volume string `json:"volume"`
	Store  string `json:"store"`
	Node   string `json:"node"` // hostname
	Slot   int    `json:"slot"` // the lowest one that used the copy; 0: a global service
	// At is the stated time: the backup has every write that was acknowledged before it. Volumes that were taken
	// together have the same Set.
	At  time.Time `json:"at"`
	Set string    `json:"set"`

	Dump   DumpKind `json:"dump,omitempty"`   // empty: files
	Digest string   `json:"digest,omitempty"` // SHA-256 of a dump, in hex

	Bytes     int64         `json:"bytes"`               // of the files or the dump, holes included
	DiskBytes int64         `json:"diskBytes,omitempty"` // that the volume took on its disk
	Added     int64         `json:"added"`               // bytes that the store did not have yet
	Pause     time.Duration `json:"pause,omitempty"`     // of the volume's tasks
	Imported  bool          `json:"imported,omitempty"`  // found in the store when it was added; never expires
	// Pinned: the last backup before the volume started empty, or with BeforeRestore got other content; never expires.
	Pinned        bool `json:"pinned,omitempty"`
	BeforeRestore bool `json:"beforeRestore,omitempty"`

	// Backups of versions before 0.4 lack the following fields.

	Cluster    string     `json:"cluster,omitempty"` // the ID of the cluster that made the backup
	Generation Generation `json:"generation,omitzero"`
	// Keep is the policy's keep when the backup was made. A list has the keep that applies now, and 0 for a backup
	// that never expires.
	Keep time.Duration `json:"keep,omitempty"`
	// Thinned replaces Keep if the policy's thinning drops the backup earlier.
	Thinned time.Duration `json:"thinned,omitempty"`
	// Outage is the sum of the times in which the copy's backups were overdue, up to this backup.
	Outage time.Duration `json:"outage,omitempty"`
	// DumpedBy is a digest of the command that has written a custom dump.
	DumpedBy string `json:"dumpedBy,omitempty"`
	// Discarded: an admin has deleted the backup, but the store still has its data.
	Discarded bool `json:"discarded,omitempty"`

	// Backups of versions before 0.6 lack the following fields.

	// VolumeEmpty: the volume had no files. A dump then has data that the database keeps elsewhere. See HadNoFiles.
	VolumeEmpty bool `json:"volumeEmpty,omitempty"`
	// Warning says what the backup could not save exactly.
	Warning string `json:"warning,omitempty"`
	// LastWithFiles is set only in lists. The backup does not expire, because the later ones have no files.
	LastWithFiles bool `json:"lastWithFiles,omitempty"`
}

// HadNoFiles reports whether the volume had no files at the time of the backup. An older version has recorded only the
// size, which may be unknown for an imported backup.
func (b *VolumeBackup) HadNoFiles() bool {
	hasSizeOfFiles := b.Dump == "" && !b.Imported
	return b.VolumeEmpty || (hasSizeOfFiles && b.Bytes == 0)
}

// IsEmpty reports whether the backup has neither files nor a dump.
func (b *VolumeBackup) IsEmpty() bool { return b.Dump == "" && b.HadNoFiles() }

// ExpireRequest shortens the life of a volume's backups.
type ExpireRequest struct {
	Volume string `json:"volume"`
	// Keep applies to all backups that can expire, together with the policy's thinning. 0: the policy's keep.
	Keep     time.Duration `json:"keep,omitempty"`
	Imported bool          `json:"imported,omitempty"` // Keep also applies to imported backups
	// Backups are prefixes of IDs. If there are any, exactly these backups are deleted, also if they never expire.
	Backups []string `json:"backups,omitempty"`
	DryRun  bool     `json:"dryRun,omitempty"`
}

// ExpiredBackups answers an ExpireRequest.
type ExpiredBackups struct {
	Deleted   int       `json:"deleted"`
	First     time.Time `json:"first,omitzero"` // of the deleted backups
	Last      time.Time `json:"last,omitzero"`
	Shortened int       `json:"shortened"` // backups that stay, but will expire earlier
	Left      int       `json:"left"`
	Warnings  []string  `json:"warnings,omitempty"`
}

// VolumeBackups lists backups, oldest first.
type VolumeBackups struct {
	Backups []VolumeBackup `json:"backups"`
}

// BackUpRequest backs up a volume now, with the other volumes of its services that have a policy.
type BackUpRequest struct {
	Volume string `json:"volume"`
	Store  string `json:"store,omitempty"` // empty: of the volume's policy, or else the only store
}

// Progress is a step of work on volumes.
type Progress struct {
	Step  string `json:"step"`            // for the user
	Done  int64  `json:"done,omitempty"`  // bytes
	Total int64  `json:"total,omitempty"` // 0: unknown
}

// BackupProgress is a response of a running backup. The last one has the backups. An error follows it if they
// lack data that they should have.
type BackupProgress struct {
	Progress
	Backups  []VolumeBackup `json:"backups,omitempty"`
	Warnings []string       `json:"warnings,omitempty"`
	// Torn has snapshots that look like backups but are none, and that the node's login cannot delete. The IDs may be
	// short. Only nodes send the field, also before an error.
	Torn []string `json:"torn,omitempty"`
}

// RemoveVolumeRequest deletes a volume that no service uses, or old copies of one that is in use.
type RemoveVolumeRequest struct {
	Volume  string `json:"volume"`
	Node    string `json:"node,omitempty"`    // only this node's copy
	Backups bool   `json:"backups,omitempty"` // delete its backups too
}

// RemovedVolume says what was deleted.
type RemovedVolume struct {
	Nodes    []string `json:"nodes,omitempty"` // hostnames
	Backups  int      `json:"backups,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// CancelCallRequest ends a backup or a test restore. Without it, the work goes on for a minute after its client has
// gone, so that the client can come back.
type CancelCallRequest struct {
	Call string `json:"call"` // the ID that the client has given its call
}
