package wait

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"
)

// Mutex is a sync.RWMutex for holders that wait for other nodes. The clock of testing/synctest stops while a
// goroutine waits for a sync.RWMutex, so the holder would never get its response.
type Mutex struct {
	once   sync.Once
	shares *semaphore.Weighted
}

const allShares = math.MaxInt32

func (m *Mutex) get() *semaphore.Weighted {
	m.once.Do(func() { m.shares = semaphore.NewWeighted(allShares) })
	return m.shares
}

func (m *Mutex) Lock()          { _ = m.get().Acquire(context.Background(), allShares) }
func (m *Mutex) TryLock() bool  { return m.get().TryAcquire(allShares) }
func (m *Mutex) Unlock()        { m.get().Release(allShares) }
func (m *Mutex) RLock()         { _ = m.get().Acquire(context.Background(), 1) }
func (m *Mutex) TryRLock() bool { return m.get().TryAcquire(1) }
func (m *Mutex) RUnlock()       { m.get().Release(1) }
