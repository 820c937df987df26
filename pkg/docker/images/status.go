package images

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// ImageStatus reports whether the node has the image and, if asked, whether the registry has it.
func (i *Store) ImageStatus(ctx context.Context, req *api.ImageStatusRequest) (api.ImageStatus, error) {
	ref := req.Image
	pulling := i.pulls.advancing(ref, time.Now()) // first, or a pull that just ends would seem to have failed
	status, err := i.imageHere(ctx, ref)
	status.Pulling = pulling
	if err != nil || req.Ask == api.AskNever || status.Present && req.Ask != api.AskAlways || strings.HasPrefix(ref, "sha256:") {
		return status, err
	}
	err = i.lookUp(ctx, ref, req.Auth, &status)
	return status, err
}

// imageHere reports whether the engine has an image under this name.
func (i *Store) imageHere(ctx context.Context, ref string) (api.ImageStatus, error) {
	local, copyID, err := i.byReference(ctx, ref)
	switch {
	case cerrdefs.IsNotFound(err):
		return api.ImageStatus{Reason: "not on the node"}, nil
	case err != nil:
		return api.ImageStatus{}, dockerd.Wrap("inspect image "+ref, err)
	}
	status := api.ImageStatus{
		Present: true, ID: ref, Created: local.Created, Platform: api.Platform{OS: local.Os, Arch: local.Architecture},
	}
	if copyID != "" {
		status.ID = copyID
	} else if checkDigest(ref) != nil { // a name
		if status.ID, err = i.IDOf(ctx, local); err != nil {
			return api.ImageStatus{}, err
		}
		if status.Copied, status.ByUser, err = i.namedBy(ctx, ref, status.ID, local.ID); err != nil {
			return api.ImageStatus{}, fmt.Errorf("image %s: %w", ref, err)
		}
	}
	if !builtHere(local.Identity) {
		status.Digests = manifestDigests(local.RepoDigests, ref)
	}
	for _, digest := range manifestDigests(i.digestsOfCopy(status.ID), ref) {
		if !slices.Contains(status.Digests, digest) {
			status.Digests = append(status.Digests, digest)
		}
	}
	if len(status.Digests) > 0 {
		isProven := func(digest string) bool { return digest != local.ID || wasPulled(local.Identity) }
		proven := slices.IndexFunc(status.Digests, isProven)
		status.Digest, status.Unproven = status.Digests[max(0, proven)], proven < 0
	}
	return status, nil
}

// wasPulled reports whether an engine knows that a registry has had an image. Without that, the image's ID in containerd's
// image store proves nothing: the store lists that ID as a digest of every image, also of one from `docker load`.
func wasPulled(identity *image.Identity) bool { return identity != nil && len(identity.Pull) > 0 }

// builtHere reports whether an engine has built an image and never pushed it. containerd's image store
// gives such images a digest, too. Engines before 29.2 do not report the identity.
func builtHere(identity *image.Identity) bool {
	return identity != nil && len(identity.Build) > 0 && len(identity.Pull) == 0
}

// manifestDigests returns the digests of ref's repository from a list of REPOSITORY@DIGEST
// entries. A registry may have one image under several digests, such as those of an index
// and of its manifest.
func manifestDigests(repoDigests []string, ref string) (digests []string) {
	for _, entry := range repoDigests {
		if _, digest, _ := strings.Cut(entry, "@"); repository(entry) == repository(ref) {
			digests = append(digests, digest)
		}
	}
	return digests
}

// repository returns the full name of an image's repository, without tag and digest.
func repository(ref string) string {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return ""
	}
	return named.Name()
}

// Errors of registries and engines about missing images, reduced to one wording. The
// operation in front of the error names the image.
var registryRewrites = []dockerd.Rule{
	{From: regexp.MustCompile(`(?i)^(manifest for .* not found|.*manifest unknown|failed to resolve reference .*: not found).*$`), To: "the registry has no such image"},
	{From: regexp.MustCompile(`^.*no basic auth credentials.*$`),
		To: "the registry needs a password: " + howToLogIn},
	{From: regexp.MustCompile(`^.*https?://([^/"]+).*(connect: permission denied)$`), To: "cannot reach the registry $1: $2"}, // a local firewall
	{From: regexp.MustCompile(`(?is)^(pull access denied for|.*\bdenied\b|.*unauthorized|.*name unknown|.*repository name not known).*$`),
		To: "the registry has no such image, or it is private"},
	{From: regexp.MustCompile(`^(?:failed to resolve reference "[^"]*": failed to do request: )?(?:Get|Head) "?https?://([^/"]+)[^"]*"?: (?:dial tcp(?: [^ ]+:\d+)?: )?(?:net/http: )?(.*)$`),
		To: "cannot reach the registry $1: $2"},
}

func registryProblem(err error) string {
	return dockerd.Rewrite(dockerd.Plain(err.Error()), registryRewrites)
}

func registryError(op string, err error, credentials *api.RegistryAuth) error {
	if err == nil || dockerd.Unreachable(err) {
		return dockerd.Wrap(op, err)
	}
	return fmt.Errorf("%s: %w", op, dockerd.Reworded(cmp.Or(loginProblem(err, credentials), registryProblem(err)), err))
}
