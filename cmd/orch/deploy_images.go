package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// imageFlags say how a command finds the images to deploy.
type imageFlags struct {
	noBuild bool
	buildOn string
	resolve string
	auth    bool
}

func (f *imageFlags) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.noBuild, "no-build", false, "use existing images instead of building services that have build:")
	cmd.Flags().StringVar(&f.buildOn, "build-on", "", "build on this `node` (default: this machine if it has a Docker Engine, or else a node)")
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
