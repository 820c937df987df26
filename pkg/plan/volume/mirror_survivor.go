package volume

import (
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// AdviseRecovery says how each mirror goes on that has a copy on the nodes selected by gone, if the cluster is
// recovered without these nodes. Every mirror is in doubt then.
func (r *Records) AdviseRecovery(gone func(api.NodeID) bool) []api.MirrorAdvice {
	return r.adviseEach(gone, adviceInDoubt)
}

// adviseDeparture says how each mirror goes on that has a copy on a leaving node, and one on another node that cannot
// simply take over.
func (r *Records) adviseDeparture(leaves func(api.NodeID) bool) []api.MirrorAdvice {
	return r.adviseEach(leaves, func(m *api.Mirror, left api.MirrorSide) string {
		switch {
		case left.Node == "", HasFailed(m, left.Node):
			return ""
		case InDoubt(r.snap, m):
			return adviceInDoubt(m, left)
		case left == m.Primary:
			return fmt.Sprintf("volume %s has a current copy on %s, which cannot serve it now: its tasks go on when that node is back", m.Volume, left.Hostname)
		case m.Current:
			return fmt.Sprintf("volume %s has a current copy on %s, which cannot take over now: its tasks go on when that node is back. "+
				"With --abandon-volumes, they start empty instead", m.Volume, left.Hostname)
		case IsReady(r.snap, m.Primary.Node): // the primary can still fill the second copy
			return ""
		}
		return adviceOnStaleCopy(m, left)
	})
}

// adviseEach calls advise for each mirror that loses a copy. left is the copy that stays, and is zero if none does.
// advise returns "" to skip the mirror.
func (r *Records) adviseEach(goes func(api.NodeID) bool, advise func(m *api.Mirror, left api.MirrorSide) string) (all []api.MirrorAdvice) {
	stays := func(side api.MirrorSide) bool { return r.snap.Nodes[side.Node] != nil && !goes(side.Node) }
	for _, m := range api.Sorted(r.mirrors) {
		losesCopy := goes(m.Primary.Node) || goes(m.Second.Node)
		if !m.Made || !losesCopy {
			continue
		}
		var left api.MirrorSide
		if stays(m.Primary) {
			left = m.Primary
		} else if stays(m.Second) {
			left = m.Second
		}
		if text := advise(m, left); text != "" {
			all = append(all, api.MirrorAdvice{Volume: m.Volume, Text: text})
		}
	}
	return all
}

// adviceInDoubt sends the user to `orch doctor` first. `orch volume forget` starts empty while the node has not shown its copy.
func adviceInDoubt(m *api.Mirror, left api.MirrorSide) string {
	switch {
	case left.Node == "":
		return fmt.Sprintf("volume %s loses all copies of its mirror. With either flag, its tasks wait until such a machine joins again. "+
			"`orch volume restore %[1]s` goes on from a backup, and `orch volume forget %[1]s` starts empty", shell.Word(m.Volume))
	case left == m.Second && !m.Current:
		return adviceOnStaleCopy(m, left)
	}
	return fmt.Sprintf("volume %s has a copy on %s, which was current as far as this manager knows. "+
		"Its tasks wait: when `orch doctor` names that copy, go on with it by `orch volume forget %[1]s`", shell.Word(m.Volume), left.Hostname)
}

func adviceOnStaleCopy(m *api.Mirror, stale api.MirrorSide) string {
	return fmt.Sprintf("volume %s has a stale copy on %s, which lacks later writes, and is unusable if it was catching up. "+
		"If no backup is newer, run `orch volume forget %[1]s`: the tasks start empty, and `orch volume ls` lists that copy as %[3]s. "+
		"Then go on with it by `orch volume use %[1]s --content %[3]s`, which fails until the node has copied the files there", shell.Word(m.Volume), stale.Hostname, shell.Word(m.Volume)+retiredMark+"DATE")
}
