package services

import "github.com/orch-dev/orch/pkg/api"

// networkErrors returns the errors of the ready nodes that cannot apply their network plans, by hostname.
func networkErrors(snap *api.Snapshot) map[string]string {
	var found map[string]string
	for _, n := range snap.Nodes {
		if n.State != api.NodeReady || n.Info.NetworkError == "" {
			continue
		}
		if found == nil {
			found = make(map[string]string)
		}
		found[n.Hostname] = n.Info.NetworkError
	}
	return found
}
