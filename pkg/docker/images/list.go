package images

import (
	"context"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	listAttempts = 5
	listPause    = 50 * time.Millisecond
)

// list lists the engine's images. With containerd's image store, the whole list fails if anyone removes an image
// meanwhile (moby/moby#52688), so list asks again.
func (i *Store) list(ctx context.Context, options client.ImageListOptions) (client.ImageListResult, error) {
	for attempt := 1; ; attempt++ {
		list, err := i.cli().ImageList(ctx, options)
		mayHaveRaced := cerrdefs.IsNotFound(err) || cerrdefs.IsInternal(err)
		if !mayHaveRaced || attempt == listAttempts || !wait.Sleep(ctx, listPause) {
			return list, err
		}
	}
}
