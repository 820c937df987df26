package volume

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// checkTransfers refuses new obstacles to a running transfer. A transfer that has lost a node fails by itself, so it
// refuses nothing. Neither is the end of a transfer refused: two transfers would otherwise wait for each other.
// The lock-out of a compromised node is never refused.
func checkTransfers(was, is *Records) error {
	running := runningTransfers(is.snap)
	if len(running) < len(runningTransfers(was.snap)) {
		return nil
	}
	if len(running) == 0 || locksOut(was.snap, is.snap) {
		return nil
	}
	for _, t := range running {
		name := t.Volumes[0].Name
		lost := func(v api.TransferVolume) bool { return v.Moved && !IsReady(was.snap, v.From) }
		if old := was.Transfer(name); old == nil || old.ID != t.ID || !TargetsAreReady(was.snap, t) || slices.ContainsFunc(t.Volumes, lost) {
			continue
		}
		known := was.obstacles(t)
		for _, obstacle := range is.obstacles(t) {
			if !slices.Contains(known, obstacle) {
				return api.Errorf(api.CodeConflict, "the %s has not ended, and %s: wait for its end, or end it with `orch volume cancel %s`", Describe(t), obstacle, shell.Word(name))
			}
		}
	}
	return nil
}

// locksOut reports whether a change removes a node as compromised.
func locksOut(before, after *api.Snapshot) bool {
	for id := range before.Nodes {
		if after.Nodes[id] == nil && after.IsCompromised(id) {
			return true
		}
	}
	return false
}

// IsReady reports whether a node exists and is ready.
func IsReady(snap *api.Snapshot, id api.NodeID) bool {
	return snap.Nodes[id] != nil && snap.Nodes[id].State == api.NodeReady
}

// TargetsAreReady reports whether all targets of a transfer exist and are ready.
func TargetsAreReady(snap *api.Snapshot, t *api.Transfer) bool {
	return !slices.ContainsFunc(t.Targets(), func(id api.NodeID) bool { return !IsReady(snap, id) })
}

// TargetOf returns the node on which a transfer puts the volume with this name.
func TargetOf(t *api.Transfer, name string) api.NodeID {
	for _, v := range t.Volumes {
		if slices.Contains([]string{v.Name, v.Staged, v.Kept}, name) {
			return t.TargetOf(v)
		}
	}
	return t.To
}

// Names returns the names of a transfer's volumes.
func Names(t *api.Transfer) (names []string) {
	for _, v := range t.Volumes {
		names = append(names, v.Name)
	}
	return names
}

// Describe names a transfer in a sentence: "move of blog_data to n3".
func Describe(t *api.Transfer) string {
	if t.Stack != nil {
		return fmt.Sprintf("restore of stack %s from %s", t.Stack.Into, t.Stack.From)
	}
	switch list := strings.Join(Names(t), ", "); t.Kind {
	case api.TransferMove:
		return fmt.Sprintf("move of %s to %s", list, t.ToName)
	case api.TransferRestore:
		return fmt.Sprintf("restore of %s on %s", list, t.ToName)
	default:
		return fmt.Sprintf("change of %s to other content on %s", list, t.ToName)
	}
}

// obstacles lists why a transfer could not end with running services. Each entry is a clause of a sentence.
func (r *Records) obstacles(t *api.Transfer) (list []string) {
	for i := range t.Volumes {
		v := &t.Volumes[i]
		to := r.snap.Nodes[t.TargetOf(*v)]
		if to == nil {
			return []string{"it needs node " + t.TargetName(*v)}
		}
		if v.Backup != nil {
			if b, _ := BackupRecords.Get(r.snap, v.Backup.ID); b == nil || b.Discarded {
				list = append(list, fmt.Sprintf("it reads the backup %.12s", v.Backup.ID))
			}
		}
		abandoned := func(c Copy) bool { return c.Node == v.From && c.Abandoned && slices.Contains(v.Slots, c.Slot) }
		switch from := r.snap.Nodes[v.From]; {
		case from == nil && v.Moved:
			list = append(list, "it needs node "+v.FromName)
		case from != nil && slices.ContainsFunc(r.Get(v.Name).Copies, abandoned):
			list = append(list, "tasks would start without the data of "+v.Name)
		}
		if to.Availability != api.AvailabilityActive && (v.From != to.ID || v.Backup != nil && v.Backup.Dump != "") {
			list = append(list, "it needs node "+t.TargetName(*v)+" to take tasks")
		}
		if v.From != to.ID {
			for _, svc := range api.Sorted(r.snap.Services) {
				list = append(list, r.obstaclesOf(svc, t, v)...)
			}
		}
	}
	return list
}

// obstaclesOf lists why a service could not follow a volume to another node.
func (r *Records) obstaclesOf(svc *api.Service, t *api.Transfer, v *api.TransferVolume) (list []string) {
	if svc.Spec.Mode.Global() {
		return nil
	}
	to, hostname := t.TargetOf(*v), t.TargetName(*v)
	shared := r.snap.SharedVolumes()
	for slot := 1; slot <= max(svc.Spec.Replicas, 1); slot++ {
		names := localVolumes(TaskOf(svc, slot, to), shared)
		switch {
		case !slices.Contains(names, v.Name):
			continue
		case !slices.Contains(v.Slots, slot):
			if c := r.Get(v.Name).Current(slot); (c == nil || c.Node == to) && !v.Mirrored {
				list = append(list, fmt.Sprintf("replica %d of %s could get the same directory on %s", slot, svc.Spec.Name, hostname))
			}
			continue
		}
		if unmet, is := svc.Spec.Placement.Unmet(r.snap.Nodes[to]); is {
			list = append(list, fmt.Sprintf("%s could not run on %s (constraint %s)", svc.Spec.Name, hostname, unmet))
		}
		for _, name := range names {
			c := r.Get(name).Current(slot)
			goes := slices.ContainsFunc(t.Volumes, func(o api.TransferVolume) bool { return o.Name == name })
			if !goes && (c != nil && c.Node != to || c == nil && IsReady(r.snap, v.From)) {
				list = append(list, fmt.Sprintf("the volume %s of %s would stay behind", name, svc.Spec.Name))
			}
		}
	}
	return list
}

// localVolumes returns the names of the volumes that bind a task to a node.
func localVolumes(t *api.Task, shared api.SharedVolumes) (names []string) {
	for i := range t.Spec.Mounts {
		m := &t.Spec.Mounts[i]
		if name := t.Fill(m.Source, nil); m.NamedVolume() && !shared.Has(m, name) && !strings.Contains(name, "{{") && !strings.Contains(m.Source, "Task.ID") {
			names = append(names, name)
		}
	}
	return names
}
