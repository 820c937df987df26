package releases

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

const (
	imagesTimeout = 15 * time.Second // for all questions together
	imagesAtOnce  = 8
)

// imageIDs is a set of images.
type imageIDs map[string]bool

// goneImages returns the images of releases that are from no registry, and on no ready node. A node that does not
// answer is assumed to have all images.
func (s server) goneImages(ctx context.Context, snap *api.Snapshot, releases ...api.Release) imageIDs {
	gone := make(imageIDs)
	for _, r := range releases {
		for _, image := range r.Images {
			if image.Pin.IsOfNoRegistry() {
				gone[image.Pin.ID] = true
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, imagesTimeout)
	defer cancel()
	ids, nodes := api.SortedKeys(gone), find.ReadyNodes(snap, func(n *api.Node) bool { return !n.Info.EngineSilent })
	found := make([]bool, len(ids))
	var asking errgroup.Group
	asking.SetLimit(imagesAtOnce)
	for i, id := range ids {
		asking.Go(func() error {
			answers := feature.AskNodes(ctx, s.Manager, api.CallImageStatus, nodes, &api.ImageStatusRequest{Image: id, Ask: api.AskNever}, feature.CheckTimeout)
			found[i] = slices.ContainsFunc(answers.Nodes, func(a api.Answer[api.ImageStatus]) bool { return a.Answer == nil || a.Answer.Present })
			return nil
		})
	}
	_ = asking.Wait()
	for i, id := range ids {
		gone[id] = !found[i]
	}
	return gone
}

// check refuses a release with one of the images.
func (gone imageIDs) check(r *api.Release) error {
	for _, image := range r.Images {
		if gone[image.Pin.ID] {
			return api.Errorf(api.CodeNotFound, "release %d needs the image %s of %s as it was then, which is on no ready node and from no registry: build it again, and deploy it",
				r.Number, image.Image, image.Service)
		}
	}
	return nil
}
