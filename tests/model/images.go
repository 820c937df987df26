package model

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// images are an engine's images, by ID.
type images map[string]*image

// image has no layers. Its ID is the digest of its configuration.
type image struct {
	config string
	digest string // in the registry, if known
	tags   map[string]tagger

	// claimed: orch has added it. The state directory has that, and used.
	claimed bool
	used    time.Time
}

// tagger says who has given an image a name.
type tagger int

const (
	byPull tagger = iota
	byCopy
	byUser
)

// The registry has every image, except with tagMissing and in builtRepository. Its tags never move.
const (
	tagMissing      = "missing"
	builtRepository = "built"
)

func inRegistry(name string) bool {
	return !strings.HasSuffix(name, ":"+tagMissing) && !strings.HasPrefix(name, builtRepository+":") && !strings.HasPrefix(name, "sha256:")
}

func digestOf(text string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))) }

// configOf returns the configuration of an image that is made at a time.
func configOf(name string, made time.Time) string {
	return made.UTC().Format(time.RFC3339Nano) + " " + name
}

func (i *image) id() string { return digestOf(i.config) }

// keys are the names by which the leader knows the image.
func (i *image) keys() []string {
	return slices.DeleteFunc(append(api.SortedKeys(i.tags), i.id(), i.digest), func(key string) bool { return key == "" })
}

// find returns the image with an ID, a tag, a digest or NAME@DIGEST; nil if there is none.
func (all images) find(ref string) *image {
	if _, digest, found := strings.Cut(ref, "@"); found {
		ref = digest
	}
	for id, i := range all {
		if _, tagged := i.tags[ref]; tagged || id == ref || ref != "" && i.digest == ref {
			return i
		}
	}
	return nil
}

// of returns the image that a task runs; nil if there is none.
func (all images) of(spec *api.TaskSpec) *image {
	if spec.Pin.ID == "" && spec.Pin.Digest == "" {
		return all.find(spec.Image)
	}
	return cmp.Or(all.find(spec.Pin.ID), all.find(spec.Pin.Digest))
}

// addImage adds an image, unless the engine has it. A tag moves to it, if one is given.
func (e *engine) addImage(config, tag string, by tagger) *image {
	if e.images == nil {
		e.images = images{}
	}
	i := e.images[digestOf(config)]
	if i == nil {
		i = &image{config: config, tags: map[string]tagger{}, claimed: by != byUser}
		e.images[i.id()] = i
	}
	i.used = e.machine.now()
	old := e.images.find(tag)
	if tag == "" || old != nil && old.tags[tag] == byUser && by != byUser { // orch leaves a user's tag alone
		return i
	}
	if old != nil {
		delete(old.tags, tag)
	}
	i.tags[tag] = by
	return i
}

func (r engineClient) EnsureImage(ctx context.Context, spec *api.TaskSpec) error {
	if err := r.FindImage(ctx, spec); !errors.Is(err, api.ErrImageNotHere) || spec.Pin.IsOfNoRegistry() {
		return err
	}
	defer r.enter()()
	return r.ask(ctx, "pull "+spec.Image, 4*slow, func() error {
		name, _, _ := strings.Cut(spec.Image, "@")
		if !inRegistry(name) {
			return fmt.Errorf("pull %s: manifest unknown", name)
		}
		tag := name
		if spec.Pin.Digest != "" {
			tag = "" // a pull by digest sets none
		}
		r.engine.addImage(configOf(name, midnight), tag, byPull).digest = digestOf(name)
		return nil
	})
}

func (engineClient) EnsureSandboxImage(context.Context) error { return nil }

func (r engineClient) FindImage(ctx context.Context, spec *api.TaskSpec) error {
	defer r.enter()()
	return r.ask(ctx, "find "+spec.Image, quick, func() error {
		if !spec.Door && r.engine.images.of(spec) == nil {
			return api.ErrImageNotHere
		}
		return nil
	})
}

func (r engineClient) RecordDigest(_ context.Context, spec *api.TaskSpec, id string) error {
	defer r.enter()()
	if i := r.engine.images[id]; i != nil && !r.dead() {
		i.digest = spec.Pin.Digest
	}
	return nil
}

func (r engineClient) ImportImage(ctx context.Context, id, name string, from api.ImageContent, _ func(done, total int64)) error {
	manifest, err := from.Manifest(ctx, id)
	if err != nil {
		return err
	}
	defer r.enter()()
	return r.ask(ctx, "load "+id, 2*slow, func() error {
		r.engine.addImage(string(manifest.Config), name, byCopy)
		return nil
	})
}

