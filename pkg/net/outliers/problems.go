package outliers

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/outlier"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// mostNamed bounds the nodes or tasks in one sentence.
const mostNamed = 3

// problems returns the bad paths, the full tables, and the services with ejected tasks.
func (l *ledger) problems(snap *api.Snapshot, _ time.Time) []api.Problem {
	reports := l.current(snap)
	return slices.Concat(pathProblems(l.badLinks(snap, reports), provenNodes(reports)), tableProblems(reports), ejectionProblems(ejectedTasks(snap, reports)))
}

// explain adds what concerns a service, a task or a node.
func (l *ledger) explain(snap *api.Snapshot, _ time.Time, why *api.Why) {
	reports := l.current(snap)
	add := func(code api.ProblemCode, reason string) {
		if why.Reasons = append(why.Reasons, reason); why.Kind != api.KindTask {
			why.Code = cmp.Or(why.Code, code)
		}
	}
	concerns := func(t *api.Task) bool {
		return why.ID == string(t.ID) || why.ID == string(t.ServiceID) || why.ID == string(t.NodeID)
	}
	for _, e := range ejectedTasks(snap, reports) {
		if !concerns(e.task) {
			continue
		}
		reason := fmt.Sprintf("%v. It is tried again after a pause of %s. %s", e, overview.Duration(e.Pause), e.advice())
		if e.Reprieved {
			reason = fmt.Sprintf("%v. %s", e, e.advice())
		}
		if why.Kind == api.KindNode {
			why.Reasons = append(why.Reasons, reason)
		} else {
			add(api.ProblemReplicaEjected, reason)
		}
	}
	hosts := make(map[api.NodeID]bool)
	for _, t := range snap.Tasks {
		hosts[t.NodeID] = hosts[t.NodeID] || concerns(t) && !t.HasEnded()
	}
	for _, link := range l.badLinks(snap, reports) {
		switch {
		case why.ID == string(link.from.ID) || why.ID == string(link.to.ID):
			add(api.ProblemPathBroken, link.String())
		case why.Kind != api.KindNode && (hosts[link.from.ID] || hosts[link.to.ID]):
			why.Reasons = append(why.Reasons, link.String()+"; each of them prefers the replicas that it reaches well")
		}
	}
	for _, p := range tableProblems(reports) {
		if why.Kind == api.KindNode && p.Name == why.Name {
			add(p.Code, p.Why+". "+p.Do)
		}
	}
}

// ejected is a task with the nodes that have ejected it, and the first one's evidence.
type ejected struct {
	outlier.Ejection
	task       *api.Task
	name, node string
	by         []string
}

// ejectedTasks returns the ejected tasks that still run, by name.
func ejectedTasks(snap *api.Snapshot, reports []nodeReport) (list []*ejected) {
	tasks := make(map[api.TaskID]*ejected)
	for _, r := range reports {
		for _, e := range r.Now {
			t := snap.Tasks[e.Task]
			if t == nil || !t.IsReady() || snap.Nodes[t.NodeID] == nil {
				continue
			}
			if tasks[t.ID] == nil {
				tasks[t.ID] = &ejected{Ejection: e, task: t, name: snap.TaskName(t), node: snap.Nodes[t.NodeID].Hostname}
				list = append(list, tasks[t.ID])
			}
			tasks[t.ID].add(e, r.node.Hostname)
		}
	}
	slices.SortFunc(list, func(a, b *ejected) int { return cmp.Compare(a.name, b.name) })
	return list
}

// add adds a node's report. A reprieve goes before an ejection, because clients still suffer.
func (e *ejected) add(report outlier.Ejection, node string) {
	if report.Reprieved && !e.Reprieved {
		e.Ejection, e.by = report, nil
	}
	if report.Reprieved == e.Reprieved && !slices.Contains(e.by, node) {
		e.by = append(e.by, node)
	}
}

