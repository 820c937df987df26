package volume

import (
	"cmp"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// MirrorHealth is the part of a MirrorStatus that is stored in HealthRecords.
type MirrorHealth struct {
	Damage MirrorDamage `json:",omitzero"`
	// Hangs: the primary's disk finishes no request.
	Hangs bool `json:",omitempty"`
	// MustRemount: the primary's process is from version 0.4, and cannot grow while it is mounted.
	// Only daemons up to 0.6 report it. A later one asks for a new mount by itself.
	MustRemount bool          `json:",omitempty"`
	Cramped     MirrorCramped `json:",omitzero"`
}

// MirrorCramped says that a mirror could not grow to the size in its record.
type MirrorCramped struct {
	Size     int64  // of its images
	Hostname string // of a node whose disk lacks the room
}

// ActualSize returns the size that a mirror has, or is about to get. It is less than m.Size while a growth waits for room.
func ActualSize(snap *api.Snapshot, m *api.Mirror) int64 {
	return cmp.Or(healthOf(snap, m).Cramped.Size, m.Size)
}

// HealthRecord is a MirrorHealth, with the ID and the epoch of the mirror that it is about.
type HealthRecord struct {
	Mirror string
	Epoch  uint64
	MirrorHealth
}

// HealthRecords has a record for each mirror whose MirrorHealth is not zero, by the name of its volume.
var HealthRecords = api.RecordKind[HealthRecord]{Name: "mirror health", Shared: true}

// healthOf returns the health of a mirror. Only the damage and a lack of room outlast an epoch.
func healthOf(snap *api.Snapshot, m *api.Mirror) MirrorHealth {
	stored, _ := HealthRecords.Get(snap, m.Volume) // no decision about the data depends on it
	switch {
	case stored == nil || stored.Mirror != m.ID:
		return MirrorHealth{}
	case stored.Epoch != m.Epoch:
		return MirrorHealth{Damage: stored.Damage, Cramped: stored.Cramped}
	}
	return stored.MirrorHealth
}

func putHealth(snap *api.Snapshot, m *api.Mirror, health MirrorHealth) []api.Change {
	if health == (MirrorHealth{}) {
		return HealthRecords.Delete(snap, m.Volume)
	}
	put, _ := HealthRecords.Put(snap, m.Volume, &HealthRecord{m.ID, m.Epoch, health}) // a newer version's record stays as it is
	return put
}

// MirrorDamage is what a mirror's primaries have found wrong with its copies, apart from MirrorStatus.Differed.
type MirrorDamage struct {
	// DifferedFiles names some files of the last difference, as part of a sentence.
	DifferedFiles string `json:",omitempty"`
	// Repaired: a copy had an unreadable block, which the other copy has replaced.
	Repaired MirrorIncident `json:",omitzero"`
	// Unreadable: the primary could not read a block, and no current copy had it.
	Unreadable MirrorIncident `json:",omitzero"`
	// Overtaken: a stale copy had later writes than the primary, whose disk must have returned to a snapshot.
	Overtaken MirrorIncident `json:",omitzero"`
}

// MirrorIncident is the last damage of one kind.
type MirrorIncident struct {
	At       time.Time
	Hostname string // of the copy's node
	Files    string `json:",omitempty"` // like MirrorDamage.DifferedFiles
}
