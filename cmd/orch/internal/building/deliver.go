package building

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/images"
	"github.com/orch-dev/orch/pkg/rpc"
)

// transfer describes the upload of an image.
type transfer struct {
	bytes int64
	took  time.Duration
}

// announce tells the cluster of a build. A node that uses the build's engine then removes the image when it is old.
func announce(all *engines, j *job, before images.Existing) error {
	built, err := j.engine.DescribeBuild(all.cmd.Context(), j.id, j.names(), before)
	if err != nil {
		return err
	}
	_, _ = cli.Call(all.cmd, all.daemon, api.CallImageBuilt, built) // after an error, the image is merely never removed
	return nil
}

// deliver uploads a job's image. It returns nil if a node has the image already.
func deliver(all *engines, j *job) (*transfer, error) {
	holders, err := cli.Call(all.cmd, all.daemon, api.CallImageHolders, &api.ImageRequest{ID: j.id})
	if err != nil || len(holders.Nodes) > 0 {
		return nil, err
	}
	sent, began := &transfer{}, time.Now()
	for range maxAttempts { // after a change of manager any step may fail, because the new one lacks the earlier layers
		if err = upload(all, j, sent); err == nil {
			sent.took = time.Since(began)
			return sent, nil
		}
	}
	return nil, fmt.Errorf("upload image %s: %w", j.build.Name, err)
}

// upload sends the missing layers of an image to the daemon, and counts their bytes. Other nodes copy the image from there.
func upload(all *engines, j *job, sent *transfer) error {
	ctx := all.cmd.Context()
	client, err := all.daemon.Client()
	if err != nil {
		return err
	}
	manifest, err := j.engine.ImageManifest(ctx, j.id)
	if err != nil {
		return err
	}
	wants, err := cli.Call(all.cmd, all.daemon, api.CallImageOffer, &api.ImageOffer{Manifest: *manifest})
	if err != nil {
		return err
	}
	for n, want := range wants.Layers {
		size := manifest.Layers[want.Layer] - want.Have
		all.out.note("%s: uploading layer %d of %d, %d MB", j.build.Name, n+1, len(wants.Layers), megabytes(size))
		layer, err := j.engine.ImageLayer(ctx, j.id, want.Layer, want.Have)
		if err != nil {
			return err
		}
		err = rpc.Send(ctx, client, api.CallImageUpload, &api.LayerUpload{DiffID: want.DiffID, Offset: want.Have}, layer)
		layer.Close()
		if err != nil {
			return err
		}
		sent.bytes += size
	}
	for _, name := range j.images { // only the first call loads the image
		if _, err := cli.Call(all.cmd, all.daemon, api.CallImageCommit, &api.ImageCommit{Manifest: *manifest, Name: name}); err != nil {
			return err
		}
	}
	return nil
}

// megabytes rounds up.
func megabytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
