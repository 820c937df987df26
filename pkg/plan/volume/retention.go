package volume

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/internal/decoded"
)

// A backup lives for the longest keep that its volume's policy has had since the backup was made. Only an admin
// shortens that life.

// Forever is the keep of a backup that was made without a policy.
const Forever = time.Duration(math.MaxInt64)

var storedBackups = decoded.Records[api.VolumeBackup]{
	Kind:    BackupRecords,
	Group:   func(b *api.VolumeBackup) string { return b.Volume },
	Compare: CompareBackups,
}

// CompareBackups sorts backups oldest first.
func CompareBackups(a, b *api.VolumeBackup) int {
	return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID))
}

// Backups returns the backups by the names of their volumes, oldest first. The caller must not change them.
func Backups(snap *api.Snapshot) (map[string][]*api.VolumeBackup, error) {
	return storedBackups.Of(snap)
}

// Promise is an earlier policy's keep, for the backups up to a time.
type Promise struct {
	Keep  time.Duration `json:"keep"`
	Until time.Time     `json:"until,omitzero"` // zero: for all backups, until Step sets the time
}

// maxPromises bounds a record. Beyond it, the oldest promise also covers the backups of the next one.
const maxPromises = 8

// promise keeps all existing backups for at least keep.
func (v *Volume) promise(keep time.Duration) {
	v.Promises = append(slices.DeleteFunc(v.Promises, func(p Promise) bool { return p.Keep <= keep }), Promise{Keep: keep})
	if len(v.Promises) > maxPromises {
		v.Promises[1].Keep = v.Promises[0].Keep
		v.Promises = v.Promises[1:]
	}
}

// closePromises limits new promises to the backups up to now, and drops the promises that cover no backup.
func (r *Records) closePromises(v *Volume, now time.Time) {
	if len(v.Promises) == 0 {
		return
	}
	all, err := Backups(r.snap)
	if err != nil {
		return
	}
	backups := all[v.Name]
	for i := range v.Promises {
		if p := &v.Promises[i]; p.Until.IsZero() && len(backups) > 0 {
			p.Until = slices.MaxFunc([]time.Time{now.UTC().Round(0), backups[len(backups)-1].At}, time.Time.Compare)
		}
	}
	if v.Promises = slices.DeleteFunc(v.Promises, func(p Promise) bool { return len(backups) == 0 || backups[0].At.After(p.Until) }); len(v.Promises) == 0 {
		v.Promises = nil
	}
}

// PlanExtend keeps the existing backups of volumes for at least these times.
func PlanExtend(snap *api.Snapshot, keeps map[string]time.Duration) []api.Change {
	r := Read(snap)
	for name, keep := range keeps {
		if v := r.Get(name); v.Policy != nil && keep > v.Policy.Keep {
			v.promise(keep)
		}
	}
	return r.changes()
}

// PlanShorten limits a volume's promises to keep.
func PlanShorten(snap *api.Snapshot, name string, keep time.Duration) []api.Change {
	r := Read(snap)
	v := r.edit(name)
	for i := range v.Promises {
		v.Promises[i].Keep = min(v.Promises[i].Keep, keep)
	}
	return r.changes()
}

// Keep returns the age at which a backup of the volume expires.
func (v *Volume) Keep(b *api.VolumeBackup) time.Duration {
	if v.Policy == nil || b.Pinned || b.Imported {
		return Forever
	}
	return cmp.Or(b.Thinned, max(v.promised(b), v.Policy.Keep))
}

// promised is Keep without the present policy.
func (v *Volume) promised(b *api.VolumeBackup) time.Duration {
	keep := b.Keep
	for _, p := range v.Promises {
		if p.Until.IsZero() || !b.At.After(p.Until) {
			keep = max(keep, p.Keep)
		}
	}
	return keep
}

// Patience is the age at which a backup is overdue. It leaves time to make the next one.
func Patience(every time.Duration) time.Duration { return every + max(every/2, time.Minute) }

// CopyKey identifies the data of a copy, also after a restore or a move. Replicas on different nodes have different data.
func CopyKey(volume string, slot int, hostname string) string {
	if slot == 0 {
		return volume + "@" + hostname
	}
	return fmt.Sprintf("%s#%d", volume, slot)
}