// imageStore implements agent.ImageStore and imagegc.Store.
type imageStore struct{ engineClient }

func (r imageStore) ImageStatus(ctx context.Context, req *api.ImageStatusRequest) (api.ImageStatus, error) {
	defer r.enter()()
	var status api.ImageStatus
	err := r.ask(ctx, "status "+req.Image, quick, func() error {
		status = r.engine.images.find(req.Image).status(req.Image)
		switch name, _, _ := strings.Cut(req.Image, "@"); {
		case req.Ask == api.AskNever, status.Present && req.Ask != api.AskAlways:
		case inRegistry(name):
			status.Pullable, status.Digest = true, digestOf(name)
		default:
			status.Reason = "manifest unknown"
		}
		return nil
	})
	return status, err
}

func (i *image) status(ref string) api.ImageStatus {
	if i == nil {
		return api.ImageStatus{Reason: "not on the node"}
	}
	created, _, _ := strings.Cut(i.config, " ")
	status := api.ImageStatus{
		Present: true, ID: i.id(), Created: created, Platform: api.Platform{OS: "linux", Arch: "amd64"},
		Copied: i.tags[ref] == byCopy, ByUser: i.tags[ref] == byUser,
	}
	if i.digest != "" {
		status.Digest, status.Digests = i.digest, []string{i.digest}
	}
	return status
}

func (r imageStore) ImageManifest(ctx context.Context, id string) (*api.ImageManifest, error) {
	defer r.enter()()
	manifest := &api.ImageManifest{}
	return manifest, r.ask(ctx, "save "+id, slow, func() error {
		if r.engine.images[id] == nil {
			return api.Errorf(api.CodeNotFound, "this node has no image %s", id)
		}
		manifest.Config = []byte(r.engine.images[id].config)
		return nil
	})
}

func (r imageStore) Inventory(ctx context.Context, needed []string, _ time.Time) (*api.NodeImages, error) {
	defer r.enter()()
	e, list := r.engine, &api.NodeImages{Engine: r.name}
	return list, r.ask(ctx, "list images", slow/4, func() error {
		for _, i := range api.Sorted(e.images) {
			entry := api.NodeImage{ID: i.id(), Keys: i.keys()}
			if e.runsImage(i) || slices.ContainsFunc(entry.Keys, func(key string) bool { return slices.Contains(needed, key) }) {
				i.used = r.now()
			} else if e.mayRemove(i) {
				entry.Removable, entry.Size, entry.Unused = true, 1<<20, r.now().Sub(i.used)
			}
			list.Images = append(list.Images, entry)
		}
		return nil
	})
}

// runsImage reports whether a container, even a stopped one, has the image.
func (e *engine) runsImage(i *image) bool {
	return slices.ContainsFunc(api.Sorted(e.containers), func(c *container) bool {
		return c.state.Phase != api.ContainerNone && e.images.of(&c.task.Spec) == i
	})
}

func (e *engine) mayRemove(i *image) bool {
	return i.claimed && !e.runsImage(i) && !slices.Contains(api.Sorted(i.tags), byUser)
}

func (r imageStore) Remove(ctx context.Context, id string) error {
	defer r.enter()()
	e := r.engine
	if i := e.images[id]; i != nil && e.mayRemove(i) {
		r.checkImageRemoval(i)
	}
	return r.ask(ctx, "remove "+id, slow, func() error {
		if i := e.images[id]; i != nil && !e.mayRemove(i) {
			return api.Errorf(api.CodeConflict, "image %s is in use, or is not orch's", id)
		}
		delete(e.images, id)
		return nil
	})
}

// The other methods serve builds of the command line, which need a real engine.

var errNoLayers = errors.New("the model's images have no layers")

func (imageStore) ClaimBuild(context.Context, *api.BuiltImage) error          { return errNoLayers }
func (imageStore) WriteLayer(context.Context, string, int64, io.Reader) error { return errNoLayers }

func (imageStore) ImageLayer(context.Context, string, int, int64) (io.ReadCloser, error) {
	return nil, errNoLayers
}

func (imageStore) OfferImage(context.Context, *api.ImageManifest) (*api.ImageWants, error) {
	return nil, errNoLayers
}

func (imageStore) CommitImage(context.Context, *api.ImageManifest, string) (string, error) {
	return "", errNoLayers
}
