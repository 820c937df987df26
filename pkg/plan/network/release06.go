package network

import "github.com/orch-dev/orch/pkg/api"

// IsTooOldForPairs reports whether a node runs 0.6.0, which encrypts only networks. Its pairs are at api.PairClear, so
// that a node can go back to that release.
func IsTooOldForPairs(n *api.Node) bool { return n.Info.Speaks() < api.ThisProtocol }

// withOldManagers ends the encryption of all pairs while a manager runs 0.6.0. That manager tells its followers that all
// nodes run 0.6.0, so the nodes would disagree about their pairs. The sessions stay, for the packets that are under way.
func withOldManagers(view *api.Snapshot, steps api.PairSteps) api.PairSteps {
	for _, n := range view.Nodes {
		if n.Role == api.RoleManager && IsTooOldForPairs(n) {
			return api.PairSteps{Public: min(steps.Public, api.PairTries), Private: min(steps.Private, api.PairTries)}
		}
	}
	return steps
}
