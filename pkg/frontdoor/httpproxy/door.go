// Package httpproxy is the front door: a process that forwards HTTP requests to services by host name. The
// daemon sends it a plan of routes and tasks, always as a whole.
package httpproxy

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
)

// Config is what a front door needs from the program that starts it.
type Config struct {
	HTTP, HTTPS net.Listener   // cleartext and TLS ports, both TCP
	QUIC        net.PacketConn // HTTP/3; nil: none
	AccessLog   io.Writer      // one JSON object a line; nil: none
	Log         *slog.Logger
}

// Door forwards requests by its current plan.
type Door struct {
	cfg          Config
	limits       limits
	socket       string // of the node's daemon; empty: none
	strangers    fault  // an address that is no trusted proxy has sent the PROXY protocol
	table        atomic.Pointer[table]
	secrets      atomic.Pointer[api.DoorSecrets] // never nil; requests read it too
	certificates atomic.Pointer[certificates]
	connections  atomic.Int64 // open now, from clients
	stopping     atomic.Bool
	stats        stats
	responses    responses
	failures     failures
	shares       shares
	access       *accessLog                        // nil: none
	paths        atomic.Pointer[badPaths]          // nil: the daemon has sent none
	judged       atomic.Pointer[map[poolKey]*pool] // pools, for readers without the lock

	mu    sync.Mutex // for Apply and SetSecrets
	plan  *api.DoorPlan
	pools map[poolKey]*pool
}

// New returns a front door that knows no routes yet.
func New(cfg Config) *Door {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	d := &Door{cfg: cfg, limits: defaultLimits, plan: &api.DoorPlan{}}
	d.failures.news = make(chan struct{}, 1)
	d.table.Store(&table{})
	d.secrets.Store(&api.DoorSecrets{})
	d.certificates.Store(&certificates{})
	if cfg.AccessLog != nil {
		d.access = newAccessLog(cfg.AccessLog, cfg.Log)
	}
	return d
}

// Apply replaces the plan, which the caller must not change afterwards. It returns once no new request goes
// to a draining task, and the unused connections to it are closed.
func (d *Door) Apply(ctx context.Context, plan *api.DoorPlan) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	last, change := d.plan, wire.Diff(d.plan, plan)
	d.plan = plan
	services := make(map[string]api.DoorService, len(change.Plan.Services)+len(change.Gone))
	for _, s := range change.Plan.Services {
		services[s.Name] = s
	}
	pools := d.pools
	var unused map[poolKey]*pool
	if len(change.Routes) > 0 {
		unused = d.replacePools(plan)
		d.judged.Store(new(d.pools))
	}
	var left []*target
	for key, p := range pools {
		if s, changed := services[key.service]; changed {
			p.unrouted = unused[key] != nil
			left = append(left, p.update(s)...)
		}
	}
	next := d.newTable(plan, d.table.Load(), change.Routes)
	next.lists, next.trusted.lists = next.lists.with(change.Lists), plan.TrustedLists
	if !slices.Equal(plan.TrustedProxies, last.TrustedProxies) {
		next.trusted.ranges = addrset.Of(plan.TrustedProxies)
	}
	if change.Blocked != nil {
		next.blocked = addrset.Of(plan.Blocked)
	}
	d.table.Store(next)
	for _, p := range unused {
		p.retire()
	}
	return settle(ctx, left, d.limits.settle, wait.Sleep)
}

// replacePools makes the pools that a plan's routes need, and returns those that no route needs any more.
func (d *Door) replacePools(plan *api.DoorPlan) (unused map[poolKey]*pool) {
	unused, d.pools = maps.Clone(d.pools), make(map[poolKey]*pool, len(d.pools))
	var services map[string]api.DoorService // of the plan, once a pool is new
	for i := range plan.Routes {
		key := poolOf(&plan.Routes[i])
		if d.pools[key] != nil {
			continue
		}
		p := unused[key]
		if p == nil {
			if services == nil {
				services = make(map[string]api.DoorService, len(plan.Services))
				for _, s := range plan.Services {
					services[s.Name] = s
				}
			}
			p = newPool(key)
			p.update(services[key.service])
		}
		d.pools[key] = p
		delete(unused, key)
	}
	return unused
}

// SetSecrets replaces or updates the certificates and users.
func (d *Door) SetSecrets(s *api.DoorSecrets) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.secrets.Load().With(s)
	d.secrets.Store(all)
	d.certificates.Store(d.certificates.Load().with(all))
}
