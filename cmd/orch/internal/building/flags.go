package building

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// ImageFlags say how a command finds the images to deploy.
type ImageFlags struct {
	noBuild bool
	BuildOn string
	resolve string
	Auth    bool
}

// Define adds the flags of a command that can build images.
func (f *ImageFlags) Define(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.noBuild, "no-build", false, "use existing images instead of building services that have build:")
	cmd.Flags().StringVar(&f.BuildOn, "build-on", "", "build on this `node` (default: this machine if it has a Docker Engine, or else a node)")
	f.DefineResolve(cmd)
}

// DefineResolve adds --resolve-image and --with-registry-auth.
func (f *ImageFlags) DefineResolve(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.resolve, "resolve-image", string(api.ResolveAlways),
		"when to look up which image a name means now: always, changed (new services and changed names) or never")
	cmd.Flags().BoolVar(&f.Auth, "with-registry-auth", false, "send registry credentials of docker login to the nodes")
}

// DefineNoResolve adds Docker's name for --resolve-image never.
func (f *ImageFlags) DefineNoResolve(cmd *cobra.Command) {
	cmd.Flags().BoolFunc("no-resolve-image", "the same as --resolve-image never", func(string) error {
		f.resolve = string(api.ResolveNever)
		return nil
	})
}

// When returns the value of --resolve-image.
func (f *ImageFlags) When() (api.Resolve, error) {
	resolve := api.Resolve(f.resolve)
	if !slices.Contains([]api.Resolve{api.ResolveChanged, api.ResolveAlways, api.ResolveNever}, resolve) {
		return "", fmt.Errorf("--resolve-image %q: give always, changed or never", f.resolve)
	}
	return resolve, nil
}

// AddLogins gives tasks the logins for their images, if --with-registry-auth is given.
func (f *ImageFlags) AddLogins(cmd *cobra.Command, tasks ...*api.TaskSpec) error {
	if !f.Auth {
		return nil
	}
	warnings, err := images.AddLogins(tasks...)
	cli.PrintWarnings(cmd, warnings)
	return err
}

// Prepare applies the flags to a request. It returns the builds that the flags allow.
func (f *ImageFlags) Prepare(cmd *cobra.Command, req *api.DeployRequest, builds []compose.Build) (allowed []compose.Build, err error) {
	if req.Resolve, err = f.When(); err != nil {
		return nil, err
	}
	if cmd.Flags().Changed("resolve-image") { // the command line overrides the file
		req.Pull = nil
	}
	var tasks []*api.TaskSpec
	for i := range req.Services {
		tasks = append(tasks, &req.Services[i].Task)
	}
	if err := f.AddLogins(cmd, tasks...); err != nil {
		return nil, err
	}
	if f.noBuild {
		return nil, nil
	}
	return builds, nil
}
