// Package building builds the images of a deploy for the nodes' platform, on this machine or on a node, and brings
// them to the cluster.
//
//	plan.go     which builds are equal, and which must wait for others
//	engines.go  finds the engines; choose.go picks a platform and a node
//	run.go      runs the builds side by side; output.go shows them
//	deliver.go  brings an image to the cluster
package building

import (
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/docker/builds"
	"github.com/orch-dev/orch/pkg/docker/images"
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
		all := &engines{cmd: cmd, daemon: c, dir: dir, out: newOutput(cmd)}
		err := buildAll(all, req, wanted, on)
		again := all.lost.Load() && attempt < maxAttempts && cmd.Context().Err() == nil
		all.close()
		if err == nil {
			return nil
		}
		if !again {
			return fmt.Errorf("nothing was deployed: %w", err)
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
		return err
	}
	var jobs []*job
	for _, b := range wanted {
		next, err := jobFor(all, req, b)
		if err != nil {
			return fmt.Errorf("service %s: %w", b.Service, err)
		}
		if next != nil {
			jobs = merge(jobs, next)
		}
	}
	if err := run(all, inOrder(jobs)); err != nil {
		return err
	}
	for _, j := range jobs {
		for i := range req.Services {
			if slices.Contains(j.services, req.Services[i].Name) {
				req.Services[i].Task.Pin.ID = j.id
			}
		}
	}
	return nil
}

// jobFor chooses the engine and the platform of a service's build. It returns nil if the image is pulled instead.
func jobFor(all *engines, req *api.DeployRequest, b compose.Build) (*job, error) {
	var placement api.Placement // a build may only be the base of another
	if i := slices.IndexFunc(req.Services, func(s api.ServiceSpec) bool { return s.Name == b.Service }); i >= 0 {
		placement = req.Services[i].Placement
	}
	wanted := platformsFor(&b.ImageBuild, placement, all.nodes)
	e, err := all.engineFor(wanted)
	if err != nil {
		return nil, err
	}
	if req.Pull[b.Service].Policy == api.PullAlways && published(all.cmd, e.Store, b.Name) {
		fmt.Fprintf(all.cmd.OutOrStdout(), "%s: not built, because its registry has it and pull_policy is always\n", b.Name)
		return nil, nil
	}
	j := &job{build: b.ImageBuild, engine: e, services: []string{b.Service}, images: []string{b.Name}}
	j.isForeign = len(wanted) > 0 && !slices.Contains(wanted, e.platform)
	if j.isForeign && b.Platform == "" {
		j.build.Platform, j.build.Platforms = wanted[0].String(), nil
	}
	return j, nil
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
