package risk

import "github.com/orch-dev/orch/pkg/api"

// MirrorManagers is the least number of managers with which a mirror protects a volume. With fewer, the loss of a
// manager ends the quorum. Nothing fails over then, and writes hang if that manager had the second copy.
const MirrorManagers = 3

func (l *loss) mayMirror() bool { return len(l.Snapshot.Managers()) >= MirrorManagers }

// plainVolumeFix says how a service's plain volume gets its next protection: backups, and then a mirror.
func (l *loss) plainVolumeFix(svc *api.Service, hasBackup bool) string {
	switch {
	case hasBackup, l.mayMirror():
		return l.newMirrorFix(svc)
	case svc.Stack == "":
		return "deploy it from a compose file, with x-orch.backup"
	}
	return overrideFix(svc) + ", for backups"
}

// newMirrorFix says how a service's plain volume gets a mirror.
func (l *loss) newMirrorFix(svc *api.Service) string {
	if l.mayMirror() {
		return overrideFix(svc)
	}
	return l.quorumFix() + ", then " + overrideFix(svc)
}
