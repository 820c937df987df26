package risk

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// A mirror or a backup protects only what a program writes into the volume. The nodes report which volumes have files.

// whyInVain says why a mirror would not let a volume's services go on elsewhere with their data, or returns "".
func (v *stackVolume) whyInVain(snap *api.Snapshot) string {
	databases := database.Read(snap, nil)
	for _, svc := range v.users {
		if all := databases.MisplacedOf(svc); len(all) > 0 {
			return fmt.Sprintf("the database of %s is %s. First %s, as `orch doctor` says, and print this file again", svc.Spec.Name, all[0].Where(), all[0].Fix())
		}
		if homes := home.Of(snap, svc, 1); len(homes) > 0 {
			return fmt.Sprintf("%s stays on %s anyway, with %v", svc.Spec.Name, homes[0].Hostname, homes[0])
		}
	}
	return ""
}

// isMissed reports whether a volume is meant for a database, and has no files because that writes elsewhere.
func (v *stackVolume) isMissed(snap *api.Snapshot) bool {
	databases := database.Read(snap, nil)
	return slices.ContainsFunc(v.users, func(svc *api.Service) bool {
		return slices.ContainsFunc(databases.MisplacedOf(svc), func(m *database.Misplaced) bool { return isInVain(&v.mount, m) })
	})
}

// isInVain reports whether a mount was meant for a misplaced database, and so has nothing to lose. misplaced may be nil.
func isInVain(m *api.Mount, misplaced *database.Misplaced) bool {
	return misplaced != nil && misplaced.IsMountEmpty && misplaced.Mount.Source == m.Source
}

// hasNoFiles reports whether a running task has found the volume of a service's mount empty, and none has found files.
func hasNoFiles(snap *api.Snapshot, svc *api.Service, m *api.Mount) (empty bool) {
	for _, t := range find.Tasks(snap, svc.ID) {
		switch files := t.Status.Files; {
		case !t.IsRunning():
		case files.Filled.Has(m.Target):
			return false
		case files.Empty.Has(m.Target):
			empty = true
		}
	}
	return empty
}

// isUnused reports whether a volume has never had files, and is not meant for a database. last may be nil.
func isUnused(snap *api.Snapshot, svc *api.Service, last *api.VolumeBackup) bool {
	if last == nil || !last.IsEmpty() {
		return false
	}
	isMeantForData := last.Dump != "" || len(database.Read(snap, nil).MisplacedOf(svc)) > 0
	if isMeantForData || volume.LastWithFiles(snap, last) != nil {
		return false
	}
	return slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool { return m.Source == last.Volume && hasNoFiles(snap, svc, &m) })
}

// questionOnFiles returns what is unknown about the data in the local volume of a service's mount, or "".
func questionOnFiles(snap *api.Snapshot, svc *api.Service, m *api.Mount) string {
	switch {
	case !isOwnData(*m), m.ReadOnly:
	case savesOnlySnapshots(svc, m): // see lostMemory
	case maySaveOnlySnapshots(svc, m) && api.Mirrors.Encoded(snap)[m.Source] != nil:
		return "whether the mirror " + m.Source + " gets each write of " + svc.Spec.Name + ": that needs appendonly yes in its settings"
	case m.Target == "/data/configdb" && database.IsServer(&svc.Spec): // only a config server of MongoDB writes there
	case hasNoFiles(snap, svc, m) && len(database.Read(snap, nil).MisplacedOf(svc)) == 0:
		return "whether " + svc.Spec.Name + " writes to " + m.Target + ": the volume " + m.Source + " has no files yet"
	}
	return ""
}
