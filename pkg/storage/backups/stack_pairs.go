package backups

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The state has the names of volumes, but not their keys in the compose files. Compose calls a volume STACK_KEY. If
// the files give it another name, its partner is the volume that the same service mounts at the same path.

// stackVolume is a volume of one of the two stacks.
type stackVolume struct {
	name string
	key  string // the name without STACK_; the whole name if it starts otherwise
	// family is the key that the volumes of all slots share, such as data for data_{{.Task.Slot}}.
	family string
	places []string // SERVICE:PATH#SLOT of its mounts
}

func newStackVolume(stack, name string) *stackVolume {
	return &stackVolume{name: name, key: strings.TrimPrefix(name, stack+"_")}
}

// isCalled reports whether a word of --except means the volume.
func (v *stackVolume) isCalled(word string) bool {
	return word != "" && slices.Contains([]string{v.name, v.key, v.family}, word)
}

// standsFor reports whether two volumes have the same place, and one of them a name of its own.
func (v *stackVolume) standsFor(o *stackVolume) bool {
	hasOwnName := v.name == v.key || o.name == o.key
	return hasOwnName && slices.ContainsFunc(v.places, func(place string) bool { return slices.Contains(o.places, place) })
}

var placeholders = regexp.MustCompile(`\{\{.*?\}\}`)

// volumesOf returns the volumes that the services of a stack mount, by name.
func (c *catalog) volumesOf(stack string) (list []*stackVolume) {
	for _, name := range api.SortedKeys(c.users) {
		v := newStackVolume(stack, name)
		for _, u := range c.users[name] {
			if u.Stack == stack {
				v.family = strings.Trim(placeholders.ReplaceAllString(strings.TrimPrefix(u.mount.Source, stack+"_"), ""), "_-.")
				v.places = append(v.places, fmt.Sprintf("%s:%s#%d", strings.TrimPrefix(u.Spec.Name, stack+"_"), u.mount.Target, c.slotsWithout(name)[0]))
			}
		}
		if len(v.places) > 0 {
			list = append(list, v)
		}
	}
	return list
}

// pairing finds a backup for each volume of a stack.
type pairing struct {
	*catalog
	api.StackTransfer
	at time.Time // zero: now

	backups  map[string]*api.VolumeBackup // by the name of the volume that gets it
	warnings []string
	problems []string
	toExcept []string // the arguments that leave out the volumes with a problem
}

// pair returns the pairs for a request. It refuses if a volume of either stack would be left out unasked.
func (c *catalog) pair(req api.StackRestore, at time.Time) (*pairing, error) {
	p := &pairing{catalog: c, StackTransfer: api.StackTransfer{StackRestore: req}, at: at, backups: map[string]*api.VolumeBackup{}}
	targets := c.volumesOf(req.Into)
	if len(targets) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "no stack %q with named volumes is deployed: deploy it first, or see `orch stack ls`", req.Into)
	}
	sources, err := p.findSources(targets)
	if err == nil {
		err = p.checkExcept(slices.Concat(targets, sources))
	}
	if err != nil {
		return nil, err
	}
	for _, into := range targets {
		from := partnerOf(into, sources, targets)
		sources = slices.DeleteFunc(sources, func(o *stackVolume) bool { return o == from })
		p.settle(into, from)
	}
	for _, from := range sources {
		p.settle(nil, from)
	}
	if len(p.problems) > 0 {
		return nil, p.refusal()
	}
	if len(p.backups) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "all volumes of stack %s are left out, so there is nothing to restore", req.Into)
	}
	return p, nil
}

// refusal lists the problems. It advises --except only if a volume would be left to restore.
func (p *pairing) refusal() error {
	problems := strings.Join(p.problems, "\n  ")
	if len(p.backups) > 0 {
		return api.Errorf(api.CodeConflict, "nothing was changed, because stack %s would get only a part of the data of %s:\n  %s\nTo restore the other volumes, add %s",
			p.Into, p.From, problems, shell.Words(p.toExcept))
	}
	if isLocal(p.snap, &p.StackRestore) && !p.hasBackups(p.From) && p.hasBackups(p.Into) {
		problems += fmt.Sprintf("\nOnly stack %s has backups, so the arguments may be swapped: `%s` replaces the data of %s", p.Into, stackCommand(p.From, p.Into), p.From)
	}
	return api.Errorf(api.CodeConflict, "nothing was changed, because no volume of stack %s can be restored from %s:\n  %s", p.Into, p.From, problems)
}

