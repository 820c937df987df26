package volume

import "time"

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
