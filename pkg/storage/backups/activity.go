package backups

import (
	"context"
	"errors"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/orch-dev/orch/pkg/storage/backups/work"
)

// activity is the work in progress on this manager. It is not replicated: a new leader starts with none.
type activity struct {
	locks     storeLocks
	leftovers leftovers
	work.Claims[claim]
}

// claim is a thing that one job has at a time.
type claim struct {
	kind claimKind
	name string
}

type claimKind int

const (
	claimBackup  claimKind = iota // of a copy, by its key
	claimVerify                   // of a copy, by its key
	claimTurn                     // of a node, for scheduled backups
	claimTest                     // of a node, for scheduled test restores
	claimScratch                  // the scratch volumes and loaders with an ID
	claimSweep                    // of a node
	claimStores                   // to add, change or remove a store
	claimState                    // of a store, to save the cluster's state there
)

// errInterrupted ends a backup for the sake of a transfer. It is no failure of the backup.
var errInterrupted = errors.New("a restore or move of the volume has begun; try again after it")

// storeLocks keep pruning, which needs a repository for itself, apart from all other use of a store.
type storeLocks struct{ byName sync.Map }

const wholeStore = math.MaxInt32

func (l *storeLocks) of(store string) *semaphore.Weighted {
	lock, _ := l.byName.LoadOrStore(store, semaphore.NewWeighted(wholeStore))
	return lock.(*semaphore.Weighted)
}

// share waits until the store is not being pruned.
func (l *storeLocks) share(ctx context.Context, store string) (release func(), _ error) {
	lock := l.of(store)
	if lock.Acquire(ctx, 1) != nil {
		return nil, context.Cause(ctx)
	}
	return func() { lock.Release(1) }, nil
}

// tryShare is share, but does not wait for pruning.
func (l *storeLocks) tryShare(store string) (release func(), ok bool) {
	lock := l.of(store)
	return func() { lock.Release(1) }, lock.TryAcquire(1)
}

// tryAlone takes the store for pruning, unless it is in use. It never waits: a restore must not queue behind it.
func (l *storeLocks) tryAlone(store string) (release func(), ok bool) {
	lock := l.of(store)
	return func() { lock.Release(wholeStore) }, lock.TryAcquire(wholeStore)
}
