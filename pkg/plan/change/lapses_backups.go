package change

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// findEndedBackups finds the volumes that lose their last policy. The removal of a service counts only as a part of a deploy.
func (p *Plan) findEndedBackups() {
	_, isDeploy := p.deploy()
	prunes := isDeploy && slices.ContainsFunc(p.Outcomes, func(o Outcome) bool { return o.Action == api.ActionRemoved })
	if !prunes && len(p.ChangedIn(backupPolicies)) == 0 {
		return
	}
	covered := make(map[string]bool)
	for _, svc := range p.after.Services {
		for _, policy := range svc.Spec.Backups {
			covered[policy.Volume] = true
		}
	}
	for _, old := range api.Sorted(p.in.Snapshot.Services) {
		for _, policy := range old.Spec.Backups {
			if covered[policy.Volume] {
				continue
			}
			covered[policy.Volume] = true // several services may have had the policy
			const cause = "no service has it with x-orch.backup any more"
			lapse := Lapse{
				Loss: LossBackups, Kind: api.KindVolume, Name: policy.Volume, Stack: old.Stack, State: "no longer backed up", Cause: cause,
				Why: fmt.Sprintf("volume %s is no longer backed up: %s", policy.Volume, cause),
				Do:  fmt.Sprintf("Is a compose file missing, or the key? Deploy all files to go on with the backups. Those made so far stay in the store %s", policy.Store),
			}
			if p.backupsMove(old, policy.Volume) {
				p.Warn("%s. Its backups stay in the store %s", lapse.Why, policy.Store)
			} else {
				p.Lapse(lapse)
			}
		}
	}
}

// backupsMove reports whether a service leaves a volume for one that exists and gets backups, as on the return to its
// old volume. Its data then stays protected.
func (p *Plan) backupsMove(old *api.Service, source string) bool {
	next := p.after.Services[old.ID]
	isSource := func(m api.Mount) bool { return m.Source == source }
	isUser := func(svc *api.Service) bool { return slices.ContainsFunc(svc.Spec.Task.Mounts, isSource) }
	at := slices.IndexFunc(old.Spec.Task.Mounts, isSource)
	if next == nil || at < 0 || slices.ContainsFunc(api.Sorted(p.after.Services), isUser) {
		return false
	}
	for _, m := range next.Spec.Task.Mounts {
		if m.Target == old.Spec.Task.Mounts[at].Target {
			hasPolicy := slices.ContainsFunc(next.Spec.Backups, func(policy api.BackupPolicy) bool { return policy.Volume == m.Source })
			exists := slices.ContainsFunc(api.Sorted(p.after.Nodes), func(n *api.Node) bool { return n.Info.HasVolume(m.Source) })
			return hasPolicy && exists
		}
	}
	return false
}