// hasBackups reports whether a volume of a deployed stack is backed up.
func (c *catalog) hasBackups(stack string) bool {
	return slices.ContainsFunc(c.volumesOf(stack), func(v *stackVolume) bool { return c.isBackedUp(v.name) })
}

// isBackedUp reports whether a volume has a policy, or backups that this cluster has made.
func (c *catalog) isBackedUp(name string) bool {
	_, hasPolicy := c.policies[name]
	return hasPolicy || slices.ContainsFunc(c.backupsFor(name), func(b *api.VolumeBackup) bool { return !c.isForeign(b) })
}

// isLocal reports whether the source of a restore is deployed in this cluster. No other cluster's backups count then.
func isLocal(snap *api.Snapshot, req *api.StackRestore) bool {
	return req.From != req.Into && find.HasServices(snap, req.From)
}

// findSources returns the volumes of the source. A stack that is not deployed here is known only by its backups. If
// several clusters have made some, that of the newest backup counts.
func (p *pairing) findSources(targets []*stackVolume) (sources []*stackVolume, _ error) {
	if isLocal(p.snap, &p.StackRestore) {
		return p.volumesOf(p.From), nil
	}
	all, err := backupsOf(p.snap, func(b *api.VolumeBackup) bool { return !b.Discarded && p.mayBeOfSource(b, targets) })
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "found no other stack %q, and no backups of one: see `orch stack ls`. "+
			"If it is in another cluster, add its store here with `orch volume store create NAME LOCATION --key-file FILE`", p.From)
	}
	if newest := cmp.Or(newestAt(all, p.at), all[0]); p.isForeign(newest) {
		p.Cluster = newest.Cluster
	}
	names := mapped(slices.DeleteFunc(all, p.isOfOtherCluster), func(b *api.VolumeBackup) string { return b.Volume })
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		sources = append(sources, newStackVolume(p.From, name))
	}
	return sources, nil
}

// mayBeOfSource reports whether a backup has the name of a volume of a source that is not deployed here. The volumes
// of this cluster's other stacks, such as shop_staging, may start alike.
func (p *pairing) mayBeOfSource(b *api.VolumeBackup, targets []*stackVolume) bool {
	hasPrefix := strings.HasPrefix(b.Volume, p.From+"_")
	if p.isForeign(b) {
		return hasPrefix || slices.ContainsFunc(targets, func(v *stackVolume) bool { return v.name == v.key && v.name == b.Volume })
	}
	isOfSource := cmp.Or(p.records.Get(b.Volume).Owner, p.From) == p.From && len(p.users[b.Volume]) == 0
	return hasPrefix && isOfSource && p.From != p.Into
}

// isOfOtherCluster reports whether another cluster than the source's has made a backup.
func (p *pairing) isOfOtherCluster(b *api.VolumeBackup) bool {
	return cmp.Or(b.Cluster, p.snap.Cluster.ID) != cmp.Or(p.Cluster, p.snap.Cluster.ID)
}

// newestAt returns the last of some sorted backups that is not after a time, or nil. The time may be zero.
func newestAt(backups []*api.VolumeBackup, at time.Time) *api.VolumeBackup {
	for _, b := range slices.Backward(backups) {
		if at.IsZero() || !b.At.After(at) {
			return b
		}
	}
	return nil
}

// checkExcept refuses a word that means no volume. After a typo, the volume would be copied.
func (p *pairing) checkExcept(all []*stackVolume) error {
	for _, word := range p.Except {
		if !slices.ContainsFunc(all, func(v *stackVolume) bool { return v.isCalled(word) }) {
			keys := slices.Sorted(slices.Values(mapped(all, func(v *stackVolume) string { return v.key })))
			return api.Errorf(api.CodeNotFound, "--except %q: neither stack has such a volume. They have %s", word, strings.Join(slices.Compact(keys), ", "))
		}
	}
	return nil
}

// partnerOf returns the source of a volume, or nil. A source that has the key of another target is kept for that one.
func partnerOf(into *stackVolume, sources, targets []*stackVolume) (partner *stackVolume) {
	for _, from := range sources {
		hasKey := func(v *stackVolume) bool { return v.key == from.key }
		if hasKey(into) {
			return from
		}
		if into.standsFor(from) && !slices.ContainsFunc(targets, hasKey) {
			partner = from
		}
	}
	return partner
}

