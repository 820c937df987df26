package database

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/manual"
)

// Problems reports servers that share a directory, that write beside their volume, or that could run twice after their
// node is lost.
func (s *State) Problems() (problems []api.Problem) {
	for _, share := range s.Sharing() {
		problems = append(problems, s.ProblemOf(share))
	}
	for _, svc := range api.Sorted(s.snap.Services) {
		if all := s.MisplacedOf(svc); len(all) > 0 {
			problems = append(problems, all[0].Problem(svc.Spec.Name))
		}
		dir, movable := s.Movable(&svc.Spec)
		if !movable || svc.Spec.Replicas == 0 || s.Scope(dir) != Shared {
			continue
		}
		problems = append(problems, api.Problem{
			Kind: api.KindService, Name: svc.Spec.Name, Code: api.ProblemDatabaseUnfenced,
			Why: fmt.Sprintf("its database is on %v, which all nodes share, and it is no singleton: if its node stops responding, a second server starts on the same files", dir),
			Do: fmt.Sprintf("`orch service update --force %s` or its next deploy restarts it as a singleton, which stops without a quorum. "+
				"To accept the risk instead, set x-orch: {singleton: false}", svc.Spec.Name),
		})
	}
	return problems
}

// ProblemOf words a share. The advice stops the second server.
func (s *State) ProblemOf(share Share) api.Problem {
	svc := s.snap.Services[share.Second.ServiceID]
	keep := share.Second.Slot - 1
	stop := fmt.Sprintf("`orch service scale %s=%d` stops the second server; set that number in the compose file too", svc.Spec.Name, keep)
	if svc.Spec.Mode.Global() {
		stop = "give the service mode: replicated with one replica, or a directory for each task, and deploy it"
	}
	return api.Problem{
		Kind: api.KindService, Name: svc.Spec.Name, Code: api.ProblemDatabaseShared,
		Why: fmt.Sprintf("%s and %s both run a database server on %v, which destroys the data", s.snap.TaskName(share.First), s.snap.TaskName(share.Second), share.Directory),
		Do:  fmt.Sprintf("%s. Then check the data, or restore a backup. If both may write, %s", stop, share.Directory.HowToAllow()),
	}
}

// Problem words a misplaced database.
func (m *Misplaced) Problem(service string) api.Problem {
	harm := "Mirrors, moves and restores of that lack the database"
	if !m.InVolume {
		harm = "Its next task starts with an empty database"
	}
	return api.Problem{
		Kind: api.KindService, Name: service, Code: api.ProblemDatabaseMisplaced,
		Why: fmt.Sprintf("its database is %s. %s", m.Where(), harm),
		Do:  fmt.Sprintf("%s, and deploy. %s: see %s", m.Fix(), m.HowToKeep(), manual.MisplacedFiles),
	}
}
