// Package building builds the images of a deploy for the nodes' platform, on this machine or on a node, and brings
// them to the cluster.
package building

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/terminal"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/docker/builds"
	"github.com/orch-dev/orch/pkg/docker/images"
	"github.com/orch-dev/orch/pkg/rpc"
)

// maxAttempts limits the builds on nodes, and the uploads, that are repeated because a manager is gone.
const maxAttempts = 3

// All builds images and adds their IDs to a request. It uploads an image if no node has it. on names the node
// that builds; if it is empty, this machine builds if it can.
func All(cmd *cobra.Command, c *cli.Daemon, req *api.DeployRequest, wanted []compose.Build, on string) error {
	if len(wanted) == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "orch-images-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for attempt := 1; ; attempt++ {
		all := &engines{cmd: cmd, daemon: c, dir: dir}
		err := buildAll(all, req, wanted, on)
		again := err != nil && all.lost.Load() && attempt < maxAttempts && cmd.Context().Err() == nil
		if all.close(); !again {
			return err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "lost the connection to the node that builds; building again, with the steps that a node has cached")
	}
}

// Check returns the error with which All would refuse to begin a build. An image that may be pulled needs no files.
func Check(req *api.DeployRequest, wanted []compose.Build) error {
	for _, b := range wanted {
		if err := builds.CheckContext(&b.ImageBuild); err != nil && req.Pull[b.Service].Policy != api.PullAlways {
			return fmt.Errorf("service %s: build image %s: %w", b.Service, b.Name, err)
		}
	}
	return nil
}

// buildAll makes one attempt to build all images.
func buildAll(all *engines, req *api.DeployRequest, wanted []compose.Build, on string) error {
	if err := all.find(on); err != nil {
		return fmt.Errorf("nothing was deployed: %w", err)
	}
	for _, b := range wanted {
		spec := &api.ServiceSpec{} // a build may only be the base of another
		if i := slices.IndexFunc(req.Services, func(s api.ServiceSpec) bool { return s.Name == b.Service }); i >= 0 {
			spec = &req.Services[i]
		}
		if err := buildService(all, spec, &b.ImageBuild, req.Pull[b.Service]); err != nil {
			return fmt.Errorf("nothing was deployed: service %s: %w", b.Service, err)
		}
	}
	return nil
}

// buildService builds a service's image, and pins the service to it.
func buildService(all *engines, spec *api.ServiceSpec, b *api.ImageBuild, pull api.Pull) error {
	wanted := platformsFor(b, spec.Placement, all.nodes)
	e, err := all.engineFor(wanted)
	if err != nil {
		return err
	}
	out := all.cmd.OutOrStdout()
	if pull.Policy == api.PullAlways && published(all.cmd, e.Store, b.Name) {
		fmt.Fprintf(out, "%s: not built, because its registry has it and pull_policy is always\n", b.Name)
		return nil
	}
	foreign := len(wanted) > 0 && !slices.Contains(wanted, e.platform)
	if foreign && b.Platform == "" {
		b.Platform, b.Platforms = wanted[0].String(), nil
		fmt.Fprintf(out, "%s: building for %s, the platform of the nodes\n", b.Name, b.Platform)
	}
	spec.Task.Pin.ID, err = build(all.cmd, all.daemon, e.Store, b)
	if err != nil && foreign && all.cmd.Context().Err() == nil {
		return fmt.Errorf("%w\nThe engine that builds is %s, and runs steps for %s only by emulation. If that is the cause, "+
			"build on a node of that platform with --build-on NODE", err, e.platform, b.Platform)
	}
	return err
}

// published reports whether the registry of an image's name has it. It warns if the registry refuses the login.
func published(cmd *cobra.Command, store *images.Store, name string) bool {
	auth, err := images.Credentials(name)
	if err != nil {
		return false
	}
	status, err := store.ImageStatus(cmd.Context(), &api.ImageStatusRequest{Image: name, Ask: api.AskAlways, Auth: auth})
	if status.LoginRefused {
		cli.PrintWarnings(cmd, []string{fmt.Sprintf("image %s is built instead of pulled, because %s", name, status.Reason)})
	}
	return err == nil && status.Pullable
}

// build builds an image with the engine of store, and uploads it unless a node uses
// that engine.
func build(cmd *cobra.Command, c *cli.Daemon, store *images.Store, b *api.ImageBuild) (id string, err error) {
	before, err := store.Existing(cmd.Context())
	if err != nil {
		return "", fmt.Errorf("build image %s: %w", b.Name, err)
	}
	began := time.Now()
	if id, err = buildWithProgress(cmd, builds.New(store), b); err != nil {
		return "", err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s: built in %.1f s\n", b.Name, time.Since(began).Seconds())
	built, err := store.DescribeBuild(cmd.Context(), id, append([]string{b.Name}, b.Tags...), before)
	if err != nil {
		return "", err
	}
	_, _ = cli.Call(cmd, c, api.CallImageBuilt, built) // after an error, the image is merely never removed
	holders, err := cli.Call(cmd, c, api.CallImageHolders, &api.ImageRequest{ID: id})
	if err != nil || len(holders.Nodes) > 0 {
		return id, err
	}
	for range maxAttempts { // after a change of manager any step may fail, because the new one lacks the earlier layers
		if err = upload(cmd, c, store, id, b.Name); err == nil {
			return id, nil
		}
	}
	return "", fmt.Errorf("upload image %s: %w", b.Name, err)
}

// buildWithProgress prints a build's progress to standard error, as `docker build` does. With --quiet it prints only
// warnings, unless the build fails: the progress then has the output of the failed step.
func buildWithProgress(cmd *cobra.Command, builder *builds.Builder, b *api.ImageBuild) (id string, err error) {
	out := cmd.ErrOrStderr()
	if cli.ProgressOut(cmd) != io.Discard {
		if terminal.Redraws(out) {
			out = terminal.Unfiltered(out) // moves the cursor
		}
		return builder.Build(cmd.Context(), b, out)
	}
	var progress strings.Builder
	id, err = builder.Build(cmd.Context(), b, &progress)
	for line := range strings.Lines(progress.String()) {
		if err != nil || strings.HasPrefix(line, "warning: ") {
			fmt.Fprint(out, line)
		}
	}
	return id, err
}

// upload sends the missing layers of an image to the daemon. Other nodes copy the image from
// there.
func upload(cmd *cobra.Command, c *cli.Daemon, store *images.Store, id, name string) error {
	ctx, out := cmd.Context(), cli.ProgressOut(cmd)
	client, err := c.Client()
	if err != nil {
		return err
	}
	manifest, err := store.ImageManifest(ctx, id)
	if err != nil {
		return err
	}
	wants, err := cli.Call(cmd, c, api.CallImageOffer, &api.ImageOffer{Manifest: *manifest})
	if err != nil {
		return err
	}
	for n, want := range wants.Layers {
		fmt.Fprintf(out, "%s: uploading layer %d of %d, %d MB\n", name, n+1, len(wants.Layers), (manifest.Layers[want.Layer]-want.Have+1<<20-1)>>20)
		layer, err := store.ImageLayer(ctx, id, want.Layer, want.Have)
		if err != nil {
			return err
		}
		err = rpc.Send(ctx, client, api.CallImageUpload, &api.LayerUpload{DiffID: want.DiffID, Offset: want.Have}, layer)
		layer.Close()
		if err != nil {
			return err
		}
	}
	_, err = cli.Call(cmd, c, api.CallImageCommit, &api.ImageCommit{Manifest: *manifest, Name: name})
	return err
}
