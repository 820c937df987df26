// Package overview describes a cluster for people: what is broken, what has changed, and the words
// for states and amounts. The page and the command line use it, so that both say the same.
package overview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/label"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// Cluster has the answers of a manager. Found, Events and Usage are optional.
type Cluster struct {
	Nodes    []api.NodeEntry
	Services []api.ServiceEntry
	Found    []api.Problem      // by the features
	Events   []api.ClusterEvent // oldest first
	Usage    *api.ClusterUsage

	doubts map[api.ServiceID]doubt // set by Observed
}

// Problem is something that needs a user's attention.
type Problem struct {
	Kind    api.Kind        `json:"kind"` // KindCluster, KindNode or KindService
	Name    string          `json:"name"`
	State   string          `json:"state"` // a few words: "down 4m", "3/5"
	Why     string          `json:"why"`   // one line
	Cause   Cause           `json:"cause"`
	Code    api.ProblemCode `json:"code,omitempty"`
	Run     int             `json:"run,omitempty"`    // see api.Problem
	Do      string          `json:"do,omitempty"`     // advice, if it depends on the details
	Serves  bool            `json:"serves,omitempty"` // some tasks of the service still run, or the problem is only a warning
	Planned bool            `json:"-"`                // see the function
}

// Cause is the kind of a problem, and the name of its check in `orch doctor`.
type Cause string

const (
	CauseQuorum  Cause = "quorum"
	CauseNode    Cause = "node"
	CauseChanges Cause = "changes"
	CauseEngine  Cause = "engine"
	CauseDisk    Cause = "disk"
	CauseService Cause = "service"
	CauseNetwork Cause = "network"
	// The features' problems have their kind as the cause.
	CauseVolume  = Cause(api.KindVolume)
	CauseCluster = Cause(api.KindCluster)
	CauseNotify  = Cause(api.KindNotify)
	CauseAddress = Cause(api.KindAddress)
)

// fullDisk is the used share from which a disk is a problem.
const fullDisk = 0.9

// Problems returns what is broken, causes before their effects: the cluster, nodes, services.
// Tasks that are only starting are no problem, and neither is what Planned returns. c is a result of Observed.
func Problems(c *Cluster) (broken []Problem) {
	for _, p := range allProblems(c) {
		if !p.Planned {
			broken = append(broken, p)
		}
	}
	return broken
}

// Planned returns what would be broken, if it did not follow from a reboot that goes as planned.
func Planned(c *Cluster) (planned []Problem) {
	for _, p := range allProblems(c) {
		if p.Planned {
			planned = append(planned, p)
		}
	}
	return planned
}

func allProblems(c *Cluster) []Problem {
	var problems []Problem
	if !c.HasLeader() {
		problems = leaderProblems(c)
	}
	for i := range c.Nodes {
		if p, broken := nodeProblem(&c.Nodes[i], c.Usage); broken {
			problems = append(problems, p)
		}
	}
	for i := range c.Found {
		if f := &c.Found[i]; f.Kind != api.KindService {
			problems = append(problems, foundProblem(f))
		}
	}
	for i := range c.Services {
		s := &c.Services[i]
		if s.Spec.Task.Attended != nil { // `orch run` tells its user. If that user is gone, the leader removes the service
			continue
		}
		if v := Judge(s, c); v.HasProblem() || v.Planned && v.Code != "" {
			problems = append(problems, Problem{
				Kind: api.KindService, Name: s.Spec.Name, State: Replicas(s.Status), Serves: v.Standing == Impaired,
				Cause: v.Cause, Code: v.Code, Run: v.Run, Why: v.Why, Do: v.Do, Planned: v.Planned,
			})
		}
	}
	return problems
}

// foundProblem completes a feature's problem.
func foundProblem(f *api.Problem) Problem {
	t := TraitsOf(f.Code)
	p := Problem{
		Kind: f.Kind, Name: f.Name, Code: f.Code, Why: OneLine(f.Why), Do: f.Do,
		State: t.State, Cause: cmp.Or(t.Cause, Cause(f.Kind)), Serves: t.Warns,
	}
	if isExcusedByFinder(f) {
		p.State, p.Planned = "waits", true
	}
	return p
}

