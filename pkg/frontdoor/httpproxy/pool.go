package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// poolKey identifies a pool. Routes with the same key share their connections to the tasks.
type poolKey struct {
	service       string
	port          uint16
	protocol      api.HTTPProtocol
	proxyProtocol bool
}

func poolOf(r *api.DoorRoute) poolKey {
	return poolKey{r.Service, r.Port, r.Protocol, r.ProxyProtocol}
}

// pool has the tasks of a service, for one or more of its routes.
type pool struct {
	key     poolKey
	members atomic.Pointer[members]
	waiting atomic.Int64 // requests
	// unrouted is true once no route uses the pool. Its tasks then keep their ports: the plan lists only those of routes in use.
	unrouted bool
	bench    bench
}

// members never change, except for their shares: update replaces them.
type members struct {
	ready    []*target
	canary   *target // one of ready, and the last; nil: none
	percent  int     // of the requests, for the canary
	updating bool
	patience time.Duration // of requests while updating; 0: the front door's own
	uneven   atomic.Bool   // their shares differ
	replaced chan struct{} // closed when other members are in force
}

func newPool(key poolKey) *pool {
	p := &pool{key: key}
	p.members.Store(&members{replaced: make(chan struct{})})
	return p
}

// update replaces the members, and returns the targets that get no new requests from now on. Draining
// targets never come back: a task that is ready again is a new target.
func (p *pool) update(service api.DoorService) (left []*target) {
	old, next := p.members.Load(), &members{updating: service.Updating, replaced: make(chan struct{})}
	if service.ClientWait != 0 {
		next.patience = service.ClientWait.Limit()
	}
	for _, b := range service.Backends {
		if b.Draining {
			continue
		}
		port := cmp.Or(b.Ports[p.key.port], p.key.port)
		addr := netip.AddrPortFrom(b.Addr, port)
		same := func(t *target) bool { return t.task == b.Task && (p.unrouted || t.addr == addr && t.here == b.Here) }
		var t *target
		if at := slices.IndexFunc(old.ready, same); at >= 0 {
			t = old.ready[at]
		} else {
			t = newTarget(b.Task, addr, b.Here, p.key)
		}
		if b.Percent > 0 && next.canary == nil {
			next.canary, next.percent = t, b.Percent
		} else {
			next.ready = append(next.ready, t)
		}
	}
	if next.canary != nil {
		next.ready = append(next.ready, next.canary)
	}
	p.install(next, service)
	close(old.replaced)
	for _, t := range old.ready {
		if !slices.Contains(next.ready, t) {
			t.leave()
			left = append(left, t)
		}
	}
	return left
}

// linger is how long a pool keeps its tasks after it has lost its last route.
const linger = 5 * time.Second

// retire empties a pool that has no route any more. A request that has just found such a route still gets
// its task: the route may only have moved to another service or port.
func (p *pool) retire() {
	time.AfterFunc(linger, func() {
		for _, t := range p.update(api.DoorService{}) {
			t.closeUnused()
		}
	})
}

var errNoTask = errors.New("no task is ready")

const (
	// maxWaiting is how many requests may wait for a task of a service.
	maxWaiting = 1000
	// retryRefused is the delay before a waiting request retries a task that refused a connection. A
	// task without a health check may count as ready before it listens.
	retryRefused = 250 * time.Millisecond
	// gap is how long requests wait for a task of a service that expects none. Between two changes of
	// the state, the next task may not count as ready yet.
	gap = time.Second
)

// acquire gives a call a target, and waits if no task is available. All attempts of a call together
// wait at most gap, unless another task is on its way. Then they wait for the service's own time, or else for limit.
func (p *pool) acquire(ctx context.Context, c *call, limit time.Duration) error {
	for {
		m := p.members.Load()
		if t := m.pick(c.sticky, c.refused); t != nil {
			if t.acquire() {
				c.use(t)
				return nil
			}
			continue // the members have just been replaced
		}
		if c.waits.IsZero() {
			c.waits = time.Now()
		}
		most := cmp.Or(m.patience, limit)
		if !m.updating {
			most = min(limit, gap)
		}
		left := most - time.Since(c.waits)
		if left <= 0 {
			return errNoTask
		}
		if err := p.wait(ctx, m, left); err != nil {
			return err
		}
		c.refused = nil
	}
}

// wait blocks until the members change or a retry is due. It fails if too many requests wait, or ctx ends.
func (p *pool) wait(ctx context.Context, m *members, most time.Duration) error {
	defer p.waiting.Add(-1)
	if p.waiting.Add(1) > maxWaiting {
		return errNoTask
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-m.replaced:
	case <-time.After(min(most, retryRefused)):
	}
	return nil
}
