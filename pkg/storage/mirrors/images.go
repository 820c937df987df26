package mirrors

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

// DeliverImage gives a node an image. It returns why the node still lacks it, and fails if the node does not answer.
type DeliverImage func(ctx context.Context, m *feature.Manager, to *api.Node, image feature.FetchImage) (lacks string, err error)

// NewImages returns the feature that gives the node of a second copy the images of the mirror's tasks. So a failover
// needs neither a registry nor the lost node. pkg/stacks/imagegc spares the images of services and tasks on all nodes.
func NewImages(deliver DeliverImage) feature.Feature {
	return feature.Feature{Name: "images of mirrors", Plan: forgetImageFaults, Problems: imageProblems, RunLeader: deliver.supply}
}

// imageFault says why a node cannot get an image. The record has the ID of a wantedImage.
type imageFault struct {
	Why string `json:"why"`
}

var imageFaults = api.RecordKind[imageFault]{Name: "mirror image fault"}

// wantedImage is an image that a node needs for a failover.
type wantedImage struct {
	node    *api.Node
	spec    api.TaskSpec // only Image, Pin and RegistryAuth
	isOld   bool         // only tasks have it, no service
	volume  string       // the first mirror that needs it
	service string       // the first service that has it
}

// wantedImages returns the images for the nodes that have a second copy, or are about to get one, by an ID.
func wantedImages(snap *api.Snapshot) map[string]wantedImage {
	wanted := map[string]wantedImage{}
	for _, g := range newPlanner(snap).groups() {
		images := g.images()
		for _, m := range g.members {
			for _, id := range []api.NodeID{m.Second.Node, m.Next} {
				if id == m.Primary.Node || m.Ending != "" {
					continue
				}
				for _, image := range images {
					image.node, image.volume = snap.Nodes[id], m.Volume
					addWanted(wanted, image)
				}
			}
		}
	}
	return wanted
}

// addWanted adds an image, unless its node cannot get or run it. Of equal images the first counts, with any credentials.
func addWanted(wanted map[string]wantedImage, image wantedImage) {
	n, pin := image.node, image.spec.Pin
	answers := n != nil && n.State == api.NodeReady && !n.Info.EngineSilent
	if !answers || !pin.Runs(n) {
		return
	}
	sum := sha256.Sum256(fmt.Appendln(nil, image.spec.Image, pin.ID, pin.Digest))
	id := fmt.Sprintf("%s-%x", n.ID, sum[:8])
	first, has := wanted[id]
	if !has {
		first = image
	}
	if first.spec.RegistryAuth == nil {
		first.spec.RegistryAuth = image.spec.RegistryAuth
	}
	wanted[id] = first
}

// images returns the images of the group's services and of their init containers. Those of the running tasks follow,
// because a task may be replaced with its old image while an update is paused or on trial.
func (g *group) images() (images []wantedImage) {
	add := func(task *api.TaskSpec, service string, isOld bool) {
		for _, image := range task.Images() {
			images = append(images, wantedImage{spec: image, service: service, isOld: isOld})
		}
	}
	for _, svc := range g.services {
		add(&svc.Spec.Task, svc.Spec.Name, false)
	}
	var running []*api.Task
	for _, t := range g.snap.Tasks {
		if t.IsUp() && slices.Contains(g.services, g.snap.Services[t.ServiceID]) {
			running = append(running, t)
		}
	}
	slices.SortFunc(running, func(a, b *api.Task) int { return cmp.Compare(a.ID, b.ID) })
	for _, t := range running {
		add(&t.Spec, t.ServiceName, true)
	}
	return images
}

// forgetImageFaults deletes the faults of images that are no longer wanted.
func forgetImageFaults(snap *api.Snapshot, _ time.Time, _ func() string) (changes []api.Change, _ time.Time) {
	faults := imageFaults.Encoded(snap)
	if len(faults) == 0 {
		return nil, time.Time{}
	}
	wanted := wantedImages(snap)
	for _, id := range api.SortedKeys(faults) {
		if _, has := wanted[id]; !has {
			changes = append(changes, imageFaults.Delete(snap, id)...)
		}
	}
	return changes, time.Time{}
}

// imageProblems returns one problem for each volume whose second node cannot get an image.
func imageProblems(snap *api.Snapshot, _ time.Time) (found []api.Problem) {
	faults, _ := imageFaults.All(snap) // only a newer version could write an unreadable record
	if len(faults) == 0 {
		return nil
	}
	wanted := wantedImages(snap)
	for _, id := range api.SortedKeys(faults) {
		image, has := wanted[id]
		if !has || slices.ContainsFunc(found, func(p api.Problem) bool { return p.Name == image.volume }) {
			continue
		}
		found = append(found, api.Problem{
			Kind: api.KindVolume, Name: image.volume, Code: api.ProblemMirrorNoImage,
			Why: fmt.Sprintf("%s cannot fail over to %s, which cannot get the image %s: %s", image.service, image.node.Hostname, image.spec.Image, faults[id].Why),
			Do:  "fix that, and orch tries again within a minute. For a private registry, run `docker login`, and deploy with --with-registry-auth",
		})
	}
	return found
}
