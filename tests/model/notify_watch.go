package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

const (
	// tellTime covers the patience, the rest after a message, and the longest pause between two attempts.
	tellTime = 7 * time.Minute
	// calmTime is how long something that keeps breaking must stay mended at most.
	calmTime = 30 * time.Minute
)

func watchTargets(w *world) watcher {
	emptyQuorumFiles()
	w.people.inboxes = inboxes{byName: map[string]*inbox{}, absent: map[string]int{}}
	return watcher{committed: w.followTargets, rewound: w.rewindTargets, audit: (*step).awaitNews}
}

// awaitNews checks that each target hears of the deploys, and of the problems that last.
func (s *step) awaitNews() {
	var lasting []overview.Problem
	first := true
	s.awaitInboxes(tellTime, func(c *overview.Cluster) func(*inbox) string {
		now := overview.Problems(c)
		if first {
			lasting, first = now, false
		}
		lasting = slices.DeleteFunc(lasting, func(p overview.Problem) bool { return !slices.ContainsFunc(now, sameProblem(p)) })
		return func(b *inbox) string { return cmp.Or(b.missesProblem(lasting), b.missesDeploy(c), b.missesCall()) }
	})
}

// awaitMended checks that each target hears of the end of all problems.
func (s *step) awaitMended() {
	s.awaitInboxes(calmTime+tellTime, func(c *overview.Cluster) func(*inbox) string {
		return func(b *inbox) string { return b.missesEnd(overview.Problems(c)) }
	})
}

// awaitInboxes looks at the cluster until no inbox misses anything.
func (s *step) awaitInboxes(limit time.Duration, look func(*overview.Cluster) (misses func(*inbox) string)) {
	for end := time.Now().Add(limit); len(s.people.inboxes.byName) > 0 && !s.state.IsRehearsal(); {
		misses, missing := look(s.overview()), ""
		for _, b := range api.Sorted(s.people.inboxes.byName) {
			if what := misses(b); what != "" {
				missing = fmt.Sprintf("the target %s has not heard %s", b.name, what)
			}
		}
		if missing != "" && time.Now().After(end) {
			s.violate(toldOnce, "after %v, %s", limit, missing)
		}
		if missing == "" || !s.sleep(s.ctx, lookEvery) {
			return
		}
	}
}

// missesProblem leaves out the target's own failure.
func (b *inbox) missesProblem(lasting []overview.Problem) string {
	for _, p := range lasting {
		object := objectOf(p.Kind, p.Name)
		owed := b.name != heartbeat && object != objectOf(api.KindNotify, b.name)
		if owed && !b.knows(object) && !b.excusesGap(object) {
			return fmt.Sprintf("that %s %s is broken: %s", p.Kind, p.Name, p.Why)
		}
	}
	return ""
}

func (b *inbox) missesDeploy(c *overview.Cluster) string {
	untold := b.untoldDeploy(c)
	return when(untold != "" && !b.excusesGap(deployNews), untold)
}

func (b *inbox) untoldDeploy(c *overview.Cluster) string {
	for _, svc := range c.Services {
		heard, owed := b.owed[svc.Spec.Name]
		if !owed || b.name == heartbeat || svc.Editable() != nil || svc.Spec.Task.Attended != nil || strings.HasPrefix(svc.Spec.Name, api.ScratchPrefix) {
			continue
		}
		unfinished := func(other api.ServiceEntry) bool {
			return other.Stack == svc.Stack && (!other.Status.Converged || other.Update.Running())
		}
		switch update := svc.Update; {
		case update.Paused() && !slices.Contains(heard, news.DeployPaused):
			return "that the update of " + svc.Spec.Name + " is paused"
		case update != nil && update.State == api.RollbackComplete && !slices.Contains(heard, news.DeployRolledBack):
			return "that " + svc.Spec.Name + " was rolled back"
		case b.name == ops && len(heard) == 0 && !slices.ContainsFunc(c.Services, unfinished):
			return "of the deploy of " + svc.Spec.Name
		}
	}
	return ""
}

// missesCall allows a heartbeat the three intervals of the manual.
func (b *inbox) missesCall() string {
	return when(b.name == heartbeat && time.Since(b.lastCall) > 3*heartbeatEvery, "a heartbeat")
}

func (b *inbox) missesEnd(problems []overview.Problem) string {
	for _, object := range api.SortedKeys(b.broken) {
		lasts := slices.ContainsFunc(problems, func(p overview.Problem) bool { return objectOf(p.Kind, p.Name) == object })
		if !lasts && !b.excusesGap(object) {
			return "that " + object + " is mended"
		}
	}
	if b.quorumLost == nil {
		return ""
	}
	senderIsGone := b.quorumLost.dead() || b.quorumLost.manager == nil
	if senderIsGone && b.excuse(quorumBackUntold, b.name) {
		return ""
	}
	return when(!b.excusesGap(deployNews), "that the quorum is back")
}
