package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A stack under a new name gets new volumes. Its first deploy tells an admin of the volumes that the old name has left.

// survey refuses what preflight does, and also warns of the volumes of removed stacks.
func survey(ctx context.Context, m *feature.Manager, req *api.DeployRequest) ([]string, error) {
	warnings, err := preflight(ctx, m, req)
	isDeployer := feature.LimitsOf(ctx) != nil // must not learn of other stacks
	if err != nil || isDeployer {
		return warnings, err
	}
	snap := m.Replica.Snapshot()
	found := namesakes(snap, req)
	if len(found) == 0 {
		return warnings, nil
	}
	names := &api.VolumeNames{}
	for _, n := range found {
		names.Names = append(names.Names, n.volume)
	}
	hasOne := func(n *api.Node) bool { return slices.ContainsFunc(names.Names, n.Info.HasVolume) }
	answers := feature.AskNodes(ctx, m, api.CallMadeVolumes, find.ReadyNodes(snap, hasOne), names, feature.CheckTimeout)
	for _, n := range found {
		if nodes := n.holders(answers.Nodes); len(nodes) > 0 {
			warnings = append(warnings, n.warning(req.Stack, nodes))
		}
	}
	return warnings, nil
}

// namesake is an unused volume whose name has the key of a new volume, after the name of no present stack.
type namesake struct{ volume, stack, key string }

// namesakes returns nothing unless the request is a stack's first deploy.
func namesakes(snap *api.Snapshot, req *api.DeployRequest) (found []namesake) {
	if req.Stack == "" || find.HasServices(snap, req.Stack) {
		return nil
	}
	existing, used, stacks := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, n := range snap.Nodes {
		for _, name := range n.Info.Volumes {
			existing[name] = true
		}
	}
	for _, svc := range snap.Services {
		stacks[svc.Stack] = true
		noteVolumes(used, &svc.Spec)
	}
	wanted := map[string]bool{}
	for i := range req.Services {
		noteVolumes(wanted, &req.Services[i])
	}
	for _, name := range api.SortedKeys(wanted) {
		key, hasUsualName := strings.CutPrefix(name, req.Stack+"_")
		if !hasUsualName || existing[name] {
			continue
		}
		for _, other := range api.SortedKeys(existing) {
			stack, hasKey := strings.CutSuffix(other, "_"+key)
			isUnused := !used[other] && !wanted[other]
			if hasKey && isUnused && !stacks[stack] {
				found = append(found, namesake{other, stack, key})
			}
		}
	}
	return found
}

// noteVolumes adds the named volumes of a spec to a set.
func noteVolumes(set map[string]bool, spec *api.ServiceSpec) {
	for _, m := range spec.Task.Mounts {
		if m.NamedVolume() {
			set[m.Source] = true
		}
	}
}

// holders returns the nodes on which the removed stack has made the volume. The name alone does not show that:
// a_b_data may have the key b_data.
func (n namesake) holders(answers []api.Answer[api.MadeVolumes]) (nodes []string) {
	isLeft := func(v api.MadeVolume) bool { return v.Name == n.volume && v.Stack == n.stack && len(v.Outsiders) == 0 }
	for _, a := range answers {
		if a.Answer != nil && slices.ContainsFunc(a.Answer.Volumes, isLeft) {
			nodes = append(nodes, a.Hostname)
		}
	}
	return nodes
}

func (n namesake) warning(stack string, nodes []string) string {
	return fmt.Sprintf("volume %[1]s_%[2]s starts empty, and %[3]s of the removed stack %[4]s is unused on %[5]s. "+
		"If you have renamed that stack, give the volume %[2]s `name: %[3]s`, and deploy again", stack, n.key, n.volume, n.stack, strings.Join(nodes, ", "))
}
