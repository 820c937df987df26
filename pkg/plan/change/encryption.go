package change

import (
	"fmt"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// checkEncryption refuses services on encrypted networks while a node that they need cannot
// encrypt. That is a node that can run a task, or that forwards clients of a published port or a host name.
func checkEncryption(snap *api.Snapshot, services []*api.Service) error {
	var problems []string
	for _, svc := range services {
		spec := &svc.Spec
		network := spec.EncryptedNetwork(snap)
		if network == nil {
			continue
		}
		nodes, why := find.Candidates(snap, spec), "can run it"
		do := "fix these nodes, exclude them from the service (deploy.placement.constraints), or leave out encrypted"
		if spec.ServedByAllNodes() {
			nodes, why = find.Nodes(snap), "can run it or forward its clients"
			do = "fix these nodes, or leave out encrypted"
		}
		var lacking []string
		for _, n := range nodes {
			if lacks := n.LacksEncryption(); lacks != "" {
				lacking = append(lacking, fmt.Sprintf("%s (%s)", n.Hostname, lacks))
			}
		}
		if len(lacking) > 0 {
			problems = append(problems, fmt.Sprintf("service %s: its network %s is encrypted, but some nodes that %s cannot encrypt: %s; %s",
				spec.Name, network.Name, why, strings.Join(lacking, ", "), do))
		}
	}
	return api.Refuse(api.CodeInvalid, problems)
}
