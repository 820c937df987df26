package model

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/doctor"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

const (
	// lookEvery is how often the operator looks at the problems.
	lookEvery = 5 * time.Second
	// mendTime is how long a problem may outlast its remedy.
	mendTime = 2 * time.Minute
	// maxRemedies bounds a chain of problems, each of which shows when the one before is mended.
	maxRemedies = 25
)

// watchAdvice follows the advice of all problems. It must be the last watcher: a deploy would hide from the others
// what has not settled by itself.
func watchAdvice(*world) watcher {
	return watcher{audit: func(s *step) {
		s.followAdvice()
		s.awaitMended()
		s.settle()
	}}
}

// overview asks the leader what `orch top` asks. The command itself does not print the advice.
func (s *step) overview() *overview.Cluster {
	var cluster overview.Cluster
	answers := func() bool {
		m := s.leader()
		if m == nil {
			return false
		}
		services, errServices := call(s.ctx, s.world, m.localClient(nil), api.CallServices, &api.ServicesRequest{Problems: true})
		nodes, err := call(s.ctx, s.world, m.localClient(nil), api.CallNodes, &api.NodesRequest{})
		if cmp.Or(errServices, err) != nil {
			return false
		}
		cluster = overview.Cluster{Nodes: nodes.Nodes, Services: services.Services, Found: services.Problems}
		return true
	}
	if !s.within(time.Minute, answers) {
		s.violate(settles, "no leader tells the problems")
	}
	return &cluster
}

func sameProblem(p overview.Problem) func(overview.Problem) bool {
	return func(o overview.Problem) bool { return o.Kind == p.Kind && o.Name == p.Name && o.Code == p.Code }
}

// goes reports whether a problem is gone within a time.
func (s *step) goes(p overview.Problem, limit time.Duration) bool {
	for end := time.Now().Add(limit); slices.ContainsFunc(overview.Problems(s.overview()), sameProblem(p)); {
		if !time.Now().Before(end) || !s.sleep(s.ctx, lookEvery) {
			return false
		}
	}
	return true
}

// followAdvice mends one problem after the other, until `orch top` shows none.
func (s *step) followAdvice() {
	for range maxRemedies {
		problems := overview.Problems(s.overview())
		if len(problems) == 0 || s.ctx.Err() != nil {
			s.checkTop()
			return
		}
		p := slices.MinFunc(problems, func(a, b overview.Problem) int { return urgency(b) - urgency(a) })
		if s.goes(p, lookEvery) {
			continue
		}
		s.sayProblem(p)
		s.remedy(p)
		if !s.goes(p, mendTime) && (!s.awaitSlowLoaders() || !s.goes(p, mendTime)) {
			s.violate(adviceMends, "%s %s keeps the problem %s (%s) after this advice: %s", p.Kind, p.Name, p.Code, p.Why, adviceOf(p))
		}
	}
	s.violate(adviceMends, "after %d remedies there are still problems: %+v", maxRemedies, overview.Problems(s.overview()))
}

func adviceOf(p overview.Problem) string { return doctor.FindingOf(p).Do }

func (w *world) sayProblem(p overview.Problem) {
	w.say("# %s %s has the problem %s: %s\n# the advice: %s", p.Kind, p.Name, p.Code, p.Why, adviceOf(p))
}

// urgency ranks causes above their effects. A job may need its services, and so does a dump.
func urgency(p overview.Problem) int {
	switch {
	case p.Kind == api.KindNode:
		return 4
	case p.Code == api.ProblemVolumeLost, p.Code == api.ProblemVolumeOutdated, p.Code == api.ProblemTransferStuck, p.Code == api.ProblemMirrorDown:
		return 3
	case p.Kind == api.KindService && p.Code != api.ProblemJobFailed:
		return 2
	default:
		return 1
	}
}

// commandsIn returns the commands of orch that a text has in backticks. Each is a list of lines that && has joined.
func commandsIn(advice string) (commands [][]string) {
	for i, quoted := range strings.Split(advice, "`") {
		if line, isOrch := strings.CutPrefix(quoted, "orch "); i%2 == 1 && isOrch {
			commands = append(commands, strings.Split(line, " && orch "))
		}
	}
	return commands
}

// obey types commands of an advice, and demands that they succeed as they stand.
func (s *step) obey(p overview.Problem, commands ...[]string) {
	for _, line := range slices.Concat(commands...) {
		c := s.execute(&command{door: s.anyDoor(), args: shellWords(line), givesUp: true})
		if !c.succeeded() && c.status != exitInterrupted && !s.goes(p, 0) {
			s.violate(adviceMends, "%s %s has the problem %s, and the advised `orch %s` fails: %s", p.Kind, p.Name, p.Code, line, c.stderr)
		}
	}
}

// checkTop checks that `orch top` agrees that nothing is broken.
func (s *step) checkTop() {
	m := s.leader() // another manager may have just started, and know no leader yet
	if m == nil {
		s.violate(settles, "there is no leader")
		return
	}
	shown := s.orchAt(on(m), "top --format json")
	if strings.Contains(shown.stdout, `"problem":`) && len(overview.Problems(s.overview())) == 0 {
		s.violate(adviceMends, "all is mended, but `orch top` shows a problem: %s", shown.stdout)
	}
}