// SameSeries reports whether two backups of a volume are of one copy, and in one store.
func SameSeries(a, b *api.VolumeBackup) bool {
	return a.Store == b.Store && a.Slot == b.Slot && (a.Slot != 0 || a.Node == b.Node)
}

// Series splits a volume's backups by copy and store. It leaves out the backups that have no age: imported and
// discarded ones, and those from the future, which a wrong clock has made.
func Series(backups []*api.VolumeBackup, now time.Time) (all [][]*api.VolumeBackup) {
	for _, b := range backups {
		if b.Imported || b.Discarded || b.At.After(now) {
			continue
		}
		if i := slices.IndexFunc(all, func(s []*api.VolumeBackup) bool { return SameSeries(s[0], b) }); i >= 0 {
			all[i] = append(all[i], b)
		} else {
			all = append(all, []*api.VolumeBackup{b})
		}
	}
	return all
}

// Ages returns the ages of a series' backups. Age counts back from the newest backup, and a time without backups
// counts only as one late backup. Otherwise the first backup after a long outage would make all others expire.
func (v *Volume) Ages(series []*api.VolumeBackup) []time.Duration {
	ages := make([]time.Duration, len(series))
	for i := len(series) - 2; i >= 0; i-- {
		older, newer := series[i], series[i+1]
		gap := newer.At.Sub(older.At)
		if newer.Cluster != "" {
			gap = max(gap-max(newer.Outage-older.Outage, 0), 0)
		} else if v.Policy != nil { // an older version has not recorded outages
			gap = min(gap, Patience(v.Policy.Every))
		}
		ages[i] = ages[i+1] + gap
	}
	return ages
}

// Expired returns the backups of a series that are older than their keep.
func (v *Volume) Expired(series []*api.VolumeBackup) (expired []*api.VolumeBackup) {
	for i, age := range v.Ages(series) {
		if age > v.Keep(series[i]) {
			expired = append(expired, series[i])
		}
	}
	return expired
}

// SetLife gives a new backup its keep and its outage. previous is the last backup of its series, or nil.
func (v *Volume) SetLife(b, previous *api.VolumeBackup) {
	b.Keep = Forever
	var usual time.Duration // the part of the time since previous that is no outage
	if p := v.Policy; p != nil {
		b.Keep, b.Thinned, usual = p.Keep, Thinned(p.Thin, p.Keep, b, previous), Patience(p.Every)
	}
	if previous != nil {
		b.Outage = previous.Outage + max(b.At.Sub(previous.At)-usual, 0)
	}
}

// AllowForClock protects a new backup that is dated before existing ones, because a clock was wrong. The difference in
// time does not count as age. The backup's keep grows by that difference, and at most doubles.
func AllowForClock(b, previous *api.VolumeBackup, later []*api.VolumeBackup) {
	if len(later) == 0 || b.Keep == Forever {
		return
	}
	if previous == nil {
		b.Outage = later[0].Outage - later[0].At.Sub(b.At)
	}
	b.Keep, b.Thinned = b.Keep+min(b.Keep, later[len(later)-1].At.Sub(b.At)), 0
}

// Thinned returns the age at which thinning drops a backup, because the previous backup is of the same hour, day or
// week in UTC. It returns 0 if the backup stays for all of keep.
func Thinned(thin api.Thinning, keep time.Duration, b, previous *api.VolumeBackup) time.Duration {
	if previous == nil || previous.Generation.Origin != b.Generation.Origin {
		return 0
	}
	for _, step := range thin.Steps() {
		if step.After < keep && b.At.Truncate(step.Period).Equal(previous.At.Truncate(step.Period)) {
			return step.After
		}
	}
	return 0
}

// MaxBackups is the most backups of one copy that a policy may keep.
const MaxBackups = 10_000

// Count returns how many backups of a copy a policy keeps, if they are made at this interval.
func Count(p *api.BackupPolicy, interval time.Duration) (count int) {
	var from time.Duration
	for _, step := range p.Thin.Steps() {
		until := min(step.After, p.Keep)
		count, from, interval = count+int((until-from)/interval), until, max(interval, step.Period)
	}
	return count + int((p.Keep-from)/interval)
}
