package risk

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// Without its append-only file, Redis saves snapshots, by default up to an hour apart. A backup asks it to save first.
// A mirror has only what is in the files.

// logEachWrite has two steps: Redis starts empty if the option is on and its append-only file is missing.
const logEachWrite = "run CONFIG SET appendonly yes, then add --appendonly yes to its command"

// maySaveOnlySnapshots reports whether a mount has the files of a Redis that may keep writes in its memory.
func maySaveOnlySnapshots(svc *api.Service, m *api.Mount) bool {
	return m.Target == "/data" && !m.ReadOnly && database.MayKeepWritesInMemory(&svc.Spec.Task)
}

// savesOnlySnapshots is maySaveOnlySnapshots for a Redis whose command has all its settings.
func savesOnlySnapshots(svc *api.Service, m *api.Mount) bool {
	return maySaveOnlySnapshots(svc, m) && !database.ReadsRedisSettings(&svc.Spec.Task)
}

// lostMemory describes the writes that the failover of a mirror loses, or returns nil. At a reboot, Redis saves by itself.
func (d lostData) lostMemory(svc *api.Service, m *api.Mount) *api.Risk {
	if d.handsOver || !d.hit[svc.ID] || !savesOnlySnapshots(svc, m) || !d.records.IsMirrored(m.Source) {
		return nil
	}
	return riskOf(svc, api.RiskDataLoss, "loses the writes since its last snapshot in "+m.Source+", up to an hour", logEachWrite)
}
