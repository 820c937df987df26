package webpages

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Lengths of the lists on the first screen.
const (
	topProblems = 8
	topChanges  = 6
	topRows     = 8
)

// overviewView is the first screen: what is broken, why, what has changed, and what has most load.
func overviewView(v *visit) (string, any, error) {
	data := struct {
		Problems         []overview.Problem
		Hidden           int
		Risks            *riskList
		Changes          []api.ClusterEvent
		Release          *releaseRow
		Services         table[*serviceRow]
		Nodes            table[*nodeRow]
		Running, Desired int
	}{
		Problems: v.Problems,
		Risks:    v.risks(),
		Changes:  overview.Changes(v.Events, topChanges),
		Release:  v.lastRelease(),
		Services: v.serviceTable(v.Services, "cpu", topRows),
		Nodes:    v.nodeTable(v.Nodes, "cpu", topRows),
	}
	if len(v.Problems) > topProblems && v.Get("problems") != "all" {
		data.Problems, data.Hidden = v.Problems[:topProblems], len(v.Problems)-topProblems
	}
	for i := range v.Services {
		if status := &v.Services[i].Status; !status.Mode.Job() {
			data.Running, data.Desired = data.Running+status.Running, data.Desired+status.Desired-status.Completed
		}
	}
	if len(v.Problems) > 0 {
		return overview.Counted(len(v.Problems), "problem"), data, nil
	}
	return "Overview", data, nil
}

// nodeCount is how many nodes of some kind are ready.
type nodeCount struct{ Ready, All int }

// CountNodes counts the nodes of a role; "": all.
func (v *visit) CountNodes(role api.Role) (count nodeCount) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; role == "" || n.Role == role {
			count.All++
			if n.State == api.NodeReady {
				count.Ready++
			}
		}
	}
	return count
}
