// Package volume owns the record of each named volume: its owner, its backup policy, and which nodes have which
// generation of its data. The scheduler and the backups read these records, and Check keeps their rules in every
// commit.
//
//	volume.go      reads and writes the records; migrate.go makes them from the state of older versions
//	copies.go      follows tasks and nodes; generation.go follows the stamps beside the data
//	rejoin.go      copies on removed machines that join again; dispute.go has data that a restored state does not know
//	rewind.go      the age of a restored or recovered state
//	home.go        where a task has its data; standing.go says whether the task may start there
//	vanished.go    copies whose data has gone, and caches; retired.go finds the files of former mirrors
//	relocate.go    restores and moves; forget.go and departure.go give copies up
//	import.go      a volume gets the files of a directory or an anonymous volume; origin.go remembers that
//	policy.go      the one policy of a volume; retention.go says when its backups expire
//	no_files.go    the last backup with files of a volume that has none now
//	mirror.go      the record of a mirrored volume; mirror_phase.go says what each of its phases allows
//	               mirror_proposal.go has the changes that nodes ask for, and mirror_doubt.go those after a recovery
//	rules.go       what no commit may make worse
package volume

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/internal/decoded"
)

// The kinds of records, with their IDs.
var (
	volumeRecords   = api.RecordKind[Volume]{Name: "volume"}           // name
	BackupRecords   = api.RecordKind[api.VolumeBackup]{Name: "backup"} // ID of the snapshot
	TransferRecords = api.Transfers
)

// Volume is the record of a named volume that nodes do not share.
type Volume struct {
	Name string `json:"name"`
	// Owner is the stack that has set the policy. Without a policy, it is the stack that first used the volume.
	Owner    string            `json:"owner,omitempty"`
	Policy   *api.BackupPolicy `json:"policy,omitempty"`
	Promises []Promise         `json:"promises,omitempty"`
	Copies   []Copy            `json:"copies,omitempty"` // sorted by node and slot
}

// Copy is one slot's data on one node. Slots with a copy on the same node share a directory. Slot 0 stands for a
// volume that belongs to its node: its service is global, or its name depends on the node.
type Copy struct {
	api.VolumeCopy
	// Services are the services whose task in this slot has last used this copy, sorted.
	Services []api.ServiceID `json:"services,omitempty"`
	Content
	// Left is the time at which a restore or a move replaced the copy.
	Left time.Time `json:"left,omitzero"`
}

// Content describes the data of a copy. It is zero after an empty start, until Step gives it a generation.
type Content struct {
	Generation api.Generation `json:"generation,omitzero"`
	// Stamped: the node has reported the generation's stamp. If the stamp then disappears, so has the data.
	Stamped bool `json:"stamped,omitempty"`
	// Restored: the origin is a restore, or a return to earlier content. Base is the time of that content's backup.
	Restored bool      `json:"restored,omitempty"`
	Base     time.Time `json:"base,omitzero"`
	// Known is a number above Generation up to which a stamp tells nothing new about the slot. If the slot has started in
	// another slot's directory, it is the time of that start. For an abandoned copy, it is the newest generation that has
	// replaced the copy, or that was given up with it.
	Known uint64 `json:"joined,omitempty"`
}

// Records has the volumes of a state.
type Records struct {
	snap     *api.Snapshot
	byName   map[string]*Volume
	policies map[string]Wish
	stored   map[string][]*Volume
	mirrors  map[string]*api.Mirror
	err      error // of an unreadable record

	// These maps are built at their first use. They have the volumes by name.
	listed    map[string][]api.NodeID
	transfers map[string]*api.Transfer
	disputed  map[string]bool
	caches    map[string]bool
	retired   map[string][]RetiredCopy
}

var storedVolumes = decoded.Records[Volume]{Kind: volumeRecords}

