package audit

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Each manager follows the trail of each other manager. So the next leader knows the past, and the records of a
// manager outlive that manager.

// Batch is a part of a manager's trail.
type Batch struct {
	Records []Record `json:"records,omitempty"`
}

// CallCopy streams all records of a manager, and then the new ones.
var CallCopy = api.StreamCall[api.Empty, Batch]{Path: api.AuditTrailPath}

const (
	// batchSize limits the records of one message.
	batchSize = 500
	// batchRest is the pause after new records were sent. It collects the records of a busy manager.
	batchRest = 100 * time.Millisecond
	// copyRetry is the pause after a stream has ended, and between two looks at the list of managers.
	copyRetry = 2 * time.Second
)

// Send answers CallCopy until ctx ends or send fails. The first message comes at once.
func (t *Trail) Send(ctx context.Context, send func(*Batch) error) error {
	err := send(&Batch{})
	if err != nil {
		return err
	}
	var cursor Cursor
	wait.Until(ctx, t.changed.Changed, func() (failed bool) {
		for records := range slices.Chunk(t.Read(&cursor), batchSize) {
			if err = send(&Batch{records}); err != nil {
				return true
			}
		}
		wait.Sleep(ctx, batchRest)
		return false
	})
	return err
}

// Copy follows the trails of the other managers until ctx ends. others returns their API addresses.
func (t *Trail) Copy(ctx context.Context, peers *rpc.Pool, others func() []string) {
	var running sync.WaitGroup
	defer running.Wait()
	following := make(map[string]context.CancelFunc)
	wait.Poll(ctx, copyRetry, func() bool {
		addrs := others()
		maps.DeleteFunc(following, func(addr string, stop context.CancelFunc) bool {
			gone := !slices.Contains(addrs, addr)
			if gone {
				stop()
			}
			return gone
		})
		for _, addr := range addrs {
			if following[addr] == nil {
				ctx, stop := context.WithCancel(ctx)
				following[addr] = stop
				running.Go(func() { t.follow(ctx, peers, addr, others) })
			}
		}
		return false
	})
}

// follow copies the records of one manager until ctx ends. A manager that is down is
// asked again.
func (t *Trail) follow(ctx context.Context, peers *rpc.Pool, addr string, others func() []string) {
	wait.Poll(ctx, copyRetry, func() bool {
		err := rpc.Follow(ctx, peers.Manager(addr), CallCopy, &api.Empty{}, func(b *Batch) error {
			if !slices.Contains(others(), addr) {
				return api.Errorf(api.CodeDenied, "the node is not a manager any more")
			}
			t.merge(b.Records)
			return nil
		})
		t.cfg.Log.Debug("the copy of a manager's audit trail has ended", "manager", addr, "err", err)
		return false
	})
}

// merge adds the records of another manager. It skips the known ones, and the classes of a newer version.
func (t *Trail) merge(records []Record) {
	byClass := make(map[Class][]Record)
	for _, r := range records {
		byClass[r.Class] = append(byClass[r.Class], r)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for class, s := range t.shelves {
		t.store(s, byClass[class])
	}
}
