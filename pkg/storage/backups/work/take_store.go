package work

import (
	"context"
	"errors"
	"fmt"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// openStore prepares a store. The caller closes it.
func (w *Worker) openStore(access api.StoreAccess) (*restic.Repo, error) {
	repo, err := restic.Open(access, restic.Options{RunDir: w.RunDir, CacheDir: w.CacheDir, Patience: w.patience})
	if errors.Is(err, restic.ErrMissing) {
		return nil, fmt.Errorf("%w on node %s", err, w.Hostname)
	}
	return repo, err
}

// checkStore answers api.CallCheckStore. It also removes the locks that this node's dead runs of restic have left.
func (w *Worker) checkStore(ctx context.Context, access *api.StoreAccess) (*api.Empty, error) {
	repo, err := w.openStore(*access)
	if err != nil {
		return nil, withCode(err)
	}
	defer repo.Close()
	if _, err := repo.ID(ctx); err != nil {
		return nil, withCode(err)
	}
	if err := repo.FreeOwnLocks(ctx); err != nil {
		w.Log.Warn("cannot remove the locks that this node has left", "store", access.Name, "err", err)
	}
	return &api.Empty{}, nil
}

// withCode gives a store's error its code for the API. CodeUnavailable would blame the node.
func withCode(err error) error {
	switch {
	case errors.Is(err, restic.ErrNoSnapshot):
		return api.Errorf(api.CodeNotFound, "%v", err)
	case errors.As(err, new(*restic.Error)):
		return api.Errorf(api.CodeConflict, "%v", err)
	}
	return err
}

// reporter sends progress in the background, so a slow caller cannot prolong a pause. It drops reports while the
// caller is behind. Nothing is sent after stop has returned.
func reporter(send func(*api.Progress) error) (report func(api.Progress), stop func()) {
	reports, stopping, stopped := make(chan api.Progress, 16), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case p := <-reports:
				_ = send(&p) // a broken call also ends the work's context
			case <-stopping:
				return
			}
		}
	}()
	report = func(p api.Progress) {
		select {
		case reports <- p:
		default:
		}
	}
	return report, func() { close(stopping); <-stopped }
}
