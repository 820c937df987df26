package model

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
)

// remedy does what a problem's advice says, after all faults have ended. No remedy removes a service. A problem
// without a case here must end by itself, because its cause has ended.
func (s *step) remedy(p overview.Problem) {
	commands := commandsIn(adviceOf(p))
	switch p.Code {
	case api.ProblemTasksFailing, api.ProblemNoNode, api.ProblemTasksWaiting, api.ProblemUpdatePaused, api.ProblemRoute, api.ProblemHookFailed:
		s.obey(p, slices.DeleteFunc(commands, isUsersChoice)...)
		s.mendService(p)
	case api.ProblemServerExited:
		s.obey(p, commands[0])
		s.mendService(p)
	case api.ProblemJobFailed:
		s.obey(p, commands[0])
		s.addCapacity()
		s.fixStack(p.Name)
		s.awaitRest()
		if !s.goes(p, 0) {
			s.obey(p, commands[1:]...)
		}
	case api.ProblemJobHangs, api.ProblemDatabaseUnfenced, api.ProblemBackupsMissing:
		s.obey(p, commands...)
	case api.ProblemVerifyFailed:
		s.fixUsers(p.Name) // their images load the dump
		s.obey(p, commands...)
	case api.ProblemBackupFailed, api.ProblemBackupOverdue:
		s.fixBackup(p.Name)
		s.obey(p, commands...)
	case api.ProblemVolumeLost, api.ProblemVolumeOutdated:
		s.goOnWithout(p, commands[0])
	case api.ProblemNotifyFailed, api.ProblemTransferStuck, api.ProblemMirrorDown, api.ProblemRebootUnfinished:
		s.obey(p, commands[:min(1, len(commands))]...) // the others are alternatives
	case api.ProblemMirrorSingle:
		s.addCapacity()
		s.fixUsers(p.Name)
	case api.ProblemNoEntrance:
		s.addCapacity()
	case api.ProblemAddressUnheld:
		s.mendAddress(p)
	default:
	}
}

// isUsersChoice reports whether an advised command helps only once the user has removed the cause. mendService types it then.
func isUsersChoice(lines []string) bool {
	startsWith := func(words string) bool { return strings.HasPrefix(lines[0], words) }
	return slices.ContainsFunc([]string{"service rollback ", "service resume ", "restart "}, startsWith)
}

// goOnWithout follows the first advice for a lost or outdated volume. If the volume's services suit no node or cannot load a dump, the
// command fails. The operator then fixes these services, and follows the new advice.
func (s *step) goOnWithout(p overview.Problem, lines []string) {
	secondProblem := false
	for _, line := range lines {
		c := s.execute(&command{door: s.anyDoor(), args: shellWords(line), givesUp: true})
		cannotLoad := !c.succeeded() && slices.ContainsFunc(s.usersOf(p.Name), func(svc *api.Service) bool { return isFlawed(&svc.Spec.Task) })
		secondProblem = secondProblem || cannotLoad || strings.Contains(c.stderr, "no other node can take")
	}
	if !secondProblem {
		return
	}
	s.addCapacity()
	s.fixUsers(p.Name)
	problems := overview.Problems(s.overview())
	if at := slices.IndexFunc(problems, sameProblem(p)); at >= 0 {
		s.obey(p, commandsIn(adviceOf(problems[at]))[0])
	}
}

// mendAddress may need several commands: a node can be drained and also lack the label.
func (s *step) mendAddress(p overview.Problem) {
	for range 3 {
		problems := overview.Problems(s.overview())
		at := slices.IndexFunc(problems, sameProblem(p))
		if at < 0 {
			return
		}
		s.obey(p, commandsIn(strings.ReplaceAll(adviceOf(problems[at]), "KEY=VALUE", addressLabel))...)
		s.goes(p, 4*lookEvery)
	}
}

// fixBackup removes the causes that "Backup" in docs/on-call.md lists, and that a day can leave behind.
func (s *step) fixBackup(volume string) {
	policy := volumerecords.Read(s.state).Get(volume).Policy
	if policy == nil {
		return
	}
	if storeRecords.Encoded(s.state)[policy.Store] == nil {
		s.createStore(policy.Store)
	}
	if policy.Dump == nil {
		return
	}
	for _, svc := range s.usersOf(volume) {
		hasPolicy := slices.ContainsFunc(svc.Spec.Backups, func(p api.BackupPolicy) bool { return p.Dump != nil })
		for _, m := range svc.Spec.Task.Mounts {
			if m.Source == volume && !m.ReadOnly && !hasPolicy {
				s.orch("service update --mount-rm %s --mount-add source=%s,target=%[1]s,readonly %[3]s", m.Target, volume, svc.Spec.Name)
			}
		}
	}
	s.fixUsers(volume)
}

// usersOf returns the services that mount a volume.
func (w *world) usersOf(volume string) []*api.Service {
	return slices.DeleteFunc(api.Sorted(w.state.Services), func(svc *api.Service) bool {
		return !slices.ContainsFunc(svc.Spec.Task.Mounts, func(m api.Mount) bool {
			return m.NamedVolume() && (m.Source == volume || slices.Contains(volumerecords.NamesOf(w.state, svc, m.Source), volume))
		})
	})
}

func (s *step) fixUsers(volume string) {
	for _, svc := range s.usersOf(volume) {
		s.fixService(svc.Spec.Name)
	}
	s.awaitRest()
}

func (s *step) awaitRest() { s.within(mendTime, func() bool { return s.unsettledTasks() == "" }) }

// addCapacity activates all nodes, and buys a second machine if the cluster has only one.
func (s *step) addCapacity() {
	for _, n := range api.Sorted(s.state.Nodes) {
		if n.Availability != api.AvailabilityActive {
			s.orch("node activate %s", n.ID)
		}
	}
	if len(s.machines) == 1 && s.hasMirrors() {
		s.join(s.addMachine(), api.RoleWorker)
	}
}
