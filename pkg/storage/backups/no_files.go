package backups

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A volume without files may be new, or its program may write elsewhere, or its files were deleted. Only the first is
// harmless. So its backups are a problem if it belongs to a database, or if an earlier backup has files.

// acceptsNoFiles reports whether the service with a volume's policy says that the volume may be empty.
func (c *catalog) acceptsNoFiles(name string) bool {
	p, has := c.policies[name]
	return has && risk.AcceptsEmptyBackups(p.Service, name)
}

// isOfDatabase reports whether a volume is meant to have the files of a database.
func (c *catalog) isOfDatabase(name string) bool {
	if c.policies[name].Dump != nil {
		return true
	}
	if c.databases == nil {
		c.databases = database.Read(c.snap, nil)
	}
	return slices.ContainsFunc(c.users[name], func(u user) bool {
		if data, isServer := database.RecognizeService(&u.Spec).Files(); isServer && data.Mount == u.mount {
			return true
		}
		isMeant := func(m *database.Misplaced) bool { return m.Mount.Target == u.mount.Target }
		return slices.ContainsFunc(c.databases.MisplacedOf(u.Service), isMeant)
	})
}

// newestOfCopy returns the newest backup with a copy's key, or nil. It leaves out the backups of other clusters.
func (c *catalog) newestOfCopy(one *volumeCopy) *api.VolumeBackup {
	key := one.key()
	for _, b := range slices.Backward(c.backups[one.volume]) {
		if !b.Discarded && !c.isForeign(b) && keyOf(b) == key {
			return b
		}
	}
	return nil
}

// lastWithFiles returns the backups of a volume that do not expire, because the later ones of their copies have no files.
func (c *catalog) lastWithFiles(name string) (kept []*api.VolumeBackup) {
	if _, has := c.policies[name]; !has || c.acceptsNoFiles(name) {
		return nil
	}
	seen := map[string]bool{}
	for _, newest := range slices.Backward(c.backups[name]) {
		if newest.Discarded || c.isForeign(newest) || seen[keyOf(newest)] {
			continue
		}
		seen[keyOf(newest)] = true
		if b := volume.LastWithFiles(c.snap, newest); b != nil {
			kept = append(kept, b)
		}
	}
	return kept
}

// worryingBackup returns a copy's newest backup, if it is a problem that the volume had no files then. Otherwise it
// returns nil. A backup from before a restore or an empty start says nothing about today's content.
func (c *catalog) worryingBackup(one *volumeCopy) *api.VolumeBackup {
	b := c.newestOfCopy(one)
	if b == nil || !b.HadNoFiles() || c.acceptsNoFiles(one.volume) {
		return nil
	}
	if b.Generation.Origin != one.content().Generation.Origin {
		return nil
	}
	if !c.isOfDatabase(one.volume) && volume.LastWithFiles(c.snap, b) == nil {
		return nil
	}
	return b
}

// planGrace gives the last backup with files a whole keep from the return of files on. The new files may be only one
// upload, or a new database, and the user must have time to restore the old ones. previous, the backup before next, may be nil.
func (c *catalog) planGrace(previous, next *api.VolumeBackup) ([]api.Change, error) {
	if previous == nil || next.HadNoFiles() {
		return nil, nil
	}
	kept := volume.LastWithFiles(c.snap, previous)
	if !slices.Contains(c.lastWithFiles(next.Volume), kept) || kept.Pinned || kept.Imported {
		return nil, nil
	}
	longer := *kept
	longer.Keep = max(kept.Keep, next.At.Sub(kept.At).Round(time.Second)+c.policies[next.Volume].Keep)
	longer.Thinned = 0
	return backupRecords.Put(c.snap, kept.ID, &longer)
}

// filesPause is the least time between an empty backup and the extra one that follows the return of files.
const filesPause = 30 * time.Second

// pauseAfter returns the least time between an empty backup and an extra one. If the backup just before was empty too,
// the node may be reporting files that are gone. The next backup then waits for a fresh report.
func (c *catalog) pauseAfter(b *api.VolumeBackup) time.Duration {
	var previous *api.VolumeBackup
	for _, o := range c.backups[b.Volume] {
		if volume.SameSeries(o, b) && o.At.Before(b.At) {
			previous = o
		}
	}
	if previous != nil && previous.HadNoFiles() && b.At.Sub(previous.At) < 2*api.FilledFor {
		return api.FilledFor + filesPause
	}
	return filesPause
}

