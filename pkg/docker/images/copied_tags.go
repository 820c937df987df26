package images

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/distribution/reference"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// When orch copies an image to a node, it also tags the image there, unless the tag is in use. Such a tag may
// be outdated: it does not move when a user builds a newer image on another node. So this package records the
// tags that orch has set. Versions up to 0.1 set tags without a record. So all tags from before the first
// record are recorded, too: orch may have set any of them.

// earlier marks the record of a tag from before the first record.
const earlier = "earlier "

// recordCopy records that orch gives an image these tags.
func (i *Store) recordCopy(ctx context.Context, tags []string, id string) error {
	if i.dir == "" || len(tags) == 0 {
		return nil
	}
	if err := i.recordEarlier(ctx); err != nil {
		return err
	}
	for _, tag := range tags {
		if err := writeWhole(i.copyFile(tag), []byte(id)); err != nil {
			return err
		}
	}
	return nil
}

// recordEarlier records all names that images have now, unless there are records already.
func (i *Store) recordEarlier(ctx context.Context) error {
	i.naming.Lock()
	defer i.naming.Unlock()
	if _, err := os.Stat(i.copiesDir()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	list, err := i.list(ctx, client.ImageListOptions{})
	if err != nil {
		return dockerd.Wrap("list images", err)
	}
	unfinished := i.copiesDir() + ".new"
	if err := errors.Join(os.RemoveAll(unfinished), os.MkdirAll(unfinished, 0o700)); err != nil {
		return err
	}
	for _, image := range list.Items {
		for _, name := range image.RepoTags {
			tag, err := tagOf(name)
			if err != nil {
				continue // "<none>:<none>"
			}
			if err = os.WriteFile(filepath.Join(unfinished, copyName(tag)), []byte(earlier+image.ID), 0o600); err != nil {
				return err
			}
		}
	}
	return os.Rename(unfinished, i.copiesDir())
}

// namedBy reports whether orch or a user has given an image its name. Neither is set if that is unknown.
// id is the image's ID, and local is the engine's ID of it. After a user has given the name to another
// image, namedBy removes the record.
func (i *Store) namedBy(ctx context.Context, name, id, local string) (orch, user bool, err error) {
	tag, err := tagOf(name)
	if err != nil || i.dir == "" {
		return false, false, nil
	}
	if err := i.recordEarlier(ctx); err != nil {
		return false, false, err
	}
	file := i.copyFile(tag)
	recorded, err := os.ReadFile(file)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return false, true, nil
	case err != nil:
		return false, false, err
	case string(recorded) == id:
		return true, false, nil
	case string(recorded) == earlier+local:
		return false, false, nil
	}
	_ = os.Remove(file)
	return false, true, nil
}

func (i *Store) copiesDir() string { return filepath.Join(i.dir, "copies") }

func (i *Store) copyFile(tag string) string { return filepath.Join(i.copiesDir(), copyName(tag)) }

// tagOf returns the short form of an image's name, with its tag.
func tagOf(name string) (string, error) {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return "", err
	}
	return reference.FamiliarString(reference.TagNameOnly(named)), nil
}

// copyName returns the name of a tag's record.
func copyName(tag string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(tag))) }
