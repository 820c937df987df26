package backups

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// chooseBackup returns the backup that the request selects for a copy. If the transfer has a backup already, it
// returns the one of the same moment, or else the newest before that. It takes another cluster's backup only by its ID,
// or if this cluster has none.
func (p *preparation) chooseBackup(one *volumeCopy) (*api.VolumeBackup, error) {
	all, first, until := p.backupsFor(one.volume), p.t.Volumes[0].Backup, p.req.At
	switch {
	case p.paired[one.volume] != nil:
		return p.paired[one.volume], nil
	case first == nil && p.req.Backup != "":
		return p.byID(one.volume, p.req.Backup)
	case len(all) == 0 && len(p.copies[one.volume]) == 0 && len(p.users[one.volume]) == 0:
		return nil, p.notFound(one.volume)
	case len(all) == 0:
		return nil, noBackup(one.volume)
	}
	all = slices.DeleteFunc(all, func(b *api.VolumeBackup) bool { return !isOf(b, one, p.to) })
	if len(all) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "only other copies of %s have backups: `orch volume backups %s` lists them, and --backup ID selects one", one.volume, shell.Word(one.volume))
	}
	if own := slices.DeleteFunc(slices.Clone(all), p.isForeign); len(own) > 0 && (first == nil || p.req.Backup == "") {
		all = own
	}
	if kept := slices.DeleteFunc(slices.Clone(all), one.hasReplaced); len(kept) > 0 && until.IsZero() && p.req.Backup == "" {
		all = kept
	}
	if first != nil && slices.Contains(p.together(p.named[0]), one) {
		if i := slices.IndexFunc(all, func(b *api.VolumeBackup) bool { return b.Set == first.Set }); i >= 0 {
			return all[i], nil
		}
		p.warn("volumes %s and %s have no backups of the same moment", first.Volume, one.volume)
	}
	if first != nil && p.req.Backup != "" {
		until = first.At
	}
	for _, b := range slices.Backward(all) {
		if until.IsZero() || !b.At.After(until) || first != nil && b.Set == first.Set {
			return b, nil
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "volume %s has no backup from %s or earlier: its oldest is from %s",
		one.volume, until.UTC().Format(time.RFC3339), all[0].At.UTC().Format(time.RFC3339))
}

// hasReplaced reports whether a lost copy was restored to an earlier time than that of a backup, after the backup
// was made. The user did not want that data.
func (c *volumeCopy) hasReplaced(b *api.VolumeBackup) bool {
	content := c.content()
	return c.state == api.CopyLost && c.isNewerThan(b) && !content.Base.IsZero() && b.At.After(content.Base)
}

// replacedAfter returns the newest backup after the chosen one that a restore of a lost copy skips, or nil.
func (p *preparation) replacedAfter(one *volumeCopy, chosen *api.VolumeBackup) *api.VolumeBackup {
	for _, b := range slices.Backward(p.backupsFor(one.volume)) {
		if b.At.After(chosen.At) && isOf(b, one, p.to) && !p.isForeign(b) && one.hasReplaced(b) {
			return b
		}
	}
	return nil
}

// isNewerThan reports whether a copy has got other content by a restore since a backup was made.
func (c *volumeCopy) isNewerThan(b *api.VolumeBackup) bool {
	origin := c.content().Generation.Origin
	return c.content().Restored && b.Generation.Number < origin && b.At.UnixMilli() <= int64(origin) // an older version's backup has only its time
}

// isForeign reports whether a backup is known to be another cluster's.
func (c *catalog) isForeign(b *api.VolumeBackup) bool {
	return b.Cluster != "" && b.Cluster != c.snap.Cluster.ID
}

// isOf reports whether a backup has the data of a copy.
func isOf(b *api.VolumeBackup, one *volumeCopy, to *api.Node) bool {
	if one.slot() == 0 {
		return b.Node == cmp.Or(one.hostname, to.Hostname)
	}
	return len(one.slots) == 0 || slices.Contains(one.slots, b.Slot)
}

// byID returns a backup by a prefix of its ID. Another volume's backup needs at least foreignID digits, so that no
// typo selects it.
func (c *catalog) byID(volume, prefix string) (*api.VolumeBackup, error) {
	const foreignID = 8
	all, err := backupsOf(c.snap, func(b *api.VolumeBackup) bool {
		return strings.HasPrefix(b.ID, prefix) && (b.Volume == volume || len(prefix) >= foreignID)
	})
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, api.Errorf(api.CodeNotFound, "volume %s has no backup %q: `orch volume backups %s` lists them", volume, prefix, shell.Word(volume))
	case len(all) == 1:
		return all[0], nil
	}
	return nil, api.Errorf(api.CodeInvalid, "%d backups of %s start with %q: give more of the ID", len(all), volume, prefix)
}

func noBackup(volume string) error {
	return api.Errorf(api.CodeNotFound, "volume %s has no backup: `orch volume backup %s` makes one, and x-orch.backup in the compose file makes them on a schedule. "+
		"To restore another volume's backup into it, give --backup ID. `%s` restores all volumes of a stack from another one", volume, shell.Word(volume), stackCommand("STACK", "OTHER"))
}