// hasFilesAgain reports whether a copy's empty backup is a problem, and its node has reported files since. A new
// backup then ends the problem. A dump waits for its time: the files may be those of a new database.
func (c *catalog) hasFilesAgain(one *copyStatus, now time.Time) bool {
	b := c.worryingBackup(one.volumeCopy)
	if b == nil || !b.VolumeEmpty || b.Dump != "" {
		return false
	}
	if one.Backup.Failures > 0 || now.Sub(one.Backup.Succeeded) < c.pauseAfter(b) {
		return false
	}
	for _, t := range tasksWith(c.snap, one.volume, one.node) {
		for _, m := range t.Filled(c.snap.Nodes[one.node]).Spec.Mounts {
			isFilled := m.Source == one.volume && t.Status.Files.Filled.Has(m.Target)
			if isFilled && t.IsRunning() {
				return true
			}
		}
	}
	return false
}

// noFilesProblem describes a worryingBackup, and returns the advice.
func (c *catalog) noFilesProblem(one *volumeCopy, b *api.VolumeBackup, now time.Time) (why, do string) {
	accept := "If the volume may be empty, give it `x-orch: {accept_risks: [no-backup]}`, and deploy"
	restore := func(from *api.VolumeBackup) string { return "`" + c.restoreByID(one, from) + "`" }
	earlier := volume.LastWithFiles(c.snap, b)
	switch {
	case earlier != nil && b.Dump != "":
		why = fmt.Sprintf("it was empty at its last dump, but had files %s ago: the database may have started anew elsewhere", age(earlier, now))
		do = "mount the volume at the database's data directory, and deploy. Then " + restore(earlier) + " brings the earlier data back"
	case earlier != nil:
		why = fmt.Sprintf("its last backup is empty, but the volume had files %s ago; that backup does not expire meanwhile", age(earlier, now))
		do = "check that the volume is mounted where the program writes. " + restore(earlier) + " brings the files back"
	case b.Dump != "":
		why = "it was empty at its last dump, so the database keeps its data elsewhere, and loses it with its task"
		do = fmt.Sprintf("mount the volume at the database's data directory, and deploy. Then %s brings the data of that dump back", restore(b))
	default:
		why = "its last backup is empty, so its database keeps its data elsewhere"
		do = "dump the database with its own tools, mount the volume at its data directory, deploy, and load the dump"
	}
	return why, do + ". " + accept
}

// noFilesWarning says that the volume of a backup had no files, and names the last backup that has some.
func (c *catalog) noFilesWarning(b *api.VolumeBackup) string {
	warning := fmt.Sprintf("backup %.12s of %s is empty: the volume had no files", b.ID, b.Volume)
	if b.Dump != "" {
		warning = fmt.Sprintf("volume %s was empty at the dump %.12s, so the database kept its data elsewhere", b.Volume, b.ID)
	}
	earlier := volume.LastWithFiles(c.snap, b)
	if earlier == nil {
		return warning + ". If you expect files there, check the path at which the volume is mounted"
	}
	return warning + ". " + earlierFiles(earlier)
}

func earlierFiles(b *api.VolumeBackup) string {
	return fmt.Sprintf("The last backup with files is of %s: to restore that one, give --backup %s", dateOf(b), shell.Word(shortID(b)))
}

// contentWarnings says what a backup lacks.
func (c *catalog) contentWarnings(b *api.VolumeBackup) (warnings []string) {
	if b.HadNoFiles() {
		warnings = append(warnings, c.noFilesWarning(b))
	}
	if b.Warning != "" {
		warnings = append(warnings, fmt.Sprintf("backup %.12s of %s: %s", b.ID, b.Volume, b.Warning))
	}
	return warnings
}

// hasLeftDatabase reports whether the next backup may be of another database than the previous one. A database beside
// an empty volume may start anew with each task.
func (c *catalog) hasLeftDatabase(previous, next *api.VolumeBackup, of *volumeCopy) bool {
	if previous.Dump == "" || !previous.VolumeEmpty || c.acceptsNoFiles(of.volume) {
		return false
	}
	if !next.VolumeEmpty || c.policies[of.volume].Dump == nil {
		return true
	}
	t := c.dumper(of)
	return t == nil || t.CreatedAt.After(previous.At)
}

// emptinessOf ends a sentence that has named a backup. It is "" if the backup's volume had files.
func (c *catalog) emptinessOf(b *api.VolumeBackup) (text string) {
	if b.IsEmpty() {
		text = " and empty"
	} else if b.HadNoFiles() {
		text = " and a dump beside the empty volume"
	}
	if earlier := volume.LastWithFiles(c.snap, b); earlier != nil {
		text += ". " + earlierFiles(earlier)
	}
	return text
}

func nounOf(b *api.VolumeBackup) string {
	if b.IsEmpty() {
		return "empty backup"
	}
	return "backup"
}
