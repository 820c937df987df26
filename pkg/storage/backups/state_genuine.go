package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// A worker can write snapshots with any tags and times, but it lacks the key that seals a state. So a restore believes
// a snapshot only if the sealed state in it has the same time, cluster and epoch.

const (
	// maxFalseStates limits the snapshots that a restore reads in vain.
	maxFalseStates = 30
	// maxStateBytes limits the memory for one of them.
	maxStateBytes = 1 << 30
)

var (
	errSealed    = errors.New("it does not open")
	errRelabeled = errors.New("it has a copy of a state with another time, cluster or epoch")
	errOversized = errors.New("it is too large")
)

// falseState is a snapshot that claims to be a state, with the reason against it.
type falseState struct {
	restic.Snapshot
	why error
}

func (s *falseState) Error() string {
	return fmt.Sprintf("snapshot %.8s of %s: %v", s.ID, utc(s.Time), s.why)
}

// findState returns the sealed state that a request selects. It takes the false states out of f.snapshots.
func (f *Fetched) findState(ctx context.Context, from stateReader, req *api.RestoreFromStoreRequest) ([]byte, error) {
	var skipped []*falseState
	for len(skipped) < maxFalseStates {
		chosen, warning, err := chooseState(f.snapshots, req)
		if len(skipped) > 0 && api.CodeOf(err) == api.CodeNotFound {
			break
		} else if err != nil {
			return nil, err
		}
		content, err := from.read(ctx, chosen)
		if bad, is := errors.AsType[*falseState](err); is {
			skipped = append(skipped, bad)
			f.snapshots = slices.DeleteFunc(f.snapshots, func(sn restic.Snapshot) bool { return sn.ID == bad.ID })
			continue
		} else if err != nil {
			return nil, err
		}
		if warning != "" {
			f.warn("%s", warning)
		}
		return content, f.noteSkipped(skipped, chosen, req)
	}
	return nil, fmt.Errorf("the key opens the repository, but not the state of %s: give the key from `orch volume store create`, or choose an earlier state with --at. "+
		"If an intruder has written such snapshots, delete them with `restic forget` (%w)", utc(skipped[0].Time), skipped[0])
}

// noteSkipped warns of the false states that a restore has passed over. A state that does not open may also be
// a real one, with damage or another key. So only --at gets past it.
func (f *Fetched) noteSkipped(skipped []*falseState, chosen restic.Snapshot, req *api.RestoreFromStoreRequest) error {
	if len(skipped) == 0 {
		return nil
	}
	mayBeReal := func(s *falseState) bool { return errors.Is(s.why, errSealed) }
	if i := slices.IndexFunc(skipped, mayBeReal); i >= 0 && req.At.IsZero() {
		return fmt.Errorf("the key opens the repository, but not the state of %s. That state is damaged, has another key, or was written by an intruder. "+
			"The newest state that opens is from %s: choose it with --at %s (%w)", utc(skipped[i].Time), utc(chosen.Time), utc(chosen.Time.Add(time.Second)), skipped[i])
	}
	f.warn("the restore has skipped %s with a false state (%v). An intruder may have had the store's login: "+
		"distrust the volumes' backups after %s", overview.Counted(len(skipped), "snapshot"), skipped[0], utc(chosen.Time))
	return nil
}

// stateReader reads the saved states of a repository.
type stateReader struct {
	repo work.Repository
	key  seal.UnlockKey
	rand io.Reader
}

// read returns the sealed state in a snapshot. It fails with a *falseState unless a leader has saved it as that snapshot says.
func (r stateReader) read(ctx context.Context, sn restic.Snapshot) ([]byte, error) {
	var content stateBuffer
	err := r.repo.Dump(ctx, sn.ID, stateFile, &content)
	switch {
	case errors.Is(err, errOversized), errors.Is(err, restic.ErrFailed), errors.Is(err, restic.ErrDamaged):
		return nil, &falseState{sn, fmt.Errorf("%w: %w", errSealed, err)}
	case err != nil:
		return nil, err
	}
	saved := state.New()
	head, err := statefile.Read(bytes.NewReader(content), r.key, r.rand, saved.Restore)
	switch {
	case errors.As(err, new(*api.NewerFormatError)):
		return nil, err
	case err != nil:
		return nil, &falseState{sn, fmt.Errorf("%w: %w", errSealed, err)}
	case !describes(sn, head, saved.Snapshot().Cluster):
		return nil, &falseState{sn, errRelabeled}
	}
	return content, nil
}

// describes reports whether a snapshot's time and tags are those of the state in it. Older versions set no epoch.
func describes(sn restic.Snapshot, head statefile.Header, cluster *api.Cluster) bool {
	if cluster == nil || sn.Tags.Cluster != head.Cluster {
		return false
	}
	hasEpoch := sn.Tags.Epoch == 0 || sn.Tags.Epoch == cluster.Epoch
	return hasEpoch && sn.Time.Sub(head.Made).Abs() < time.Second
}

// stateBuffer takes up to maxStateBytes.
type stateBuffer []byte

func (b *stateBuffer) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxStateBytes {
		return 0, errOversized
	}
	*b = append(*b, p...)
	return len(p), nil
}
