package builds

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"

	buildkit "github.com/moby/buildkit/client"
	"github.com/moby/buildkit/solver/errdefs"
	"github.com/moby/buildkit/util/progress/progressui"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// buildKit is a connection to the BuildKit inside an engine.
type buildKit struct {
	*buildkit.Client
	containerd bool   // the engine keeps its images in containerd's store
	platform   string // OS/ARCH of the engine
	gateway    string // the host's address for build steps; empty if the engine does not tell it
}

// Labels with which an engine describes its BuildKit.
const (
	labelSnapshotter = "org.mobyproject.buildkit.worker.snapshotter"
	labelGateway     = "org.mobyproject.buildkit.worker.moby.host-gateway-ip"
)

// openBuildKit connects to the engine's BuildKit through two endpoints of the engine's API: /grpc for
// our requests, and /session for BuildKit's requests to us.
func (e *Builder) openBuildKit(ctx context.Context) (*buildKit, error) {
	cli, err := e.images.Connection().Dial()
	if err != nil {
		return nil, err
	}
	c, err := buildkit.New(ctx, "",
		buildkit.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return cli.DialHijack(ctx, "/grpc", "h2c", nil)
		}),
		buildkit.WithSessionDialer(func(ctx context.Context, proto string, meta map[string][]string) (net.Conn, error) {
			return cli.DialHijack(ctx, "/session", proto, meta)
		}))
	if err != nil {
		return nil, err
	}
	workers, err := c.ListWorkers(ctx)
	if err == nil && len(workers) == 0 {
		err = errors.New("the engine's BuildKit has no worker")
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	kit := &buildKit{Client: c, gateway: workers[0].Labels[labelGateway]}
	_, kit.containerd = workers[0].Labels[labelSnapshotter]
	if all := workers[0].Platforms; len(all) > 0 {
		kit.platform = all[0].OS + "/" + all[0].Architecture
	}
	return kit, nil
}

// build builds an image. If a step fails, out ends with the step's last lines and its place in
// the Dockerfile.
func (k *buildKit) build(ctx context.Context, b *api.ImageBuild, out io.Writer) error {
	opts, warnings, err := k.options(b)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		fmt.Fprintln(out, warningPrefix(b)+w)
	}
	mode := progressui.DisplayMode(os.Getenv("BUILDKIT_PROGRESS"))
	if mode == progressui.TtyMode { // fails unless out is a terminal
		mode = progressui.AutoMode
	}
	display, err := progressui.NewDisplay(out, mode, progressui.WithPhase("Building "+b.Name))
	if err != nil {
		return fmt.Errorf("BUILDKIT_PROGRESS: %w", err)
	}
	status := make(chan *buildkit.SolveStatus)
	var advice []buildkit.VertexWarning
	var shown sync.WaitGroup
	shown.Go(func() {
		// Solve closes the channel, also after a cancellation.
		advice, _ = display.UpdateFrom(context.WithoutCancel(ctx), status)
	})
	_, err = k.Solve(ctx, nil, *opts, status)
	shown.Wait()
	for _, w := range advice {
		fmt.Fprintf(out, "warning: %s\n", w.Short)
	}
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	for _, place := range errdefs.Sources(err) {
		if place.Info != nil {
			place.Info.Filename = dockerfileName(b)
		}
		_ = place.Print(out)
	}
	return explain(b, err)
}

// dockerfileName names the Dockerfile for messages.
func dockerfileName(b *api.ImageBuild) string {
	switch {
	case b.Inline != "":
		return "dockerfile_inline"
	case remoteContext(b.Context):
		return b.Dockerfile
	}
	return dockerfilePath(b)
}

// wrappings matches the prefixes that BuildKit and gRPC add to a message.
var wrappings = regexp.MustCompile(`^(failed to solve(?: with frontend \S+)?: |rpc error: code = \w+ desc = )+`)

var syntaxLine = regexp.MustCompile(`(?im)\A(?:\s*#.*\n)*?\s*#\s*syntax\s*=\s*(\S+)`)

// noGit matches the errors of engines that find no git. The last one is from Docker 20.10.
var noGit = regexp.MustCompile(`unknown scheme git\b|exec: "git"|git resolves to executable in current directory`)

// explain shortens a build's error for users, and says what to do.
func explain(b *api.ImageBuild, err error) error {
	msg := wrappings.ReplaceAllString(err.Error(), "")
	if noGit.MatchString(msg) {
		msg += "\nInstall git on the Docker Engine's machine: the engine fetches git URLs with it"
	}
	text := dockerfileText(b)
	if line := syntaxLine.FindStringSubmatch(text); line != nil && strings.Contains(msg, strings.SplitN(line[1], ":", 2)[0]) {
		msg += fmt.Sprintf("\nThe `# syntax=` line of the Dockerfile makes the engine pull %s to read the file. Remove the line to use the engine's own parser", line[1])
	}
	return dockerd.Reworded(msg, err)
}
