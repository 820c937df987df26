package images

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// An engine also has the images of users. So this package records a claim for each image that orch adds by a
// build, a pull or a copy, and removes only claimed images. A label would change an image's ID, and images that
// are built from it would inherit the label.

// claim is the record of an image that orch has added.
type claim struct {
	Name string   `json:"name,omitempty"` // for users
	Tags []string `json:"tags,omitempty"` // that orch has set; any other tag is a user's
	// Step is set for an intermediate image of the classic builder, which is removed with its last child.
	Step bool `json:"step,omitempty"`
	// Users is set for a user's image that has only got its second tag from orch: see keep.go. All its other tags are the user's.
	Users bool `json:"users,omitempty"`

	used time.Time // the file's time
}

// Existing has the engine's IDs of its images at one moment.
type Existing map[string]bool

// Existing returns the images that the engine has now, including intermediate images.
func (i *Store) Existing(ctx context.Context) (Existing, error) {
	list, err := i.list(ctx, client.ImageListOptions{All: true})
	existing := make(Existing)
	for _, image := range list.Items {
		existing[image.ID] = true
	}
	return existing, dockerd.Wrap("list images", err)
}

// DescribeBuild returns what a build has added to the images that existed before.
func (i *Store) DescribeBuild(ctx context.Context, id string, names []string, before Existing) (*api.BuiltImage, error) {
	engine, err := i.engineID(ctx)
	if err != nil {
		return nil, err
	}
	built := &api.BuiltImage{ID: id, Names: names, Engine: engine}
	for next := id; next != ""; {
		image, err := i.ByID(ctx, next)
		if err != nil {
			return nil, dockerd.Wrap("inspect image "+next, err)
		}
		if before[image.ID] || next != id && len(image.RepoTags)+len(image.RepoDigests) > 0 { // a base image
			break
		}
		built.Added = append(built.Added, image.ID)
		if next, err = i.parentOf(ctx, image.ID); err != nil {
			return nil, err
		}
	}
	return built, nil
}

// parentOf returns the engine's ID of an image's parent, or "". Only the classic builder records parents.
func (i *Store) parentOf(ctx context.Context, local string) (string, error) {
	history, err := i.cli().ImageHistory(ctx, local)
	if err != nil || len(history.Items) < 2 || checkDigest(history.Items[1].ID) != nil {
		return "", dockerd.Wrap("history of image "+local, err)
	}
	return history.Items[1].ID, nil
}

// ClaimBuild claims the images of a build, if this engine has built them.
func (i *Store) ClaimBuild(ctx context.Context, built *api.BuiltImage) error {
	if engine, err := i.engineID(ctx); err != nil || engine != built.Engine {
		return err
	}
	image, err := i.ByID(ctx, built.ID)
	if cerrdefs.IsNotFound(err) {
		return nil // the engine of a cloned machine has the same ID
	}
	if err != nil {
		return dockerd.Wrap("inspect image "+built.ID, err)
	}
	for _, step := range built.Added {
		if _, claimed := i.readClaim(step); !claimed && step != image.ID {
			if err := i.writeClaim(step, claim{Step: true}); err != nil {
				return err
			}
		}
	}
	return i.claimAndKeep(ctx, image, slices.Contains(built.Added, image.ID), built.Names...)
}

// claimAdded claims a pulled or copied image, unless it existed before under another name.
func (i *Store) claimAdded(ctx context.Context, ref string, before Existing, names ...string) error {
	image, err := i.ByID(ctx, ref)
	if err != nil {
		return dockerd.Wrap("inspect image "+ref, err)
	}
	return i.claimAndKeep(ctx, image, !before[image.ID], names...)
}

// claimAndKeep calls claim, and makes the image outlive the move of its tags.
func (i *Store) claimAndKeep(ctx context.Context, image client.ImageInspectResult, added bool, names ...string) error {
	if err := i.claim(image.ID, added, names...); err != nil {
		return err
	}
	return i.keep(ctx, namesOf(image))
}

// claim records that orch has added an image, or has given it names. An image that was there before stays
// unclaimed, unless orch had added it earlier.
func (i *Store) claim(local string, added bool, names ...string) error {
	i.claiming.Lock()
	defer i.claiming.Unlock()
	c, claimed := i.readClaim(local)
	isOrchs := added || (claimed && !c.Users)
	if i.dir == "" || !isOrchs {
		return nil
	}
	for _, name := range names {
		if tag, err := tagOf(name); err == nil && !slices.Contains(c.Tags, tag) {
			c.Tags = append(c.Tags, tag)
		}
	}
	c.Step, c.Users = false, false
	if len(names) > 0 {
		c.Name, _, _ = strings.Cut(names[0], "@")
	}
	return i.writeClaim(local, c)
}

// engineID identifies the engine. Engines before version 23 have one ID for each machine.
func (i *Store) engineID(ctx context.Context) (string, error) {
	info, err := i.cli().Info(ctx, client.InfoOptions{})
	return info.Info.ID + info.Info.DockerRootDir, dockerd.Wrap("docker info", err)
}

func (i *Store) readClaim(local string) (c claim, ok bool) {
	info, err := os.Stat(i.claimFile(local))
	if err != nil {
		return c, false
	}
	c.used = info.ModTime()
	text, err := os.ReadFile(i.claimFile(local))
	return c, err == nil && json.Unmarshal(text, &c) == nil
}

func (i *Store) writeClaim(local string, c claim) error {
	if err := checkDigest(local); err != nil {
		return err
	}
	text, err := json.Marshal(c)
	if err == nil {
		err = writeWhole(i.claimFile(local), text)
	}
	if err != nil {
		return fmt.Errorf("record image %s: %w", local, err)
	}
	return nil
}

func (i *Store) claimsDir() string { return filepath.Join(i.dir, "claims") }

func (i *Store) claimFile(local string) string {
	return filepath.Join(i.claimsDir(), strings.TrimPrefix(local, "sha256:"))
}
