package images

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// registryTimeout limits a registry lookup, because a user waits for the result.
const registryTimeout = 5 * time.Second

// tooManyRequests matches a response 429 in an engine's error: the registry's error code, or else the status.
var tooManyRequests = regexp.MustCompile(`(?i)\btoo ?many ?requests\b|\bHTTP 429\b`)

// lookUp adds to a status what the image's registry says. It fails only if the engine is away, or ctx has ended.
func (i *Store) lookUp(ctx context.Context, ref string, login *api.RegistryAuth, status *api.ImageStatus) error {
	timeout := i.lookupTimeout(ctx, ref)
	askCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var remote client.DistributionInspectResult
	err := withOrWithout(login, func(auth string) (err error) {
		remote, err = i.cli().DistributionInspect(askCtx, ref, client.DistributionInspectOptions{EncodedRegistryAuth: auth})
		return err
	})
	switch {
	case err == nil:
		var platforms []api.Platform
		for _, p := range remote.Platforms {
			platforms = append(platforms, api.Platform{OS: p.OS, Arch: p.Architecture})
		}
		status.Pullable, status.Digest, status.Platforms = true, remote.Descriptor.Digest.String(), api.ListPlatforms(platforms)
		status.HidesPlatform = status.Platforms == "" && remote.Descriptor.MediaType == ocispec.MediaTypeImageManifest
		return nil
	case ctx.Err() != nil:
		return dockerd.Wrap("look up image "+ref, ctx.Err())
	case errors.Is(err, context.DeadlineExceeded):
		status.Reason = fmt.Sprintf("its registry did not answer within %s", timeout)
	case dockerd.Unreachable(err):
		return dockerd.Wrap("look up image "+ref, err)
	case loginProblem(err, login) != "":
		status.LoginRefused, status.Reason = true, loginProblem(err, login)
		return nil
	default:
		status.Limited, status.Reason = tooManyRequests.MatchString(err.Error()), registryProblem(err)
	}
	if !status.Present {
		status.Reason = "not on the node, and " + status.Reason
	}
	return nil
}

// lookupTimeout returns the time for a lookup. Only Docker Hub has mirrors.
func (i *Store) lookupTimeout(ctx context.Context, ref string) time.Duration {
	if api.RegistryOf(ref) != "" {
		return registryTimeout
	}
	engine, _ := i.cli().Info(ctx, client.InfoOptions{}) // the lookup reports an engine that is away
	if registries := engine.Info.RegistryConfig; registries != nil && len(registries.Mirrors) > 0 {
		return registryTimeout + api.MirrorPatience
	}
	return registryTimeout
}
