package images

import (
	"context"
	"errors"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// containerd's image store deletes an image when a build or a load takes its last tag, even while a container runs it. The
// engine's own store keeps such an image without a name. A rollback needs the image, so with containerd's store this package gives
// it a second tag, which never moves. The image is then removed like any other claimed image.

// keptRepository has the second tags.
const keptRepository = "orch-kept"

// keptTag returns the second tag of the image with an ID of the engine.
func keptTag(local string) string {
	const digits = 24
	hex := strings.TrimPrefix(local, "sha256:")
	return keptRepository + ":" + hex[:min(digits, len(hex))]
}

// imageNames has the names of one of the engine's images.
type imageNames struct {
	local         string
	tags, digests []string
}

func namesOf(image client.ImageInspectResult) imageNames {
	return imageNames{image.ID, image.RepoTags, image.RepoDigests}
}

// movableTag returns a tag that another image could take, or "". An image without one needs no second tag. Neither does an
// image in the engine's own store, where no digest equals the image's ID.
func (n imageNames) movableTag() string {
	if !slices.ContainsFunc(n.digests, func(ref string) bool { return strings.HasSuffix(ref, "@"+n.local) }) {
		return ""
	}
	for _, tag := range n.tags {
		if tag != keptTag(n.local) && !strings.Contains(tag, "@") {
			return tag
		}
	}
	return ""
}

// keep makes an image outlive the move of its tags. A user's image gets a claim, so that the second tag does not keep it for ever.
func (i *Store) keep(ctx context.Context, n imageNames) error {
	name := n.movableTag()
	if i.dir == "" || name == "" {
		return nil
	}
	if tag := keptTag(n.local); !slices.Contains(n.tags, tag) {
		if _, err := i.cli().ImageTag(ctx, client.ImageTagOptions{Source: n.local, Target: tag}); err != nil {
			return dockerd.Wrap("tag image "+n.local, err)
		}
	}
	i.claiming.Lock()
	defer i.claiming.Unlock()
	if _, claimed := i.readClaim(n.local); claimed {
		return nil
	}
	return i.writeClaim(n.local, claim{Name: name, Users: true})
}

// keepOfTask is keep for the image that a task's name refers to. It also records the pinned digest, which the engine
// forgets when the tag moves.
func (i *Store) keepOfTask(ctx context.Context, spec *api.TaskSpec, image client.ImageInspectResult) error {
	n := namesOf(image)
	if err := i.keep(ctx, n); err != nil {
		return err
	}
	if i.dir == "" || n.movableTag() == "" || spec.Pin.Digest != image.ID {
		return nil
	}
	ref, err := byDigest(spec)
	if err != nil {
		return err
	}
	if _, recorded := readDigest(i.digestFile(ref)); recorded != "" {
		return nil
	}
	id, err := i.IDOf(ctx, image)
	if err != nil {
		return err
	}
	return i.RecordDigest(ctx, spec, id)
}

// KeepClaimed makes all claimed images outlive the move of their tags. It is for the images that version 0.5 or older has added.
func (i *Store) KeepClaimed(ctx context.Context) error {
	list, err := i.list(ctx, client.ImageListOptions{})
	if err != nil {
		return dockerd.Wrap("list images", err)
	}
	var errs []error
	for _, image := range list.Items {
		if _, claimed := i.readClaim(image.ID); !claimed {
			continue
		}
		if err := i.keep(ctx, imageNames{image.ID, image.RepoTags, image.RepoDigests}); !cerrdefs.IsNotFound(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// RemoveSecondTags takes the second tag from each claimed image that has another tag. It is for a node that leaves its cluster,
// and so forgets its claims. An image without another tag keeps the second one, because the engine would delete the image.
func (i *Store) RemoveSecondTags(ctx context.Context) error {
	op := "remove the tags " + keptRepository
	list, err := i.list(ctx, client.ImageListOptions{})
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	for _, image := range list.Items {
		n := imageNames{image.ID, image.RepoTags, image.RepoDigests}
		isSpare := slices.Contains(n.tags, keptTag(n.local)) && n.movableTag() != ""
		if _, claimed := i.readClaim(n.local); !claimed || !isSpare {
			continue
		}
		_, err := i.cli().ImageRemove(ctx, keptTag(n.local), client.ImageRemoveOptions{})
		if err != nil && !cerrdefs.IsConflict(err) && !cerrdefs.IsNotFound(err) {
			return dockerd.Wrap(op, err)
		}
	}
	return nil
}
