package main

import (
	"fmt"
	"os"
	"slices"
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

// imageFlags say how a command finds the images to deploy.
type imageFlags struct {
	noBuild bool
	resolve string
	auth    bool
}

func (f *imageFlags) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.noBuild, "no-build", false, "use existing images instead of building services that have build:")
	f.resolveFlags(cmd)
}

func (f *imageFlags) resolveFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.resolve, "resolve-image", string(api.ResolveAlways),
		"when to look up which image a name means now: always, changed (new services and changed names) or never")
	cmd.Flags().BoolVar(&f.auth, "with-registry-auth", false, "send registry credentials of docker login to the nodes")
}

// noResolveFlag adds Docker's name for --resolve-image never.
func (f *imageFlags) noResolveFlag(cmd *cobra.Command) {
	cmd.Flags().BoolFunc("no-resolve-image", "the same as --resolve-image never", func(string) error {
		f.resolve = string(api.ResolveNever)
		return nil
	})
}

// when returns the value of --resolve-image.
func (f *imageFlags) when() (api.Resolve, error) {
	resolve := api.Resolve(f.resolve)
	if !slices.Contains([]api.Resolve{api.ResolveChanged, api.ResolveAlways, api.ResolveNever}, resolve) {
		return "", fmt.Errorf("--resolve-image %q: give always, changed or never", f.resolve)
	}
	return resolve, nil
}

// credentials returns the registry credentials for an image, nil without --with-registry-auth.
func (f *imageFlags) credentials(image string) (*api.RegistryAuth, error) {
	if !f.auth {
		return nil, nil
	}
	return images.Credentials(image)
}

// prepare applies the flags to a request. It returns the builds that the flags allow.
func (f *imageFlags) prepare(cmd *cobra.Command, req *api.DeployRequest, builds []compose.Build) (allowed []compose.Build, err error) {
	if req.Resolve, err = f.when(); err != nil {
		return nil, err
	}
	if cmd.Flags().Changed("resolve-image") { // the command line overrides the file
		req.Pull = nil
	}
	for i := range req.Services {
		task := &req.Services[i].Task
		if task.RegistryAuth, err = f.credentials(task.Image); err != nil {
			return nil, err
		}
	}
	if f.noBuild {
		return nil, nil
	}
	return builds, nil
}

// buildAll builds images and adds their IDs to a request. It uploads an image if no node has it.
func buildAll(cmd *cobra.Command, c *cli.Daemon, req *api.DeployRequest, wanted []compose.Build) error {
	if len(wanted) == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "orch-images-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	store, err := images.Open("", dir)
	if err != nil {
		return err
	}
	defer store.Close()
	for _, b := range wanted {
		if req.Pull[b.Service].Policy == api.PullAlways && published(cmd, store, b.Name) {
			fmt.Fprintf(cmd.OutOrStdout(), "%s: not built, because its registry has it and pull_policy is always\n", b.Name)
			continue
		}
		id, err := build(cmd, c, store, &b.ImageBuild)
		if err != nil {
			return fmt.Errorf("nothing was deployed: service %s: %w", b.Service, err)
		}
		for i := range req.Services {
			if req.Services[i].Name == b.Service {
				req.Services[i].Task.Pin.ID = id
			}
		}
	}
	return nil
}

// published reports whether the registry of an image's name has it.
func published(cmd *cobra.Command, store *images.Store, name string) bool {
	auth, err := images.Credentials(name)
	if err != nil {
		return false
	}
	status, err := store.ImageStatus(cmd.Context(), &api.ImageStatusRequest{Image: name, Ask: api.AskAlways, Auth: auth})
	return err == nil && status.Pullable
}

// build builds an image with this machine's Docker Engine, and uploads it unless a node uses
// the same engine. The progress goes to standard error, as with `docker build`.
func build(cmd *cobra.Command, c *cli.Daemon, store *images.Store, b *api.ImageBuild) (id string, err error) {
	out, progress := cmd.OutOrStdout(), cmd.ErrOrStderr()
	if terminal.Is(progress) {
		progress = terminal.Unfiltered(progress) // moves the cursor
	}
	before, err := store.Existing(cmd.Context())
	if err != nil {
		return "", fmt.Errorf("build image %s: %w", b.Name, err)
	}
	began := time.Now()
	if id, err = builds.New(store).Build(cmd.Context(), b, progress); err != nil {
		return "", err
	}
	fmt.Fprintf(out, "%s: built in %.1f s\n", b.Name, time.Since(began).Seconds())
	built, err := store.DescribeBuild(cmd.Context(), id, append([]string{b.Name}, b.Tags...), before)
	if err != nil {
		return "", err
	}
	// Version 0.2 lacks this procedure. Without the call, the image is merely never removed.
	_, _ = cli.Call(cmd, c, api.CallImageBuilt, built)
	holders, err := cli.Call(cmd, c, api.CallImageHolders, &api.ImageRequest{ID: id})
	if err != nil || len(holders.Nodes) > 0 {
		return id, err
	}
	if err := upload(cmd, c, store, id, b.Name); err != nil {
		return "", fmt.Errorf("upload image %s: %w", b.Name, err)
	}
	return id, nil
}

// upload sends the missing layers of an image to the daemon. Other nodes copy the image from
// there.
func upload(cmd *cobra.Command, c *cli.Daemon, store *images.Store, id, name string) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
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
