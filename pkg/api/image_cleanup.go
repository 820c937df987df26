package api

import (
	"slices"
	"strings"
	"time"
)

// DefaultImageMaxAge is how long a node keeps one of orch's images after its last use.
const DefaultImageMaxAge = 7 * 24 * time.Hour

// BuiltImage is the result of a build that a deploy is about to use.
type BuiltImage struct {
	ID    string   `json:"id"`
	Names []string `json:"names"` // tags that the build has set
	// Engine is the ID of the Docker Engine that has built the image.
	Engine string `json:"engine"`
	// Added has the engine's IDs of the images that the build has added: the result, unless the engine had it
	// before, and the classic builder's intermediate images.
	Added []string `json:"added,omitempty"`
}

// NodeImagesRequest asks a node for its images.
type NodeImagesRequest struct {
	// Needed has the keys of images that the cluster needs: see NodeImage.Keys. Their age starts again.
	Needed []string `json:"needed,omitempty"`
}

// NodeImages are the images of a node's Docker Engine.
type NodeImages struct {
	Engine string      `json:"engine"` // ID; the nodes of a lab share an engine
	Images []NodeImage `json:"images"`
	Disk   DiskUsage   `json:"disk"` // of the engine
	// MaxAge is the node's --image-max-age. Zero: images are removed only on a user's request.
	MaxAge time.Duration `json:"maxAge,omitempty"`
}

// Find returns the image with one of the keys, or nil. A node of 0.6.0 lists no repositories, so its digests count for any.
func (l *NodeImages) Find(keys []string) *NodeImage {
	var digests []string
	for _, key := range keys {
		if _, digest, has := strings.Cut(key, "@"); has {
			digests = append(digests, digest)
		}
	}
	hasRepository := func(key string) bool { return strings.Contains(key, "@") }
	for i := range l.Images {
		if image := &l.Images[i]; image.HasKey(keys) || image.HasKey(digests) && !slices.ContainsFunc(image.Keys, hasRepository) {
			return image
		}
	}
	return nil
}

// NodeImage is an image in a Docker Engine.
type NodeImage struct {
	ID string `json:"id"` // the engine's
	// Keys are the image's IDs, its digests in registries, also as REPOSITORY@DIGEST, and its tags in their short form.
	Keys []string `json:"keys"`
	Size int64    `json:"size,omitempty"` // bytes, including layers that other images share
	// Removable is set if orch has added the image, and no container, other image or user's tag depends on it.
	// The remaining fields are set only then.
	Removable bool          `json:"removable,omitempty"`
	Name      string        `json:"name,omitempty"` // under which orch got the image, if any
	Unused    time.Duration `json:"unused,omitempty"`
}

// HasKey reports whether the image has one of the keys.
func (i *NodeImage) HasKey(keys []string) bool {
	return slices.ContainsFunc(i.Keys, func(key string) bool { return slices.Contains(keys, key) })
}

// CopyImageRequest makes a node copy an image from a node that has granted it. Only a leader of 0.6.0 sends it.
type CopyImageRequest struct {
	ID   string `json:"id"`
	From Node   `json:"from"`
}

// PruneImagesRequest removes orch's unused images from all nodes, whatever their age.
type PruneImagesRequest struct {
	Plan bool `json:"plan,omitempty"` // only list them
}

// PrunedImages answers a PruneImagesRequest.
type PrunedImages struct {
	Images []PrunedImage `json:"images"`
	// Failures names the nodes that did not answer, and the images that could not be removed.
	Failures []string `json:"failures,omitempty"`
}

// PrunedImage is an image that is removed from a node.
type PrunedImage struct {
	Node string `json:"node"` // hostname
	ID   string `json:"id"`
	Name string `json:"name,omitempty"`
	Size int64  `json:"size"` // as in NodeImage
}
