package volumes

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// externalVolume is a volume that must exist already. The engine would create a missing one, and the service would
// start without its data.
type externalVolume struct {
	source string   // as the compose file has it
	names  []string // with its placeholders filled in, for each node and slot
}

// newExternals returns the external volumes of a request that no deployed service mounts yet.
func newExternals(snap *api.Snapshot, req *api.DeployRequest) (externals []externalVolume) {
	for _, source := range req.ExternalVolumes {
		isDeployed := func(svc *api.Service) bool { return mountsVolume(&svc.Spec, source) }
		if slices.ContainsFunc(api.Sorted(snap.Services), isDeployed) {
			continue
		}
		v := externalVolume{source: source}
		for i := range req.Services {
			spec := &req.Services[i]
			if !mountsVolume(spec, source) {
				continue
			}
			for _, n := range snap.Nodes {
				v.names = append(v.names, slotNames(taskLike(snap, spec), source, spec, n)...)
			}
		}
		if len(v.names) > 0 {
			externals = append(externals, v)
		}
	}
	return externals
}

func mountsVolume(spec *api.ServiceSpec, source string) bool {
	return slices.ContainsFunc(spec.Task.Mounts, func(m api.Mount) bool { return m.Type == api.MountVolume && m.Source == source })
}

// judgeExternals describes the external volumes that exist nowhere. made has the answers of the nodes, which include
// the volumes of their drivers.
func judgeExternals(snap *api.Snapshot, externals []externalVolume, made map[api.NodeID][]api.MadeVolume) (problems []string) {
	for _, v := range externals {
		if slices.ContainsFunc(v.names, func(name string) bool { return mayExist(snap, name, made) }) {
			continue
		}
		problems = append(problems, fmt.Sprintf("volume %s is external, but no node has it: correct its name (see `orch volume ls`). "+
			"For a new, empty volume, remove `external: true`, or run `docker volume create %s` on a node", v.source, shell.Word(slices.Min(v.names))))
	}
	return problems
}

// mayExist reports whether a node may have a volume, or the cluster waits for its data.
func mayExist(snap *api.Snapshot, name string, made map[api.NodeID][]api.MadeVolume) bool {
	isAwaited := func(c api.VolumeCopy) bool { return c.Volume == name && !c.Abandoned }
	if slices.ContainsFunc(snap.Cluster.Volumes, isAwaited) || api.Mirrors.Encoded(snap)[name] != nil {
		return true
	}
	for _, n := range snap.Nodes {
		isAnswered := slices.ContainsFunc(made[n.ID], func(v api.MadeVolume) bool { return v.Name == name })
		isReported := n.Info.HasVolume(name) || slices.Contains(n.Info.SharedVolumes, name)
		if isAnswered || isReported || n.Info.MoreVolumes {
			return true
		}
	}
	return false
}