func (e *ejected) String() string {
	if e.Reprieved {
		return fmt.Sprintf("%s on %s still gets clients from %s, because at most half of the replicas are ejected: %s", e.name, e.node, some(e.by), e.evidence())
	}
	return fmt.Sprintf("%s on %s gets no new clients from %s: %s", e.name, e.node, some(e.by), e.evidence())
}

func (e *ejected) evidence() string {
	clients, fails := "connections to the virtual IP", "refused"
	if e.Requests {
		clients, fails = "HTTP requests", "failed"
	} else if e.Port != "" {
		clients = "connections to port " + e.Port
	}
	own, others := e.Charge.Own, e.Charge.Others
	if e.Charge.Fault == loadbalancer.Hangs {
		return fmt.Sprintf("it answered none of %d %s, the other replicas %d of %d", own.Of, clients, others.Of-others.Bad, others.Of)
	}
	return fmt.Sprintf("it %s %d of %d %s, the other replicas %d of %d", fails, own.Bad, own.Of, clients, others.Bad, others.Of)
}

func (e *ejected) advice() string {
	advice := fmt.Sprintf("`orch service logs %[1]s` may show why, and `orch restart %[1]s` replaces the task", shell.Word(e.name))
	switch {
	case e.Charge.Fault != loadbalancer.Hangs || slices.Contains(e.by, e.node):
		return advice
	case e.DSR:
		return "the network may drop its direct replies to clients: deploy the service with `x-orch: {return: tunnel}`. If that does not help, " + advice
	}
	return advice + "; `orch doctor` tests whether the network to its node is the cause"
}

// ejectionProblems returns a problem for each service, with the evidence on the task that harms clients most.
func ejectionProblems(tasks []*ejected) (problems []api.Problem) {
	byService := make(map[string][]*ejected)
	for _, e := range tasks {
		byService[e.task.ServiceName] = append(byService[e.task.ServiceName], e)
	}
	for _, service := range api.SortedKeys(byService) {
		all := byService[service]
		at := max(slices.IndexFunc(all, func(e *ejected) bool { return e.Reprieved }), 0)
		first, rest := all[at], slices.Concat(all[:at], all[at+1:])
		why := first.String()
		if len(rest) > 0 {
			var names []string
			for _, e := range rest {
				names = append(names, e.name)
			}
			why += "; also broken: " + some(names)
		}
		problems = append(problems, api.Problem{
			Kind: api.KindService, Name: service, Code: api.ProblemReplicaEjected, Why: why, Do: first.advice(), FailsClients: first.Reprieved,
		})
	}
	return problems
}

// tableProblems returns a problem for each node with a table that is nearly full. It names the fullest.
func tableProblems(reports []nodeReport) (problems []api.Problem) {
	for _, r := range reports {
		if len(r.Tables) == 0 {
			continue
		}
		t := slices.MaxFunc(r.Tables, func(a, b outlier.Table) int { return cmp.Compare(a.Used*b.Size, b.Used*a.Size) })
		harm := "connections that find no room may break"
		do := fmt.Sprintf("`orch net flows --node %s` shows who uses them. If these clients are wanted, double --max-flows in ORCH_OPTS in /etc/default/orch "+
			"there, and run `systemctl restart orch`: open connections stay", r.node.Hostname)
		if t.OfPlan {
			harm = "changes that would overfill it are refused"
			do = "remove some tasks, services or published ports; `orch net ls` lists each port with its tasks"
		}
		problems = append(problems, api.Problem{
			Kind: api.KindNode, Name: r.node.Hostname, Code: api.ProblemTableFull,
			Why: fmt.Sprintf("its table %s has %d of %d entries; %s", t.Name, t.Used, t.Size, harm), Do: do,
		})
	}
	return problems
}

// some enumerates the first few names.
func some(names []string) string {
	if len(names) > mostNamed+1 {
		names = append(slices.Clone(names[:mostNamed]), fmt.Sprintf("%d more", len(names)-mostNamed))
	}
	return overview.Enumerate(names, "and")
}
