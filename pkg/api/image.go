package api

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"
)

// ImagePin identifies the content of an image name at deploy, so that all tasks run the same
// image. The zero pin lets each node resolve the name itself.
type ImagePin struct {
	// ID is the image ID, "sha256:...": the digest of the image's configuration. Empty if no node
	// had the image.
	ID string `json:"id,omitempty"`
	// Digest is the manifest's in the registry; empty if the image is from no registry.
	Digest string `json:"digest,omitempty"`
	// Platform is set for images from no registry. A registry may have one image for several.
	Platform Platform `json:"platform,omitzero"`
	// Platforms lists the platforms of the image in the registry, if known. They say nothing about the content:
	// see SameContent.
	Platforms PlatformList `json:"platforms,omitempty"`
}

// SameContent reports whether two pins are equal apart from Platforms.
func (p ImagePin) SameContent(other ImagePin) bool {
	other.Platforms = p.Platforms
	return p == other
}

// IsOfNoRegistry reports whether only nodes have the image, because it was built or loaded.
func (p ImagePin) IsOfNoRegistry() bool { return p.ID != "" && p.Digest == "" }

// Runs reports whether the image is for a node's platform, as far as that is known.
func (p ImagePin) Runs(n *Node) bool { return p.Platform.Runs(n) && p.Platforms.Runs(n) }

// Keys returns the keys under which nodes list the image: see NodeImage. The zero pin has none.
func (p ImagePin) Keys() []string {
	return slices.DeleteFunc([]string{p.ID, p.Digest}, func(key string) bool { return key == "" })
}

// NamedPin is a pin with its image's repository. An engine finds a digest only in the repository that it is from.
type NamedPin struct {
	Repository string // in the short form, as engines list it
	Pin        ImagePin
}

// NamedPin returns the pin of the task's own image.
func (t *TaskSpec) NamedPin() NamedPin {
	name, _, _ := strings.Cut(t.Image, "@")
	if tag := strings.LastIndexByte(name, ':'); tag > strings.LastIndexByte(name, '/') {
		name = name[:tag]
	}
	name = strings.TrimPrefix(strings.TrimPrefix(name, "index.docker.io/"), "docker.io/")
	if official, is := strings.CutPrefix(name, "library/"); is && !strings.Contains(official, "/") {
		name = official
	}
	return NamedPin{name, t.Pin}
}

// Keys returns the keys under which a task finds the image: its ID, and REPOSITORY@DIGEST. The zero pin has none.
func (p NamedPin) Keys() (keys []string) {
	if p.Pin.ID != "" {
		keys = append(keys, p.Pin.ID)
	}
	if p.Pin.Digest != "" {
		keys = append(keys, p.Repository+"@"+p.Pin.Digest)
	}
	return keys
}

// ErrImageNotHere is wrapped when a node lacks an image that is in no known registry.
var ErrImageNotHere = errors.New("the image is not on this node")

// ErrPullStalled is wrapped when a pull was ended because it hung. Another attempt may succeed.
var ErrPullStalled = errors.New("the download has made no progress")

// ImageStatus says whether a node can run an image.
type ImageStatus struct {
	Present  bool     // in the engine
	ID       string   // if present
	Created  string   // RFC 3339, if present
	Platform Platform // if present
	Pullable bool     // the registry has the image; asked only if it is not present
	Digest   string   // of the manifest in the registry, if known
	Digests  []string // every known digest of this image in the registry, if present
	Reason   string   // why the image is not present, or not in the registry that was asked, for the user
	// Copied is set if orch has given the image its name here, with a copy from another node. ByUser is
	// set if a user has. Neither is known for names from before an upgrade from 0.1.
	Copied bool `json:",omitempty"`
	ByUser bool `json:",omitempty"`
	// Platforms lists the platforms of the image in the registry, if Pullable.
	Platforms PlatformList `json:",omitempty"`
	// HidesPlatform is set if the registry's image is for one platform, which only a pull reveals.
	HidesPlatform bool `json:",omitempty"`
	// Limited is set if the registry has answered that it gets too many requests.
	Limited bool `json:",omitempty"`
	// Pulling is set while the node pulls the image by its digest, and makes progress.
	Pulling bool `json:",omitempty"`
	// LoginRefused is set if the registry has not accepted the request's credentials.
	LoginRefused bool `json:",omitempty"`
	// Unproven is set if no registry may have Digest. containerd's image store also gives a digest to loaded and built images.
	Unproven bool `json:",omitempty"`
}

