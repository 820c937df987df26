package home

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// CheckEvacuation refuses a node whose data would stay behind after a move of its named volumes and a drain. The data
// of global services belongs to each node, and does not count.
func CheckEvacuation(snap *api.Snapshot, node *api.Node) error {
	lost := slices.Concat(LostWith(snap, func(id api.NodeID) bool { return id == node.ID }), Read(snap).unheld(node))
	if len(lost) == 0 {
		return nil
	}
	return api.Errorf(api.CodeDataLoss, "data would be left behind on %s:\n%s", node.Hostname, strings.Join(lost, ".\n"))
}

// unheld describes the anonymous volumes on a node that have files, but do not keep their tasks there.
func (s *State) unheld(node *api.Node) (lost []string) {
	for _, t := range api.Sorted(s.snap.Tasks) {
		svc := s.snap.Services[t.ServiceID]
		if svc == nil || t.NodeID != node.ID || !t.IsLive() {
			continue
		}
		targets := t.Status.AnonymousData().All()
		isHeld := slices.ContainsFunc(s.Of(svc, t.Slot), (*Home).IsAnonymous)
		if len(targets) == 0 || isHeld || svc.Spec.Mode != api.ModeReplicated {
			continue
		}
		line := fmt.Sprintf("service %s has files in the anonymous volume %s: mount a named volume there and deploy, which copies them. "+
			"To give them up, first run `orch node drain --move-volumes %s`", svc.Spec.Name, strings.Join(targets, " and "), node.Hostname)
		if !slices.Contains(lost, line) {
			lost = append(lost, line)
		}
	}
	return lost
}
