package httpproxy

import (
	"context"
	"maps"
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// mostShares limits the memory for clients, to about 20 MB. Beyond it, clients get full shares again.
const mostShares = 100_000

// shares counts what each client has used of its rates, like has_share of bpf/clients.h.
type shares struct {
	mu      sync.Mutex
	used    map[share]time.Time // up to when
	cleanAt int                 // number of entries
}

type share struct {
	of     string // a service for connections, a route for requests
	client netip.Prefix
}

// take uses one of a client's share. If none is left, it returns the time until there is one.
func (s *shares) take(key share, rate api.Rate, now time.Time) (wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ahead := max(0, s.used[key].Sub(now))
	if ahead > rate.Slack() {
		return ahead - rate.Slack()
	}
	if len(s.used) >= s.cleanAt {
		maps.DeleteFunc(s.used, func(_ share, until time.Time) bool { return until.Before(now) })
		if s.used == nil || len(s.used) > mostShares/2 {
			s.used = make(map[share]time.Time)
		}
		s.cleanAt = max(1024, 2*len(s.used))
	}
	s.used[key] = now.Add(ahead + rate.Interval())
	return 0
}

type paidKey struct{}

// withPaid gives a new connection the set of services for which it was counted.
func withPaid(ctx context.Context) context.Context {
	return context.WithValue(ctx, paidKey{}, new(sync.Map))
}

// limitRates refuses requests beyond a client's rates. All services share the front door's ports, so a connection
// counts for a service with its first request there.
func (d *Door) limitRates(route *api.DoorRoute, next http.Handler) http.Handler {
	requests := strings.Join([]string{route.Host, route.Path, route.RuleName(), route.Rate.String()}, " ")
	connections := route.Service + " " + route.Connections.String()
	exempt := sourcesOf(route.Exempt)
	refuse := func(w http.ResponseWriter, r *http.Request, of, what string, rate api.Rate) bool {
		wait := d.shares.take(share{of, api.ClientOf(clientOf(r))}, rate, time.Now())
		if wait > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
			answer(w, r, http.StatusTooManyRequests, "The address "+clientOf(r).String()+" has exceeded this service's limit of "+what+", "+rate.String()+".")
		}
		return wait > 0
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if route.Exempt != "" && exempt.contain(clientOf(r), exchangeOf(r.Context()).lists) {
			next.ServeHTTP(w, r)
			return
		}
		// A client behind a proxy that names it in a header has no connection of its own, and no port: see identify.
		if paid, _ := r.Context().Value(paidKey{}).(*sync.Map); route.Connections.Count > 0 && paid != nil && !strings.HasSuffix(r.RemoteAddr, ":0") {
			if _, counted := paid.LoadOrStore(route.Service, true); !counted && refuse(w, r, connections, "new connections", route.Connections) {
				paid.Delete(route.Service)
				return
			}
		}
		if route.Rate.Count == 0 || !refuse(w, r, requests, "requests", route.Rate) {
			next.ServeHTTP(w, r)
		}
	})
}
