package work

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// The local copies of a backup share their disk with the managers' state, and are only a convenience. So they give way
// before that disk is 80 % full: from there on, orch removes images early, and soon calls the disk full.

const (
	// spareShare is the part of the disk that stays free beside the copies: a fifth.
	spareShare = 5
	// roomInterval is so short that no writer fills the spare part between two checks.
	roomInterval = 50 * time.Millisecond
)

var errNoRoom = errors.New("the copy would leave less than 20 % of its disk free")

// checkCopyRoom fails with errNoRoom unless the file system of dir has room for further bytes.
func checkCopyRoom(dir string, bytes int64) error {
	free, size, err := tree.Space(dir)
	if err != nil {
		return err
	}
	if free-bytes < size/spareShare {
		return fmt.Errorf("%w: %s has %d of %d MiB free", errNoRoom, dir, free>>20, size>>20)
	}
	return nil
}

// whileRoom runs f, and ends it with errNoRoom when the file system of dir gets too full, whoever writes there.
func whileRoom(ctx context.Context, dir string, f func(context.Context) error) error {
	if err := checkCopyRoom(dir, 0); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for wait.Sleep(ctx, roomInterval) {
			if err := checkCopyRoom(dir, 0); err != nil {
				cancel(err)
			}
		}
	}()
	err := f(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// copyRoom counts the bytes that running backups may still write to Config.CopyDir.
type copyRoom struct {
	mu       sync.Mutex
	promised int64
}

// reserve fails unless dir has room for bytes beside those of the other backups.
func (r *copyRoom) reserve(dir string, bytes int64) (release func(), _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := checkCopyRoom(dir, r.promised+bytes); err != nil {
		return nil, err
	}
	r.promised += bytes
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.promised -= bytes
	}, nil
}
