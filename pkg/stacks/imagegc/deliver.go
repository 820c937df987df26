package imagegc

import (
	"context"
	"fmt"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// deliveryTimeout limits one attempt. The next attempt keeps the layers that have arrived.
	deliveryTimeout = 15 * time.Minute
	// pullPoll separates two questions about another node's pull.
	pullPoll = time.Second
)

// Deliver gives a node an image that no task needs there yet. It returns why the node still lacks the image, or "".
// It fails if the node does not answer. Only the leader may call it. The request's Pull and From are ignored.
func Deliver(ctx context.Context, m *feature.Manager, to *api.Node, image feature.FetchImage) (lacks string, _ error) {
	spec := &api.TaskSpec{Image: image.Image, Pin: image.Pin, RegistryAuth: image.Auth}
	return delivery{
		sources: func(ctx context.Context, pullFailed bool) *api.ImageSources {
			return m.ImageSources(ctx, to, spec, pullFailed)
		},
		fetch: func(ctx context.Context, req *feature.FetchImage) (*feature.FetchedImage, error) {
			return rpc.Do(ctx, m.Peers.Node(to), feature.CallFetchImage, req)
		},
	}.attempt(ctx, image)
}

// delivery has the calls that bring one image to one node.
type delivery struct {
	sources func(ctx context.Context, pullFailed bool) *api.ImageSources
	fetch   func(context.Context, *feature.FetchImage) (*feature.FetchedImage, error)
}

func (d delivery) attempt(ctx context.Context, image feature.FetchImage) (lacks string, _ error) {
	limited, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	lacks, err := d.takeSteps(limited, image)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Sprintf("it has not arrived within %v", deliveryTimeout), nil
	}
	return lacks, err
}

// takeSteps takes the steps of a task's node: a copy from a trusted node, a pull, and then a copy from any node.
// The node gets the credentials only for the pull.
func (d delivery) takeSteps(ctx context.Context, image feature.FetchImage) (lacks string, err error) {
	ask := func(req feature.FetchImage) (done bool) {
		req.Image, req.Pin, req.Untagged = image.Image, image.Pin, image.Untagged
		var res *feature.FetchedImage
		if res, err = d.fetch(ctx, &req); err != nil {
			return true
		}
		lacks = res.Lacks
		return lacks == ""
	}
	if ask(feature.FetchImage{}) {
		return lacks, err
	}
	if image.Pin.Digest != "" {
		if from := d.awaitPuller(ctx); len(from.Nodes) > 0 && ask(feature.FetchImage{From: from}) {
			return lacks, err
		}
	}
	why := "no node that is up has it"
	if !image.Pin.IsOfNoRegistry() {
		if ask(feature.FetchImage{Pull: true, Auth: image.Auth}) {
			return lacks, err
		}
		why = lacks
	}
	from := d.sources(ctx, true)
	if len(from.Nodes) == 0 {
		return why, nil
	}
	ask(feature.FetchImage{From: from})
	return lacks, err
}

// awaitPuller returns the trusted sources of a registry's image, as soon as no other node has the turn to pull it.
func (d delivery) awaitPuller(ctx context.Context) (from *api.ImageSources) {
	wait.Poll(ctx, pullPoll, func() bool {
		from = d.sources(ctx, false)
		return from.Puller == ""
	})
	return from
}
