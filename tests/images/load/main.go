// Command load gives the engine at DOCKER_HOST stand-ins under the names of public images, so that a lab runs a compose
// file without a registry. Its arguments are these names, with any tags. Without arguments, it loads all of package public.
// It needs what `packaging/deps.sh apps` unpacks, and replaces no image but an earlier stand-in.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/images"
	"github.com/orch-dev/orch/tests/images/public"
)

func main() {
	names := os.Args[1:]
	if len(names) == 0 {
		for _, image := range public.All {
			names = append(names, image.Name)
		}
	}
	if err := run(context.Background(), names); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names []string) error {
	engine, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer engine.Close()
	for _, name := range names {
		app, found := images.StandInFor(name)
		if !found {
			return fmt.Errorf("%s has no stand-in", name)
		}
		if err := removeStandIn(ctx, engine, name); err != nil {
			return err
		}
		if err := app.Import(ctx, engine, name); err != nil {
			return err
		}
		fmt.Printf("%s: the stand-in %s\n", name, app)
	}
	return nil
}

// removeStandIn frees a name, unless another kind of image has it.
func removeStandIn(ctx context.Context, engine *client.Client, name string) error {
	present, err := engine.ImageInspect(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	isMark := func(variable string) bool { return strings.HasPrefix(variable, images.StandInVariable+"=") }
	if present.Config == nil || !slices.ContainsFunc(present.Config.Env, isMark) {
		return fmt.Errorf("the engine has an image %s that is no stand-in: remove or rename it first", name)
	}
	_, err = engine.ImageRemove(ctx, name, client.ImageRemoveOptions{})
	return err
}
