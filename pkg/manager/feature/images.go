package feature

import "github.com/orch-dev/orch/pkg/api"

// CallFetchImage asks a node whether it has an image. With Pull or From, the node gets a missing one.
// It fails only if the node or its engine is away.
var CallFetchImage = api.UnaryCall[FetchImage, FetchedImage]{Path: api.FetchImagePath}

// FetchImage is the request of CallFetchImage.
type FetchImage struct {
	Image string
	Pin   api.ImagePin
	Pull  bool
	Auth  *api.RegistryAuth // for Pull
	From  *api.ImageSources
	// Untagged: the copy gets no name, because the name may belong to a newer image.
	Untagged bool
}

// FetchedImage is the answer of CallFetchImage.
type FetchedImage struct {
	Lacks string // why the node does not have the image; "" if it does
}
