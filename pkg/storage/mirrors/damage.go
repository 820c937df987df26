package mirrors

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// damageMemory is how long damage to a copy stays a problem.
const damageMemory = 24 * time.Hour

// withFindings returns a status with what the primary's process has found since.
func withFindings(status volume.MirrorStatus, m *api.Mirror, found blockdev.Findings) volume.MirrorStatus {
	note := func(last *volume.MirrorIncident, at time.Time, side api.MirrorSide, files []string) {
		if at.After(last.At) {
			*last = volume.MirrorIncident{At: at, Hostname: side.Hostname, Files: nameFiles(files)}
		}
	}
	note(&status.Damage.Repaired, found.RepairedPrimary, m.Primary, nil)
	note(&status.Damage.Repaired, found.RepairedSecond, m.Second, nil)
	note(&status.Damage.Unreadable, found.Unreadable.At, m.Primary, found.Unreadable.Files)
	if !found.Differed.At.IsZero() {
		status.Differed, status.Damage.DifferedFiles = found.Differed.At, nameFiles(found.Differed.Files)
	}
	if !found.Compared.IsZero() {
		status.Equal = found.Compared
	}
	return status
}

// nameFiles returns paths of an image as the volume's tasks see them; "" if there are none.
func nameFiles(paths []string) string {
	var names []string
	for _, path := range paths {
		names = append(names, strconv.Quote(strings.TrimPrefix(path, contentDir+"/")))
	}
	return overview.Enumerate(names, "and")
}

// damageProblem is a problem with the code api.ProblemMirrorDiffered.
type damageProblem struct{ why, do string }

// recentDamage returns the damage of the last day, the worst first.
func recentDamage(m *api.Mirror, status volume.MirrorStatus, now time.Time) (found []damageProblem) {
	isRecent := func(at time.Time) bool { return now.Sub(at) < damageMemory }
	in := func(files string) string {
		if files == "" {
			return ""
		}
		return ", in " + files
	}
	if d := status.Damage.Overtaken; isRecent(d.At) {
		found = append(found, damageProblem{
			fmt.Sprintf("its primary has gone on with older data than the copy on %s had, as after the return of a disk to a snapshot", d.Hostname),
			fmt.Sprintf("find the later files in the volume %s_mirror-DATE on %s. `orch volume use %[1]s --content NAME` takes them, and gives up the writes since", shell.Word(m.Volume), d.Hostname),
		})
	}
	if d := status.Damage.Unreadable; isRecent(d.At) {
		found = append(found, damageProblem{
			fmt.Sprintf("the disk of %s could not read a block%s, and no current copy had it. No second copy can be filled while that lasts", d.Hostname, in(d.Files)),
			"delete or replace the damaged file, or restore a backup; then drain that node, and replace its disk",
		})
	}
	if isRecent(status.Differed) {
		found = append(found, damageProblem{
			fmt.Sprintf("a comparison has found different data in its two copies%s; orch has taken those of the primary for both", in(status.Damage.DifferedFiles)),
			"check the disks of both nodes, and the data with its program's own tools; restore a backup if it is damaged",
		})
	}
	if d := status.Damage.Repaired; isRecent(d.At) {
		found = append(found, damageProblem{
			fmt.Sprintf("the disk of %s could not read a block; orch has repaired it from the other copy", d.Hostname),
			"check that disk, for example with smartctl, and replace it if this happens again",
		})
	}
	return found
}
