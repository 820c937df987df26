package webpages

import (
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// topRisks is the length of the list of risks on the first screen.
const topRisks = 5

// riskList is what the loss of a machine would cost, as `orch risks` shows it.
type riskList struct {
	Summary     string
	Rows        []api.Risk
	Hidden      int
	Unknown     []api.OpenQuestion
	Assumptions string
}

// risks returns nil for a cluster of one machine, and while there is no forecast.
func (v *visit) risks() *riskList {
	report, _ := lately(v, api.CallRisks, &api.RisksRequest{Glance: true}, usageAge)
	list := &riskList{Summary: overview.RiskSummary(report), Rows: overview.OpenRisks(report)}
	switch {
	case list.Summary == "":
		return nil
	case len(list.Rows) > topRisks && v.Get("risks") != "all":
		list.Rows, list.Hidden = list.Rows[:topRisks], len(list.Rows)-topRisks
	default:
		list.Unknown, list.Assumptions = report.Unknown, overview.Assumptions
	}
	return list
}
