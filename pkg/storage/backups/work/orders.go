package work

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	// Abandoned is how long an order runs while no leader follows it.
	Abandoned = time.Minute
	// keptScratch is how long the result of an order is kept if its content is in a scratch volume.
	keptScratch = 24 * time.Hour
)

// ErrNoOrder means that a node has no order with some ID.
var ErrNoOrder = api.Errorf(api.CodeNotFound, "the node has no such order")

// ErrCanceled ends an order whose daemon stops, or that a manager has ended.
var ErrCanceled = errors.New("the work was canceled")

// Order describes work that outlives the call that has asked for it, so that the next leader can follow it.
type Order struct {
	// ID is the same under each leader. Work without an ID ends with its call.
	ID string
	// Stores are used by the work.
	Stores []string
	// Volumes are the volumes that the work reads or writes. Replacing or deleting any of these volumes
	// cancels the order and discards its result.
	Volumes []string
	// keep is how long the result stays after the last call for it, if that is longer than Abandoned.
	keep time.Duration
}

// Job does the work of an order. It sends progress, and its result last.
type Job func(ctx context.Context, send func(*api.BackupProgress) error) error

// orders has a node's running orders, and the results that a leader may still ask for. A restart loses them.
type orders struct {
	mu   sync.Mutex
	byID map[string]*order
}

// order is an Order in progress. orders.mu guards its fields.
type order struct {
	Order
	cancel    context.CancelFunc
	ended     chan struct{}
	err       error
	last      *api.BackupProgress
	changed   chan struct{} // closed when last changes
	followers int
	left      time.Time // when a follower last left
}

func (o *order) hasEnded() bool {
	select {
	case <-o.ended:
		return true
	default:
		return false
	}
}

func (o *order) uses(volumes []string) bool {
	return slices.ContainsFunc(o.Volumes, func(name string) bool { return slices.Contains(volumes, name) })
}

// run starts an order unless it is known, and follows it. Without a job, it returns ErrNoOrder for an unknown order.
func (all *orders) run(ctx context.Context, what Order, job Job, send func(*api.BackupProgress) error) error {
	if what.ID == "" && job != nil {
		return job(ctx, send)
	}
	all.mu.Lock()
	o := all.byID[what.ID]
	if o == nil && job == nil {
		all.mu.Unlock()
		return ErrNoOrder
	} else if o == nil {
		o = all.start(context.WithoutCancel(ctx), what, job)
	}
	o.followers++
	all.mu.Unlock()
	return all.watch(ctx, o, send)
}

// start runs a job in the background. The caller holds mu.
func (all *orders) start(ctx context.Context, what Order, job Job) *order {
	o := &order{Order: what, ended: make(chan struct{}), changed: make(chan struct{})}
	ctx, o.cancel = context.WithCancel(ctx)
	if all.byID == nil {
		all.byID = map[string]*order{}
	}
	all.byID[o.ID] = o
	go func() {
		defer close(o.ended)
		defer o.cancel()
		o.err = job(ctx, func(p *api.BackupProgress) error {
			all.mu.Lock()
			defer all.mu.Unlock()
			close(o.changed)
			o.last, o.changed = new(*p), make(chan struct{})
			return nil
		})
		if ctx.Err() != nil {
			o.err = ErrCanceled
		}
	}()
	return o
}

// watch sends an order's newest message whenever there is one, and returns the order's error. The caller has counted
// itself as a follower.
func (all *orders) watch(ctx context.Context, o *order, send func(*api.BackupProgress) error) error {
	defer all.leave(o)
	var sent *api.BackupProgress
	for {
		all.mu.Lock()
		ended, last, changed := o.hasEnded(), o.last, o.changed
		all.mu.Unlock()
		if last != sent {
			if err := send(last); err != nil {
				return err
			}
		}
		if sent = last; ended {
			return o.err
		}
		select {
		case <-changed:
		case <-o.ended:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// leave ends an order later, unless it has a follower again by then.
func (all *orders) leave(o *order) {
	all.mu.Lock()
	defer all.mu.Unlock()
	o.followers, o.left = o.followers-1, time.Now()
	left := o.left
	unfollowed := func(other *order) bool { return other == o && o.followers == 0 && o.left.Equal(left) }
	time.AfterFunc(Abandoned, func() {
		all.end(func(other *order) bool { return unfollowed(other) && (!o.hasEnded() || o.keep == 0) })
	})
	if o.keep > 0 {
		time.AfterFunc(o.keep, func() { all.end(unfollowed) })
	}
}

// end cancels and forgets the selected orders, and waits until their work has ended.
func (all *orders) end(selected func(*order) bool) {
	var ending []*order
	all.mu.Lock()
	for id, o := range all.byID {
		if selected(o) {
			delete(all.byID, id)
			o.cancel()
			ending = append(ending, o)
		}
	}
	all.mu.Unlock()
	for _, o := range ending {
		<-o.ended
	}
}

// endOn ends the orders that use one of the volumes.
func (all *orders) endOn(volumes ...string) {
	all.end(func(o *order) bool { return o.uses(volumes) })
}

// endWithPrefix ends the orders whose IDs begin with prefix.
func (all *orders) endWithPrefix(prefix string) {
	all.end(func(o *order) bool { return strings.HasPrefix(o.ID, prefix) })
}

// onStore returns the running orders that use a store; "": all running orders.
func (all *orders) onStore(store string) []OrderRef {
	all.mu.Lock()
	defer all.mu.Unlock()
	refs := []OrderRef{}
	for _, id := range api.SortedKeys(all.byID) {
		if o := all.byID[id]; (store == "" || slices.Contains(o.Stores, store)) && !o.hasEnded() {
			refs = append(refs, OrderRef{id})
		}
	}
	return refs
}
