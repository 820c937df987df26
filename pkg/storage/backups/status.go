package backups

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// copyStatus is a copy of a volume that is backed up on a schedule.
type copyStatus struct {
	*volumeCopy
	status
	policy volume.Wish
	// idle: the volume cannot be dumped, and does not change, because its service is scaled to 0, or see onlyRead.
	idle    bool
	overdue bool
}

// statuses returns the copies that have a schedule, by volume and node.
func (c *catalog) statuses(now time.Time) (list []copyStatus, _ error) {
	for _, name := range api.SortedKeys(c.policies) {
		p := c.policies[name]
		for _, one := range c.where(name, c.scheduled) {
			stored, err := statusRecords.Get(c.snap, one.key())
			if err != nil {
				return nil, err
			}
			s := copyStatus{volumeCopy: one, status: *cmp.Or(stored, &status{Since: now}), policy: p}
			s.idle = p.Dump != nil && one.slot() != 0 && p.Service.Spec.Replicas == 0 || c.onlyRead(one)
			s.overdue = !s.idle && now.Sub(s.Since) > volume.Patience(p.Every) && now.Sub(s.Backup.Succeeded) > volume.Patience(p.Every)
			list = append(list, s)
		}
	}
	return list, nil
}

// onlyRead reports whether a volume with a dump has this copy only for services that mount it read-only, such as a
// global one on the other nodes. No task there can make the dump.
func (c *catalog) onlyRead(one *volumeCopy) bool {
	p := c.policies[one.volume]
	if p.Dump == nil || one.state != api.CopyCurrent || len(one.slots) == 0 || c.dumper(one) != nil {
		return false
	}
	return !slices.ContainsFunc(c.users[one.volume], func(u user) bool {
		ofNode := u.Spec.Mode.Global() || strings.Contains(u.mount.Source, ".Node.")
		hasSlot := one.slot() != 0 && one.slot() <= max(u.Spec.Replicas, 1)
		return (u.ID == p.Service.ID || !u.mount.ReadOnly) && (ofNode || hasSlot)
	})
}

// scheduled reports whether a copy belongs to a slot that its services have.
func (c *catalog) scheduled(one *volumeCopy) bool {
	if len(one.slots) == 0 {
		return false
	}
	return slices.ContainsFunc(c.users[one.volume], func(u user) bool {
		if one.slot() != 0 && !u.Spec.Mode.Global() { // a global service may have the copy of a former replica
			return one.slot() <= max(u.Spec.Replicas, 1)
		}
		return one.state == api.CopyCurrent && len(tasksWith(c.snap, one.volume, one.node)) > 0
	})
}

// due reports whether recurring work should start. Its times are every apart, and name shifts them, so that the
// volumes of a cluster take turns. The first time is at once, and so is the next after the clock was set back.
func (a attempts) due(name string, every time.Duration, now time.Time) bool {
	if a.Failures > 0 {
		return a.mayRetry(now) || now.Sub(a.Failed) >= every
	}
	if !a.Failed.IsZero() { // the last attempt was interrupted
		return now.Sub(a.Failed).Abs() >= firstRetry
	}
	h := fnv.New64a()
	h.Write([]byte(name))
	shift := time.Duration(h.Sum64() % uint64(every))
	return !now.Add(shift).Truncate(every).Equal(a.Succeeded.Add(shift).Truncate(every))
}
