package frontdoor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// exposed returns the steps after a break-in for the secrets that each front door has, and orch cannot replace.
func exposed(snap *api.Snapshot, role api.Role) (steps []string) {
	pending := certs.Pending(snap)
	for _, own := range pending.Supplied {
		steps = append(steps, fmt.Sprintf("Replace and revoke your own certificate for %s, in the secret %s", own.Host, own.Secret))
	}
	var passwords []string
	for _, svc := range snap.Services {
		for _, route := range svc.Spec.HTTP {
			if route.Auth != "" {
				passwords = append(passwords, route.Auth)
			}
		}
	}
	slices.Sort(passwords)
	if len(passwords) > 0 {
		steps = append(steps, "Replace the passwords of routes, in the secrets "+strings.Join(slices.Compact(passwords), ", "))
	}
	if role == api.RoleManager && certs.Account(snap) != nil {
		steps = append(steps, "Search the Certificate Transparency logs for certificates of your host names that the intruder has ordered, and have them revoked")
	}
	private := strings.Join(pending.Irrevocable, ", ")
	switch {
	case role == api.RoleManager && (private != "" || snap.Cluster.UI != nil):
		steps = append(steps, "Remove orch's old CA from all browsers that trust it, and give them the new one from `orch ca --http`")
	case private != "":
		steps = append(steps, fmt.Sprintf("Browsers accept the old certificates of %s until they expire. To end that, run `orch ca rotate`, and give them the new CA from `orch ca --http`", private))
	}
	return steps
}
