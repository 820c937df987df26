package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"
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
	timeout, names := i.planLookup(ctx, ref)
	askCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	remote, err := i.inspectRemote(askCtx, names, login)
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

// HubServer is the host behind the name docker.io. An engine uses no mirror for an image with this host in its name.
const HubServer = "registry-1.docker.io"

// planLookup returns the time for a lookup, and the names under which to ask. Only Docker Hub has mirrors. Before
// version 25, an engine takes a mirror's answer as final, although its pull would go on to Docker Hub.
func (i *Store) planLookup(ctx context.Context, ref string) (timeout time.Duration, names []string) {
	names = []string{ref}
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil || api.RegistryOf(ref) != "" {
		return registryTimeout, names
	}
	engine, _ := i.cli().Info(ctx, client.InfoOptions{}) // the lookup reports an engine that is away
	if registries := engine.Info.RegistryConfig; registries == nil || len(registries.Mirrors) == 0 {
		return registryTimeout, names
	}
	if versions.LessThan(engine.Info.ServerVersion, "25") {
		names = append(names, HubServer+strings.TrimPrefix(named.String(), reference.Domain(named)))
	}
	return registryTimeout + api.MirrorPatience, names
}

// inspectRemote asks for an image under one name after the other. If all fail, it returns the first error.
func (i *Store) inspectRemote(ctx context.Context, names []string, login *api.RegistryAuth) (remote client.DistributionInspectResult, first error) {
	for _, name := range names {
		err := withOrWithout(login, func(auth string) (err error) {
			remote, err = i.cli().DistributionInspect(ctx, name, client.DistributionInspectOptions{EncodedRegistryAuth: auth})
			return err
		})
		if err == nil {
			return remote, nil
		}
		if first = cmp.Or(first, err); tooManyRequests.MatchString(err.Error()) {
			break
		}
	}
	return remote, first
}
