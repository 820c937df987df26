package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// preflight refuses a stack if a suitable node has one of its volumes with another driver
// or with other options. The engine would silently use the existing volume. It also refuses
// to add a writer to a volume that a container outside orch writes to, and warns if a node cannot tell.
// And it refuses a missing external volume.
func preflight(ctx context.Context, m *feature.Manager, req *api.DeployRequest) (warnings []string, _ error) {
	if err := checkLinkedPaths(ctx, m, req); err != nil {
		return nil, err
	}
	snap := m.Replica.Snapshot()
	var uses, writes []volumeUse
	for i := range req.Services {
		uses = append(uses, volumeUses(snap, &req.Services[i], req.ExternalVolumes)...)
		writes = append(writes, newWrites(snap, &req.Services[i])...)
	}
	names := &api.VolumeNames{}
	for _, use := range slices.Concat(uses, writes) {
		names.Names = append(names.Names, use.name)
	}
	externals := newExternals(snap, req)
	for _, v := range externals {
		names.Names = append(names.Names, v.names...)
	}
	if len(names.Names) == 0 {
		return nil, nil
	}
	slices.Sort(names.Names)
	names.Names = slices.Compact(names.Names)
	made := make(map[api.NodeID][]api.MadeVolume)
	ask := func(nodes []*api.Node, timeout time.Duration) {
		for _, a := range feature.AskNodes(ctx, m, api.CallMadeVolumes, nodes, names, timeout).Nodes {
			if a.Answer != nil {
				made[a.Node] = a.Answer.Volumes
			}
		}
	}
	ask(find.ReadyNodes(snap, find.AnyNode), feature.CheckTimeout)
	latest := askAwaited(m.Replica.Snapshot, writes, made, ask)
	unchecked, warnings := judgeSilence(latest, writes, made)
	problems := slices.Concat(judgeExternals(snap, externals, made), judgeVolumes(snap, req.Stack, uses, made), judgeOutsiders(writes, made), unchecked)
	return warnings, api.Refuse(api.CodeConflict, problems)
}

// volumeUse is a volume that a service mounts on a node.
type volumeUse struct {
	node  *api.Node
	name  string
	mount api.Mount
}

// volumeUses returns the volumes that a service declares, on each node that satisfies its
// constraints. Placeholders in a name are filled in for each slot.
func volumeUses(snap *api.Snapshot, spec *api.ServiceSpec, external []string) (uses []volumeUse) {
	like := taskLike(snap, spec)
	for _, n := range api.Sorted(snap.Nodes) {
		if !find.Suits(&spec.Placement, n) {
			continue
		}
		for _, m := range spec.Task.Mounts {
			if m.Type != api.MountVolume || m.Source == "" || slices.Contains(external, m.Source) {
				continue
			}
			for _, name := range slotNames(like, m.Source, spec, n) {
				uses = append(uses, volumeUse{n, name, m})
			}
		}
	}
	return uses
}

// taskLike returns what the placeholders in a volume's name need of a service's tasks.
func taskLike(snap *api.Snapshot, spec *api.ServiceSpec) api.Task {
	like := api.Task{ServiceName: spec.Name}
	if old := snap.ServiceByName(spec.Name); old != nil {
		like.ServiceID = old.ID
	}
	return like
}

// slotNames fills in a volume's name for each slot that a service may have on a node.
func slotNames(like api.Task, source string, spec *api.ServiceSpec, n *api.Node) (names []string) {
	like.NodeID = n.ID
	slots := 1
	if strings.Contains(source, "{{") && !spec.Mode.Global() {
		slots = max(1, spec.Replicas)
	}
	for slot := range slots {
		if !spec.Mode.Global() {
			like.Slot = slot + 1
		}
		names = append(names, like.Fill(source, n))
	}
	return slices.Compact(names)
}

// judgeVolumes describes the volumes that differ from what their services declare. made has
// the answers of the nodes.
func judgeVolumes(snap *api.Snapshot, stack string, uses []volumeUse, made map[api.NodeID][]api.MadeVolume) (problems []string) {
	type difference struct{ volume, how, data string }
	nodes, names := map[difference][]string{}, map[difference][]string{}
	for _, use := range uses {
		volumes, answered := made[use.node.ID]
		if !answered {
			volumes = remembered(snap, use)
		}
		for _, v := range volumes {
			d := difference{v.Name, differs(&use.mount, &v, stack), " with its data"}
			if v.Options["device"] != "" { // the data is outside of the engine's own directory
				d.data = ""
			}
			if v.Name == use.name && d.how != "" && !slices.Contains(nodes[d], use.node.Hostname) {
				nodes[d] = append(nodes[d], use.node.Hostname)
				names[d] = append(names[d], cmp.Or(v.EngineName, v.Name))
			}
		}
	}
	for d := range nodes {
		slices.Sort(nodes[d])
		slices.Sort(names[d])
		problems = append(problems, fmt.Sprintf("volume %s exists on %s with other options, which cannot change: %s. Choose another volume name in the file. Or remove the services that use the volume, and then remove it there%s: docker volume rm %s",
			d.volume, strings.Join(nodes[d], ", "), d.how, d.data, shell.Words(slices.Compact(names[d]))))
	}
	slices.Sort(problems)
	return problems
}

// remembered stands in for the answer of a silent node. It returns the volume with the
// options of the last task there that mounted it, if there was one.
func remembered(snap *api.Snapshot, use volumeUse) []api.MadeVolume {
	for _, t := range api.Sorted(snap.Tasks) {
		if t.NodeID != use.node.ID || t.Status.State == api.TaskRejected {
			continue
		}
		for _, m := range t.Spec.Mounts {
			if m.Type == api.MountVolume && t.Fill(m.Source, use.node) == use.name {
				return []api.MadeVolume{{Name: use.name, Driver: m.Driver, Options: m.DriverOptions, Stack: t.Stack}}
			}
		}
	}
	return nil
}
