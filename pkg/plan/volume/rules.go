package volume

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Check refuses changes whose resulting state breaks one of these rules, unless the state before breaks it in the same
// way:
//
//   - No task goes on with a copy that is not current.
//   - A running restore or move is still possible, and leaves no two replicas on one directory.
//   - No volume is restored or moved while it waits for the files of an import.
//   - No backup loses its protection.
//
// Reports of tasks and nodes are facts, and a recovery of the cluster is healing. Check refuses neither.
func Check(before *api.Snapshot, changes []api.Change, consent Consent) error {
	if err := checkImports(before, changes); err != nil {
		return err
	}
	places, backups := concerns(before, changes)
	if !places && !backups || before.Cluster == nil {
		return nil
	}
	after := before.With(changes)
	if after.Cluster.Epoch != before.Cluster.Epoch {
		return nil
	}
	was, is := Read(before), Read(after)
	if backups && consent != MayLoseBackups {
		if err := checkBackups(was, is, changes); err != nil {
			return err
		}
	}
	return cmp.Or(checkTransfers(was, is), checkTasks(was, is))
}

// Consent says whether a commit may take protection from backups.
type Consent bool

const (
	NoConsent Consent = false
	// MayLoseBackups is for an admin's command that says so, and for the records of backups whose data has gone.
	MayLoseBackups Consent = true
)

type consentKey struct{}

// WithConsent returns the context for commits with MayLoseBackups.
func WithConsent(ctx context.Context) context.Context {
	return context.WithValue(ctx, consentKey{}, MayLoseBackups)
}

// ConsentOf returns the consent of a commit's context.
func ConsentOf(ctx context.Context) Consent {
	consent, _ := ctx.Value(consentKey{}).(Consent)
	return consent
}

// concerns reports whether changes can affect the places of data and tasks, and the backups.
func concerns(before *api.Snapshot, changes []api.Change) (places, backups bool) {
	for _, c := range changes {
		switch {
		case c.Record != nil:
			backups = backups || c.Record.Kind == BackupRecords.Name || c.Record.Kind == volumeRecords.Name
		case c.Cluster != nil:
			places = places || before.Cluster != nil && !slices.Equal(c.Cluster.Volumes, before.Cluster.Volumes)
		case c.Node != nil:
			old := before.Nodes[c.Node.ID]
			places = places || old != nil && (c.Delete || old.Availability != c.Node.Availability || old.Role != c.Node.Role || !reflect.DeepEqual(old.Labels, c.Node.Labels))
		case c.Service != nil:
			places = places || len(c.Service.Spec.Task.Mounts) > 0 && len(TransferRecords.Encoded(before)) > 0
		}
	}
	return places, backups
}

// checkTasks refuses to leave a task on a copy that is given up.
func checkTasks(was, is *Records) error {
	known := was.strays()
	for _, u := range is.strays() {
		if !slices.ContainsFunc(known, func(o use) bool { return o.place == u.place }) {
			return api.Errorf(api.CodeConflict, "task %s would go on with a copy of volume %s on node %s that is no longer current, and its writes would be lost: "+
				"stop the service first, or drain the node", is.snap.TaskName(u.task), u.volume, is.snap.Nodes[u.node].Hostname)
		}
	}
	return nil
}

// strays returns the uses of abandoned copies by tasks that nothing is going to stop.
func (r *Records) strays() []use {
	uses, _ := r.uses()
	return slices.DeleteFunc(uses, func(u use) bool {
		n, c := r.snap.Nodes[u.node], r.Get(u.volume).find(u.node, u.slot)
		stays := u.task.IsActive() && n.State == api.NodeReady && n.Availability != api.AvailabilityDrain
		return !stays || c == nil || !c.Abandoned
	})
}

// checkBackups refuses to shorten the life of a backup, or to delete a backup that has not expired.
func checkBackups(was, is *Records, changes []api.Change) error {
	touched := map[string]bool{}
	for _, c := range changes {
		switch r := c.Record; {
		case r != nil && r.Kind == volumeRecords.Name:
			touched[r.ID] = true
		case r != nil && r.Kind == BackupRecords.Name:
			if old, _ := BackupRecords.Get(was.snap, r.ID); old != nil {
				touched[old.Volume] = true
			}
		}
	}
	all, err := Backups(was.snap)
	for _, name := range api.SortedKeys(touched) {
		if b := unprotected(was, is, all[name]); b != nil {
			return api.Errorf(api.CodeConflict, "backup %.12s of volume %s would be deleted before its time: only `orch volume expire %s` does that", b.ID, name, shell.Word(name))
		}
	}
	return err
}

// unprotected returns the first of a volume's backups that has lost its protection, or nil.
func unprotected(was, is *Records, backups []*api.VolumeBackup) *api.VolumeBackup {
	if len(backups) == 0 {
		return nil
	}
	old, next := was.Get(backups[0].Volume), is.Get(backups[0].Volume)
	before, after := BackupRecords.Encoded(was.snap), BackupRecords.Encoded(is.snap)
	for _, b := range backups {
		now := b
		if after[b.ID] != before[b.ID] {
			now, _ = BackupRecords.Get(is.snap, b.ID)
		}
		switch {
		case b.Discarded:
		case now == nil:
			if newestOfSeries(backups, b).At.Sub(b.At) <= old.Keep(b) {
				return b
			}
		case now.Discarded, b.Pinned && !now.Pinned:
			return b
		case old.Policy != nil && next.Keep(now) < old.Keep(b), next.promised(now) < old.promised(b):
			return b
		}
	}
	return nil
}

func newestOfSeries(backups []*api.VolumeBackup, of *api.VolumeBackup) *api.VolumeBackup {
	for _, b := range slices.Backward(backups) {
		if SameSeries(b, of) {
			return b
		}
	}
	return of
}
