package risk

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
)

// PinnedImages returns the pins of the services' images.
func PinnedImages(snap *api.Snapshot) map[api.NamedPin]bool {
	pins := map[api.NamedPin]bool{}
	for _, svc := range snap.Services {
		for _, image := range svc.Spec.Task.Images() {
			if len(image.Pin.Keys()) > 0 {
				pins[image.NamedPin()] = true
			}
		}
	}
	return pins
}

// needsHolder reports whether a task can count only on other nodes for an image. A registry's login may have expired.
func needsHolder(image api.TaskSpec) bool {
	return image.Pin.IsOfNoRegistry() || image.RegistryAuth != nil
}

// missingImage returns an image of a task that a node cannot get after the loss, or nil.
func (l *loss) missingImage(spec *api.TaskSpec, on *api.Node) *api.TaskSpec {
	for _, image := range spec.Images() {
		isSource := func(id api.NodeID) bool {
			return l.survives(id) && (image.Pin.IsOfNoRegistry() || l.Snapshot.Nodes[id].Platform() == on.Platform())
		}
		if holders, known := l.Holders[image.NamedPin()]; known && needsHolder(image) && !slices.ContainsFunc(holders, isSource) {
			return &image
		}
	}
	return nil
}

// imageObstacle says which image keeps a service from starting again after the loss. why is empty if none does.
func (l *loss) imageObstacle(svc *api.Service) (why, fix string) {
	for _, t := range api.Sorted(l.after.Snapshot.Tasks) {
		if t.ServiceID != svc.ID || !l.survives(t.NodeID) {
			continue
		}
		switch image := l.missingImage(&t.Spec, l.Snapshot.Nodes[t.NodeID]); {
		case image == nil:
		case image.Pin.IsOfNoRegistry():
			return "no other node has its image " + image.Image, "push the image to a registry, or load it on a second node"
		default:
			return "no other node has its image " + image.Image + ", and the registry's login may have expired",
				"orch copies it within a minute, to a node whose disk stays below 80 %"
		}
	}
	return "", ""
}

// questionOnRegistry returns the open question about a public image that only one node has, or "". There is none if no
// other node could run the service.
func questionOnRegistry(in Input, svc *api.Service, image api.TaskSpec) string {
	holders, known := in.Holders[image.NamedPin()]
	if !known || needsHolder(image) || len(holders) > 1 {
		return ""
	}
	mayNeed := func(n *api.Node) bool {
		return !slices.Contains(holders, n.ID) && scheduler.Incapable(in.Snapshot, n, []*api.Service{svc}) == ""
	}
	if !slices.ContainsFunc(api.Sorted(in.Snapshot.Nodes), mayNeed) {
		return ""
	}
	return "whether the registry still provides " + image.Image + ": no second node has that image"
}
