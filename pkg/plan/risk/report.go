package risk

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// merged returns one row for equal risks of several nodes. It completes the rows, and sorts the worst to the front.
func merged(snap *api.Snapshot, risks []api.Risk) []api.Risk {
	type row struct {
		api.RiskKey
		then, fix string
	}
	rows, position := []api.Risk{}, map[row]int{}
	for _, r := range risks {
		key := row{r.RiskKey, r.Then, r.Fix}
		if i, has := position[key]; has {
			rows[i].Nodes = append(rows[i].Nodes, r.Nodes...)
			rows[i].NodeIDs = append(rows[i].NodeIDs, r.NodeIDs...)
			continue
		}
		position[key] = len(rows)
		rows = append(rows, r)
	}
	for i := range rows {
		r := &rows[i]
		r.IfLost, r.Accepted = cmp.Or(r.IfLost, nameNodes(r.Nodes, len(snap.Nodes))), isAccepted(snap, r.RiskKey)
	}
	slices.SortStableFunc(rows, func(a, b api.Risk) int { return cmp.Compare(rank(a.Kind), rank(b.Kind)) })
	return rows
}

func rank(kind api.RiskKind) int { return slices.Index(api.RiskKinds(), kind) }

func nameNodes(hostnames []string, ofAll int) string {
	if len(hostnames) == ofAll && ofAll > 1 {
		return "any"
	}
	return overview.AnyOf(hostnames)
}

// judgeNodes sums the report's risks up for each of its nodes.
func judgeNodes(report *api.RiskReport) {
	for i := range report.Nodes {
		n := &report.Nodes[i]
		n.Worst = ""
		for _, r := range report.Risks {
			isOfSetup := r.Kind == api.RiskNoAddress || r.Kind == api.RiskUnnoticed
			if !r.Accepted && !isOfSetup && slices.Contains(r.NodeIDs, n.ID) {
				n.Worst = cmp.Or(n.Worst, r.Kind)
			}
		}
		n.MayGo = !n.Worst.IsSerious() && !n.Partial && len(report.Down) == 0
	}
}

// OfStack returns a report without the risks and the questions that do not concern a stack.
func OfStack(snap *api.Snapshot, report *api.RiskReport, stack string) *api.RiskReport {
	services := find.Services(snap, stack)
	part := &api.RiskReport{At: report.At, Nodes: slices.Clone(report.Nodes), NoQuorum: report.NoQuorum, Down: downInStack(snap, report.Down, stack)}
	part.Risks = slices.DeleteFunc(slices.Clone(report.Risks), func(r api.Risk) bool {
		if r.Service != "" && !isClustersOwn(snap.ServiceByName(r.Service)) {
			return r.Stack != stack
		}
		return !slices.ContainsFunc(services, func(svc *api.Service) bool { return concerns(r.RiskKey, svc) })
	})
	part.Unknown = slices.DeleteFunc(slices.Clone(report.Unknown), func(q api.OpenQuestion) bool { return q.Stack != "" && q.Stack != stack })
	judgeNodes(part)
	return part
}