// Read returns the records of a state, with everything that its tasks, nodes and services have changed since the
// records were stored.
func Read(snap *api.Snapshot) *Records {
	r := &Records{snap: snap, byName: map[string]*Volume{}, disputed: map[string]bool{}}
	r.stored, r.err = storedVolumes.Of(snap)
	migrated := snap.Cluster != nil && snap.Cluster.VolumesRecorded && r.err == nil
	if migrated {
		for name, stored := range r.stored {
			r.byName[name] = stored[0].clone()
		}
	} else {
		r.readCluster()
	}
	r.followMirrors()
	r.followTasks()
	r.followPolicies()
	if !migrated {
		r.finishMigration()
	}
	r.followStamps()
	r.followLosses()
	return r
}

func (v *Volume) clone() *Volume {
	next := *v
	next.Promises, next.Copies = slices.Clone(v.Promises), slices.Clone(v.Copies)
	return &next
}

// Get returns a volume. The volume is empty if the state knows nothing about it.
func (r *Records) Get(name string) *Volume { return cmp.Or(r.byName[name], &Volume{Name: name}) }

// All returns the volumes, sorted by name.
func (r *Records) All() []*Volume { return api.Sorted(r.byName) }

// edit returns a volume for changes, and adds it if necessary.
func (r *Records) edit(name string) *Volume {
	r.byName[name] = r.Get(name)
	return r.byName[name]
}

// Transfer returns the running restore or move of a volume, or nil.
func (r *Records) Transfer(name string) *api.Transfer {
	if r.transfers == nil {
		r.transfers = map[string]*api.Transfer{}
		for _, t := range runningTransfers(r.snap) {
			for _, v := range t.Volumes {
				r.transfers[v.Name], r.transfers[v.Staged], r.transfers[v.Kept] = t, t, t
			}
		}
		delete(r.transfers, "")
	}
	return r.transfers[name]
}

func runningTransfers(snap *api.Snapshot) []*api.Transfer {
	all, _ := TransferRecords.All(snap) // the backups report an unreadable record
	return slices.DeleteFunc(api.Sorted(all), func(t *api.Transfer) bool { return t.Phase.Ended() })
}

// Step is the leader's planner. It stores what Read has found, and gives new copies their generations.
func Step(snap *api.Snapshot, now time.Time) []api.Change {
	r := Read(snap)
	for _, v := range r.byName {
		r.beginGenerations(v, now)
		r.renumberJoined(v)
		r.closePromises(v, now)
	}
	imports := r.stepImports()
	return append(imports, r.changes()...)
}

// PlanRecord stores what Read has found.
func PlanRecord(snap *api.Snapshot) []api.Change { return Read(snap).changes() }

// changes stores the records, and fills Cluster.Volumes from them.
func (r *Records) changes() (changes []api.Change) {
	next := *r.snap.Cluster
	next.Volumes = r.copies()
	err := r.err
	if err == nil {
		changes, err = r.recordChanges()
	}
	next.VolumesRecorded = err == nil // only a newer version's record cannot be written: Cluster.Volumes then takes over
	if next.VolumesRecorded != r.snap.Cluster.VolumesRecorded || !slices.Equal(next.Volumes, r.snap.Cluster.Volumes) {
		changes = append(changes, api.Change{Cluster: &next}) // last: the leader may commit only a prefix
	}
	return changes
}

func (r *Records) recordChanges() (changes []api.Change, _ error) {
	for _, v := range r.All() {
		v.noteSuccessors()
		stored := r.stored[v.Name]
		switch {
		case len(v.Copies) == 0 && v.Policy == nil && len(v.Promises) == 0:
			changes = append(changes, volumeRecords.Delete(r.snap, v.Name)...)
		case stored == nil || !reflect.DeepEqual(v, stored[0]):
			put, err := volumeRecords.Put(r.snap, v.Name, v)
			if err != nil {
				return nil, err
			}
			changes = append(changes, put...)
		}
	}
	return changes, nil
}
