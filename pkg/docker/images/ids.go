package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/client"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// An image has one ID on all nodes: the digest of its configuration. The engine's own image store uses
// the same ID. With containerd's image store, the engine identifies an image by the digest of a
// manifest or an index, and does not report the configuration's digest. In that case, this package
// derives a configuration from the engine's description of the image. It records which of the engine's
// images belongs to an ID.

// record maps an ID to one of the engine's images.
type record struct {
	Local  string `json:"local"`  // the engine's ID
	Config []byte `json:"config"` // the image's configuration; its digest is the ID
	// Derived is set if this node derived the configuration.
	Derived bool `json:"derived,omitempty"`
}

// ByID returns the engine's image with an ID.
func (i *Store) ByID(ctx context.Context, id string) (client.ImageInspectResult, error) {
	res, err := i.cli().ImageInspect(ctx, id)
	if !cerrdefs.IsNotFound(err) || checkDigest(id) != nil {
		return res, err
	}
	if r, ok := i.recorded(id); ok {
		res, err = i.cli().ImageInspect(ctx, r.Local)
		if !cerrdefs.IsNotFound(err) {
			return res, err
		}
		_ = os.Remove(i.recordFile(id))
	}
	if contained, infoErr := i.containerdStore(ctx); infoErr != nil || !contained {
		return res, errors.Join(infoErr, err)
	}
	return i.derivedID(ctx, id, err)
}

// derivedID returns the image whose derived configuration has this digest, or else notFound. It also
// removes old records of images that the engine no longer has.
func (i *Store) derivedID(ctx context.Context, id string, notFound error) (found client.ImageInspectResult, err error) {
	present := make(map[string]bool)
	err = i.eachImage(ctx, func(res client.ImageInspectResult) (more bool) {
		present[res.ID] = true
		config, deriveErr := derivedConfig(res)
		if deriveErr != nil || digestOf(config) != id {
			return true
		}
		found, notFound = res, i.record(record{res.ID, config, true})
		return false
	})
	if err == nil && notFound != nil {
		i.forget(present)
	}
	return found, errors.Join(err, notFound)
}

// forget removes the records of images that are not present. It keeps new records, because their images
// may have arrived after the list was made.
func (i *Store) forget(present map[string]bool) {
	if i.dir == "" {
		return // this node copies no images
	}
	files, _ := filepath.Glob(filepath.Join(i.recordsDir(), "*")) // the pattern is valid
	for _, file := range files {
		info, err := os.Stat(file)
		if r, ok := i.recorded("sha256:" + filepath.Base(file)); err == nil && !(ok && present[r.Local]) && time.Since(info.ModTime()) > time.Hour {
			_ = os.Remove(file)
		}
	}
}

// IDOf returns the ID of one of the engine's images.
func (i *Store) IDOf(ctx context.Context, image client.ImageInspectResult) (string, error) {
	contained, err := i.containerdStore(ctx)
	if err != nil || !contained {
		return image.ID, err
	}
	files, err := filepath.Glob(filepath.Join(i.recordsDir(), "*"))
	if err != nil {
		return "", err
	}
	for _, file := range files {
		id := "sha256:" + filepath.Base(file)
		if r, ok := i.recorded(id); ok && r.Local == image.ID && !r.Derived {
			return id, nil
		}
	}
	config, err := derivedConfig(image)
	if err != nil {
		return "", fmt.Errorf("image %s: %w", image.ID, err)
	}
	return digestOf(config), i.record(record{image.ID, config, true})
}

// recognize reports whether the engine has the image with this configuration, perhaps under
// another ID.
func (i *Store) recognize(ctx context.Context, config []byte) (bool, error) {
	_, err := i.ByID(ctx, digestOf(config))
	if !cerrdefs.IsNotFound(err) {
		return err == nil, err
	}
	if contained, err := i.containerdStore(ctx); err != nil || !contained {
		return false, err
	}
	var parsed dockerspec.DockerOCIImage
	if err := json.Unmarshal(config, &parsed); err != nil {
		return false, err
	}
	derived, err := derive(parsed)
	if err != nil {
		return false, err
	}
	same, err := i.ByID(ctx, digestOf(derived))
	if cerrdefs.IsNotFound(err) {
		return false, nil
	}
	if err == nil {
		err = i.record(record{Local: same.ID, Config: config})
	}
	return err == nil, err
}

// eachImage calls do for every image of the engine until do returns false.
func (i *Store) eachImage(ctx context.Context, do func(client.ImageInspectResult) bool) error {
	list, err := i.list(ctx, client.ImageListOptions{All: true})
	if err != nil {
		return dockerd.Wrap("list images", err)
	}
	for _, img := range list.Items {
		res, err := i.cli().ImageInspect(ctx, img.ID)
		if cerrdefs.IsNotFound(err) {
			continue // removed meanwhile
		}
		if err != nil {
			return dockerd.Wrap("inspect image "+img.ID, err)
		}
		if !do(res) {
			return nil
		}
	}
	return nil
}

// containerdStore reports whether the engine keeps its images in containerd's store.
func (i *Store) containerdStore(ctx context.Context) (bool, error) {
	info, err := i.cli().Info(ctx, client.InfoOptions{})
	if err != nil {
		return false, dockerd.Wrap("docker info", err)
	}
	return slices.ContainsFunc(info.Info.DriverStatus, func(pair [2]string) bool {
		return pair[0] == "driver-type" && strings.HasPrefix(pair[1], "io.containerd.snapshotter")
	}), nil
}

// derivedConfig returns a configuration for an image that the engine has described. Every
// engine describes an image's content in the same way, so the result is the same on all.
func derivedConfig(image client.ImageInspectResult) ([]byte, error) {
	c := dockerspec.DockerOCIImage{Image: ocispec.Image{Platform: ocispec.Platform{
		Architecture: image.Architecture, Variant: image.Variant, OS: image.Os, OSVersion: image.OsVersion,
	}}}
	if created, err := time.Parse(time.RFC3339Nano, image.Created); err == nil {
		c.Created = &created
	}
	if image.Config != nil {
		c.Config = *image.Config
	}
	for _, id := range image.RootFS.Layers {
		c.RootFS.DiffIDs = append(c.RootFS.DiffIDs, digest.Digest(id))
	}
	return derive(c)
}

// derive removes from a configuration what the engine does not report.
func derive(c dockerspec.DockerOCIImage) ([]byte, error) {
	if c.Created != nil && c.Created.IsZero() {
		c.Created = nil
	}
	c.Author, c.History, c.OSFeatures, c.RootFS.Type = "", nil, nil, "layers"
	return json.Marshal(c)
}

// recorded returns the record of an ID.
func (i *Store) recorded(id string) (r record, ok bool) {
	text, err := os.ReadFile(i.recordFile(id))
	return r, err == nil && json.Unmarshal(text, &r) == nil && digestOf(r.Config) == id
}

func (i *Store) record(r record) error {
	if i.dir == "" {
		return nil // this node copies no images
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return writeWhole(i.recordFile(digestOf(r.Config)), text)
}

// writeWhole replaces a file, and creates its directory if needed. Readers of the directory do not see the unfinished file.
func writeWhole(name string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(name, text, atomicfile.Options{TempDir: filepath.Dir(filepath.Dir(name))})
}

func (i *Store) recordsDir() string { return filepath.Join(i.dir, "ids") }

func (i *Store) recordFile(id string) string {
	return filepath.Join(i.recordsDir(), strings.TrimPrefix(id, "sha256:"))
}
