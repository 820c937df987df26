// Package builds builds the images of a compose file, with BuildKit or the classic builder. Only the command
// line builds, with its machine's engine or with a node's.
package builds

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/docker/images"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Builder builds images with one Docker Engine.
type Builder struct {
	images *images.Store
}

// New returns a Builder that uses the engine of store, and leaves its images there.
func New(store *images.Store) *Builder { return &Builder{images: store} }

func (e *Builder) cli() *client.Client { return e.images.Connection().Client() }

// Build builds an image, shows the progress on out as `docker build` does, and returns the
// image's ID. An engine without BuildKit uses its classic builder, and says why on out.
func (e *Builder) Build(ctx context.Context, b *api.ImageBuild, out io.Writer) (id string, err error) {
	op := "build image " + b.Name
	if err := CheckContext(b); err != nil {
		return "", fmt.Errorf("%s: %w", op, err)
	}
	kit, why, err := e.builder(ctx, b)
	if err != nil {
		return "", dockerd.Wrap(op, err)
	}
	if kit != nil {
		defer kit.Close()
		err = kit.build(ctx, b, out)
	} else {
		if keys := onlyBuildKit(b); len(keys) > 0 {
			return "", fmt.Errorf("%s: %s, and build.%s needs BuildKit", op, why, strings.Join(keys, ", build."))
		}
		fmt.Fprintf(out, "image %s: %s. The classic builder is used, which does not support `RUN --mount` and here-documents\n", b.Name, why)
		if len(b.CacheTo) > 0 {
			fmt.Fprintln(out, warningPrefix(b)+"cache_to ignored; "+why)
		}
		if err = e.buildClassic(ctx, b, out); err != nil {
			err = explain(b, err)
		}
	}
	if err != nil {
		return "", dockerd.Wrap(op, err)
	}
	image, err := e.cli().ImageInspect(ctx, b.Name)
	if err != nil {
		return "", dockerd.Wrap(op, err)
	}
	return e.images.IDOf(ctx, image)
}

// IsWarning reports whether a line of a build's progress names a setting that the engine has ignored.
func IsWarning(b *api.ImageBuild, line string) bool { return strings.HasPrefix(line, warningPrefix(b)) }

func warningPrefix(b *api.ImageBuild) string { return "warning: image " + b.Name + ": " }

// builder returns the engine's BuildKit, or the reason to use the classic builder.
func (e *Builder) builder(ctx context.Context, b *api.ImageBuild) (kit *buildKit, why string, err error) {
	ping, err := e.cli().Ping(ctx, client.PingOptions{})
	if err != nil {
		return nil, "", err
	}
	// Docker's own client obeys the same variable.
	wanted, err := strconv.ParseBool(os.Getenv("DOCKER_BUILDKIT"))
	chosen := err == nil
	switch {
	case chosen && !wanted:
		return nil, "DOCKER_BUILDKIT turns BuildKit off", nil
	case !chosen && ping.BuilderVersion == build.BuilderV1:
		return nil, "the Docker Engine's configuration turns BuildKit off", nil
	case !slices.Contains([]string{"", "default", "host", "none"}, b.Network):
		return nil, "BuildKit cannot use the network " + b.Network, nil
	}
	if versions.LessThan(ping.APIVersion, "1.42") && len(onlyBuildKit(b)) == 0 {
		_, place, _ := strings.Cut(b.Context, "#")
		switch {
		case b.ShmBytes > 0, len(b.Ulimits) > 0:
			return nil, "BuildKit supports shm_size and ulimits only since Docker Engine 23", nil
		case remoteContext(b.Context) && strings.Contains(place, ":"):
			return nil, "BuildKit supports subdirectories of git URLs only since Docker Engine 23", nil
		}
	}
	kit, err = e.openBuildKit(ctx)
	switch {
	case ctx.Err() != nil:
		return kit, "", err
	case err != nil:
		return nil, fmt.Sprintf("the engine's BuildKit does not answer (%v)", err), nil
	case kit.gateway == "" && slices.ContainsFunc(b.ExtraHosts, isGateway) && len(onlyBuildKit(b)) == 0:
		kit.Close()
		return nil, "the engine does not tell BuildKit's clients the address for host-gateway", nil
	}
	return kit, "", nil
}

// isGateway reports whether an extra host, HOST:ADDRESS, is the engine's host.
func isGateway(extraHost string) bool { return strings.HasSuffix(extraHost, ":host-gateway") }

// onlyBuildKit returns the keys of a build that the classic builder does not support.
func onlyBuildKit(b *api.ImageBuild) (keys []string) {
	for key, used := range map[string]bool{
		"additional_contexts": len(b.Contexts) > 0,
		"entitlements":        len(b.Entitlements) > 0,
		"platforms":           len(b.Platforms) > 1,
		"secrets":             len(b.Secrets) > 0,
		"ssh":                 len(b.SSH) > 0,
	} {
		if used {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// remoteContext reports whether the engine fetches the context itself.
func remoteContext(context string) bool {
	prefixes := []string{"http://", "https://", "git://", "github.com/"}
	return sshContext(context) || slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(context, prefix) })
}

// sshContext reports whether the engine fetches the context through SSH.
func sshContext(context string) bool {
	return strings.HasPrefix(context, "ssh://") || strings.HasPrefix(context, "git@")
}

// CheckContext checks that the context's directory and its Dockerfile can be read. A remote context always passes.
func CheckContext(b *api.ImageBuild) error {
	if remoteContext(b.Context) {
		return nil
	}
	if info, err := os.Stat(b.Context); err != nil {
		return fmt.Errorf("its context: %w", err)
	} else if !info.IsDir() {
		return fmt.Errorf("its context %s is not a directory", b.Context)
	}
	if b.Inline != "" {
		return nil
	}
	if _, err := input.ReadFile(dockerfilePath(b), input.MaxText); err != nil {
		return fmt.Errorf("its Dockerfile: %w", err)
	}
	return nil
}

// dockerfilePath returns the path of the Dockerfile of a context that is a directory.
func dockerfilePath(b *api.ImageBuild) string {
	name := cmp.Or(b.Dockerfile, "Dockerfile")
	if !filepath.IsAbs(name) {
		name = filepath.Join(b.Context, name)
	}
	return name
}