// ImageStatusRequest asks a node for the ImageStatus of an image.
type ImageStatusRequest struct {
	Image string        `json:"image"` // name or ID
	Ask   RegistryAsk   `json:"ask,omitempty"`
	Auth  *RegistryAuth `json:"auth,omitempty"` // for the registry
	// Grant lets this node read the image from the called one for a while.
	Grant NodeID `json:"grant,omitempty"`
}

// MirrorPatience is the further time that a lookup gets on an engine with a mirror of Docker Hub. Since Docker 25, the
// engine first calls Docker Hub itself, and gives up after 15 s if a firewall drops that.
const MirrorPatience = 20 * time.Second

// RegistryAsk says when a node asks the registry for an image.
type RegistryAsk string

const (
	AskIfMissing RegistryAsk = ""
	AskAlways    RegistryAsk = "always"
	AskNever     RegistryAsk = "never"
)

// RegistryAuth are credentials for a registry.
type RegistryAuth struct {
	Username string `json:"username,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"` // from the registry; replaces the other two
}

// String keeps the credentials out of logs and messages.
func (*RegistryAuth) String() string { return "(credentials)" }

// ImageManifest lists an image's parts.
type ImageManifest struct {
	Config []byte  `json:"config"` // the image's configuration; its digest is the ID
	Layers []int64 `json:"layers"` // bytes of each uncompressed layer, lowest first; Config has their digests
}

// ImageContent reads an image from another node.
type ImageContent interface {
	Manifest(ctx context.Context, id string) (*ImageManifest, error)
	// Layer reads a layer, numbered from 0, from a byte offset on.
	Layer(ctx context.Context, id string, layer int, offset int64) (io.ReadCloser, error)
}

// ImageSourcesRequest asks a manager which nodes have the image of a task on the calling node.
type ImageSourcesRequest struct {
	Node NodeID `json:"node"`
	Task TaskID `json:"task"`
	// Image is the name of the image. It selects the image of one of the task's init containers.
	Image string `json:"image,omitempty"`
	// Digest is the digest to which the task is pinned. Without it, nodes are asked only for the pin's ID.
	Digest string `json:"digest,omitempty"`
	// PullFailed is set if the node has tried the registry. Until then, it pulls if it gets no sources.
	PullFailed bool `json:"pullFailed,omitempty"`
}

// ImageSources are the nodes from which the caller may read the image.
type ImageSources struct {
	Nodes []Node `json:"nodes"`
	// ID is the image's ID on these nodes, if they were found by digest. Otherwise it is the pinned ID.
	ID string `json:"id,omitempty"`
	// Puller is the hostname of a node that pulls the image. The caller waits, and asks again.
	Puller string `json:"puller,omitempty"`
}

// ImageHolders are the hostnames of the nodes that have an image.
type ImageHolders struct {
	Nodes []string `json:"nodes"`
}

// ImageRequest names an image by ID.
type ImageRequest struct {
	ID string `json:"id"`
}

// ImageLayerRequest asks for an image's layer, numbered from 0, from a byte offset on.
type ImageLayerRequest struct {
	ID     string `json:"id"`
	Layer  int    `json:"layer"`
	Offset int64  `json:"offset"`
}

// ImageOffer starts the upload of an image to a node.
type ImageOffer struct {
	Manifest ImageManifest `json:"manifest"`
}

// ImageWants lists the layers of an offered image that the node lacks.
type ImageWants struct {
	ID     string      `json:"id"`
	Layers []LayerWant `json:"layers"`
}

// LayerWant is a layer that a node lacks, wholly or in part.
type LayerWant struct {
	Layer  int    `json:"layer"`
	DiffID string `json:"diffID"` // digest of the uncompressed layer
	Have   int64  `json:"have"`   // bytes that the node has; the upload continues there
}

// LayerUpload precedes the bytes of a layer, from Offset on.
type LayerUpload struct {
	DiffID string `json:"diffID"`
	Offset int64  `json:"offset"`
}

// ImageCommit ends an upload. The node's engine stores the image under a name.
type ImageCommit struct {
	Manifest ImageManifest `json:"manifest"`
	Name     string        `json:"name"`
}
