package mirrors

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

func TestDamageIsAProblemForADay(t *testing.T) {
	files := []string{contentDir + "/posts.ibd", contentDir + "/a\nb"}
	for want, findings := range map[string]func(time.Time) blockdev.Findings{
		"the disk of a could not read a block; orch has repaired it": func(at time.Time) blockdev.Findings { return blockdev.Findings{RepairedPrimary: at} },
		"the disk of b could not read a block; orch has repaired it": func(at time.Time) blockdev.Findings { return blockdev.Findings{RepairedSecond: at} },
		`the disk of a could not read a block, in "posts.ibd" and "a\nb"`: func(at time.Time) blockdev.Findings {
			return blockdev.Findings{Unreadable: blockdev.Damage{At: at, Files: files}}
		},
		`different data in its two copies, in "posts.ibd"`: func(at time.Time) blockdev.Findings {
			return blockdev.Findings{Differed: blockdev.Damage{At: at, Files: files[:1]}}
		},
	} {
		w := newWorld(t, "data")
		w.reports(func(s *volume.MirrorStatus) { *s = withFindings(*s, w.mirror("data"), findings(w.now)) })
		w.reports(func(s *volume.MirrorStatus) { *s = withFindings(*s, w.mirror("data"), blockdev.Findings{}) }) // of a new process
		w.tells("mirror-differed", want)
		w.now = w.now.Add(damageMemory)
		w.tells()
	}
}

func TestHangingDiskIsAProblem(t *testing.T) {
	w := newWorld(t, "data")
	w.does("data", "a", volume.GoAlone)
	w.reports(func(s *volume.MirrorStatus) { s.Hangs = true })
	w.tells("mirror-down", "its disk on a finishes no request")
}

func TestHealthStaysOutOfTheStoredStatus(t *testing.T) {
	w := newWorld(t, "data")
	health := volume.MirrorHealth{Hangs: true, Damage: volume.MirrorDamage{DifferedFiles: "a file"}}
	w.reports(func(s *volume.MirrorStatus) { s.MirrorHealth = health })
	stored, err := volume.StatusRecords.Get(w.snap, "data")
	if got := volume.StatusOf(w.snap, w.mirror("data")).MirrorHealth; err != nil || got != health || stored.MirrorHealth != (volume.MirrorHealth{}) {
		t.Errorf("the health is %+v, and the stored status %+v: %v", got, stored, err)
	}
}