func nodeProblem(n *api.NodeEntry, usage *api.ClusterUsage) (_ Problem, broken bool) {
	problem := func(cause Cause, code api.ProblemCode, state, why string) (Problem, bool) {
		p := Problem{Kind: api.KindNode, Name: n.Hostname, State: state, Why: why, Cause: cause, Code: code}
		switch {
		case n.IsAwaited():
			p.Do = "check the leader's network and load first, with `orch doctor` and `orch top` there"
		case n.KernelAnswers():
			p.Do = "`orch doctor --all=false` there says whether it waits for `orch unlock`, or its firewall is closed. If not: `systemctl restart orch`, and `journalctl -u orch` if it does not stay up"
		}
		return p, true
	}
	switch {
	case n.Info.NetworkError != "" && (n.State == api.NodeReady || stillReports(n)):
		return networkProblem(&n.Node), true
	case n.State != api.NodeReady && n.Rebooting:
		return Problem{Kind: api.KindNode, Name: n.Hostname, State: "reboots", Why: "its machine is expected back", Cause: CauseNode, Code: api.ProblemNodeDown, Planned: true}, true
	case n.RebootLoop:
		return Problem{
			Kind: api.KindNode, Name: n.Hostname, State: "reboots", Cause: CauseNode, Code: api.ProblemNodeDown,
			Why: "it seems to be in a reboot loop: at least three reboots in a row, each within five minutes of its return",
			Do:  "if you have not asked for these reboots, `journalctl -b -1` there says what has",
		}, true
	case n.OldAuthority:
		return Problem{
			Kind: api.KindNode, Name: n.Hostname, State: "down", Cause: CauseNode, Code: api.ProblemNodeDown,
			Why: "it has missed the replacement of the cluster's CA, so the other nodes refuse its certificate",
			Do:  "run `orch node rm --await-volumes " + shell.Word(n.Hostname) + "` here and `orch leave --force --await-volumes` there, and join it again",
		}, true
	case n.State != api.NodeReady && n.Info.OrchVersion != "" && n.Info.Speaks() < api.OldestProtocol:
		return Problem{
			Kind: api.KindNode, Name: n.Hostname, State: "down", Cause: CauseNode, Code: api.ProblemNodeDown,
			Why: "it last ran orch " + n.Info.OrchVersion + ", which does not work with " + api.ThisRelease,
			Do:  api.UpgradeOldNode,
		}, true
	case n.State != api.NodeReady && stillReports(n):
		return Problem{
			Kind: api.KindNode, Name: n.Hostname, State: "starts", Cause: CauseNode, Code: api.ProblemNodeDown,
			Why: "it was down, and responds again; it is ready when it has applied its network plan",
			Do:  "wait a moment. If the node does not become ready, `journalctl -u orch` there says why",
		}, true
	case n.State != api.NodeReady && n.SeenAgo > 0:
		return problem(CauseNode, api.ProblemNodeDown, "down "+Duration(n.SeenAgo), whyDown(&n.Node))
	case n.State != api.NodeReady:
		return problem(CauseNode, api.ProblemNodeDown, "down", whyDown(&n.Node))
	case n.Behind:
		return problem(CauseChanges, api.ProblemNodeBehind, "behind", "it does not apply the cluster's changes, and may send clients to tasks that have stopped")
	case n.Info.EngineSilent:
		return problem(CauseEngine, api.ProblemEngineSilent, "engine hangs", "its Docker Engine does not answer: running tasks continue, but no task can start or stop")
	case usage == nil:
		return Problem{}, false
	}
	for _, u := range usage.Nodes {
		if u.ID == n.ID {
			return FullDisk(n.Hostname, u.Disks)
		}
	}
	return Problem{}, false
}

func whyDown(n *api.Node) string {
	switch {
	case n.IsAwaited():
		return WhyAwaited(n)
	case n.KernelAnswers():
		return "its daemon does not respond, but its kernel does: the tasks that cannot move still serve there"
	}
	return "it does not respond"
}

// WhyAwaited describes a node that is down, and that the leader waits for.
func WhyAwaited(n *api.Node) string {
	silence := "it does not respond"
	if n.KernelAnswers() {
		silence = "its daemon does not respond, but its kernel does"
	}
	return silence + "; its tasks stay " + n.WhyAwaited() + ". If the machine is lost, `orch node drain " + n.Hostname + "` ends the wait"
}

// FullDisk returns the problem of a node whose fullest disk has too little room.
func FullDisk(node string, disks []api.DiskUsage) (_ Problem, full bool) {
	disk := api.FullestDisk(disks)
	return Problem{
		Kind: api.KindNode, Name: node, Cause: CauseDisk, Code: api.ProblemDiskFull,
		State: fmt.Sprintf("disk %.0f%%", 100*disk.Used()), Why: fmt.Sprintf("%s has %s free", disk.Path, Bytes(disk.Free)),
	}, disk.Used() >= fullDisk
}

// Failed reports whether an event is bad news.
func Failed(e api.ClusterEvent) bool {
	switch e.What {
	case string(api.TaskFailed), string(api.TaskRejected), string(api.TaskOrphaned), string(api.NodeDown), label.EventWarning:
		return true
	case label.EventUpdatePaused, string(api.RollbackRunning), string(api.RollbackPaused), string(api.RollbackComplete):
		return e.Kind == api.KindService
	}
	return false
}

// Latest returns at most limit matching events, newest first.
func Latest(events []api.ClusterEvent, limit int, matches func(*api.ClusterEvent) bool) (latest []api.ClusterEvent) {
	for _, e := range slices.Backward(events) {
		if len(latest) == limit {
			break
		}
		if matches(&e) {
			latest = append(latest, e)
		}
	}
	return latest
}

// Changes returns the latest events, at most limit and newest first. It omits tasks that started or
// stopped as planned, and all but the latest of repeated failures of a service.
func Changes(events []api.ClusterEvent, limit int) []api.ClusterEvent {
	failing := make(map[string]bool)
	return Latest(events, limit, func(e *api.ClusterEvent) bool {
		if e.Kind == api.KindTask {
			if !Failed(*e) || failing[e.Service] {
				return false
			}
			failing[e.Service] = true
		}
		return true
	})
}
