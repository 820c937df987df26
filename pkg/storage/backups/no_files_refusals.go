package backups

import (
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// checkHasFiles refuses a backup without files that the user has not selected, if an earlier one has files. The earlier
// one is no default either, because the other volumes of the same tasks may go back in time with it.
func (p *preparation) checkHasFiles(one *volumeCopy, chosen *api.VolumeBackup) error {
	isSelected := p.req.Backup != "" || !p.req.At.IsZero()
	earlier := p.rivalOf(chosen)
	if isSelected || earlier == nil {
		return nil
	}
	lack := "is empty"
	if !chosen.IsEmpty() {
		lack = "is a dump beside the empty volume"
	}
	return api.Errorf(api.CodeConflict, "the newest backup of %s %s, but an earlier one has files. Choose one:\n  `%s` takes the files of %s\n  `%s` takes the newest, of %s",
		one.volume, lack, p.restoreByID(one, earlier), dateOf(earlier), p.restoreByID(one, chosen), dateOf(chosen))
}

// rivalOf returns the last backup with files before one that has none, unless the volume may be empty. Otherwise it returns nil.
func (c *catalog) rivalOf(b *api.VolumeBackup) *api.VolumeBackup {
	if c.acceptsNoFiles(b.Volume) {
		return nil
	}
	return volume.LastWithFiles(c.snap, b)
}

// restoreByID returns the command that restores a copy from a backup.
func (c *catalog) restoreByID(one *volumeCopy, from *api.VolumeBackup) string {
	return fmt.Sprintf("orch volume restore %s%s --backup %s", shell.Word(one.volume), c.fromFlag(one), shell.Word(shortID(from)))
}

// checkTested returns an error if one of the backups that a test has restored is the problem backup-empty.
func (c *catalog) checkTested(tested []api.VolumeBackup, now time.Time) error {
	var problems []string
	for i := range tested {
		if problem := c.emptyProblemOf(&tested[i], now); problem != "" {
			problems = append(problems, problem)
		}
	}
	return api.Refuse(api.CodeConflict, problems)
}

// checkTaken returns an error if new backups lack data that a volume's services need: that of a lost copy, or that of
// a database which writes elsewhere. A true backup of an emptied volume is no error.
func (c *catalog) checkTaken(name string, taken []api.VolumeBackup, now time.Time) error {
	var problems []string
	for _, one := range c.copies[name] {
		if one.state == api.CopyLost && c.scheduled(one) && !c.records.IsMirrored(name) {
			problems = append(problems, fmt.Sprintf("the copy of %s on %s was not backed up, because %s: see `orch volume ls`", name, one.hostname, one.lossText()))
		}
	}
	for i := range taken {
		if b := &taken[i]; b.IsEmpty() && c.isOfDatabase(b.Volume) {
			problems = append(problems, c.emptyProblemOf(b, now))
		}
	}
	return api.Refuse(api.CodeConflict, slices.DeleteFunc(problems, func(problem string) bool { return problem == "" }))
}

// emptyProblemOf describes a backup that is its copy's worryingBackup, with the advice. It returns "" for other backups.
func (c *catalog) emptyProblemOf(b *api.VolumeBackup, now time.Time) string {
	for _, one := range c.copies[b.Volume] {
		if worrying := c.worryingBackup(one); worrying != nil && worrying.ID == b.ID {
			why, do := c.noFilesProblem(one, worrying, now)
			return fmt.Sprintf("volume %s: %s: %s", b.Volume, why, do)
		}
	}
	return ""
}