// settle gives a pair its backup, leaves it out, or notes its problem. One of the volumes may be nil.
func (p *pairing) settle(into, from *stackVolume) {
	both := slices.DeleteFunc([]*stackVolume{into, from}, func(v *stackVolume) bool { return v == nil })
	isExcepted := slices.ContainsFunc(both, func(v *stackVolume) bool { return slices.ContainsFunc(p.Except, v.isCalled) })
	if isExcepted {
		p.LeftOut = append(p.LeftOut, both[0].name)
		return
	}
	backup, problem := p.backupFor(into, from)
	switch {
	case problem == "":
		p.backups[into.name] = backup
	case p.records.IsCache(both[0].name):
		p.LeftOut = append(p.LeftOut, both[0].name)
	default:
		p.problems, p.toExcept = append(p.problems, problem), append(p.toExcept, "--except", both[0].key)
	}
}

// backupFor returns the backup of a pair, or says why there is none.
func (p *pairing) backupFor(into, from *stackVolume) (_ *api.VolumeBackup, problem string) {
	switch {
	case into == nil:
		return nil, fmt.Sprintf("%s has no partner in stack %s", from.name, p.Into)
	case p.outsider(into.name, p.StackRestore) != "":
		return nil, fmt.Sprintf("%s belongs to %s too, which must not change", into.name, p.outsider(into.name, p.StackRestore))
	case from == nil && isLocal(p.snap, &p.StackRestore):
		return nil, fmt.Sprintf("%s has no partner in stack %s", into.name, p.From)
	case from == nil:
		return nil, fmt.Sprintf("%s has no partner among the backups of stack %s", into.name, p.From)
	case p.checkPlain(into.name) != nil:
		return nil, into.name + " has a driver or driver_opts, so orch cannot restore it"
	}
	copies := p.where(into.name, (*volumeCopy).current)
	if len(copies) > 1 {
		return nil, fmt.Sprintf("%s has separate copies on %s: restore each with `orch volume restore %[1]s --from NODE --backup ID`", shell.Word(into.name), hostnames(copies))
	}
	if len(copies) == 0 {
		copies = []*volumeCopy{{volume: into.name, slots: p.slotsWithout(into.name)}}
	}
	return p.choose(from.name, copies[0])
}

// choose returns the backup of a source for a copy. If the source has several copies, it takes that of the same slot.
func (p *pairing) choose(source string, into *volumeCopy) (_ *api.VolumeBackup, problem string) {
	all := slices.DeleteFunc(p.backupsFor(source), p.isOfOtherCluster)
	if len(all) == 0 {
		return nil, source + " has no backup"
	}
	if slices.ContainsFunc(all, func(b *api.VolumeBackup) bool { return keyOf(b) != keyOf(all[0]) }) {
		all = slices.DeleteFunc(all, func(b *api.VolumeBackup) bool { return keyOf(b) != volume.CopyKey(source, into.slot(), into.hostname) })
		if len(all) == 0 {
			return nil, fmt.Sprintf("%s has backups of several copies: choose one with `orch volume restore %s --backup ID`", source, shell.Word(into.volume))
		}
		p.warnings = append(p.warnings, fmt.Sprintf("%s has backups of several copies, and %s gets only the one from %s", source, into.volume, all[len(all)-1].Node))
	}
	chosen := newestAt(all, p.at)
	switch {
	case chosen == nil:
		return nil, fmt.Sprintf("%s has no backup from %s or earlier: its oldest is from %s", source, utcDate(p.at), dateOf(all[0]))
	case p.at.IsZero() && p.rivalOf(chosen) != nil:
		return nil, fmt.Sprintf("the newest backup of %s has no files, but that of %s has: choose with --at", source, dateOf(p.rivalOf(chosen)))
	}
	return chosen, ""
}

// outsider names a service or a stack that has a volume of the restored stack too, or returns "".
func (c *catalog) outsider(name string, req api.StackRestore) string {
	for _, u := range c.users[name] {
		if u.Stack != req.Into {
			return "service " + u.Spec.Name
		}
	}
	if isLocal(c.snap, &req) && c.records.Get(name).Owner == req.From {
		return "stack " + req.From
	}
	return ""
}
