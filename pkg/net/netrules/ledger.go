package netrules

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const (
	// memory is how long a call is remembered.
	memory = 7 * 24 * time.Hour
	// The most destinations that are kept apart for one caller. A task that scans would make any number.
	mostAllowed, mostRefused = 1000, 100

	collectEvery = 5 * time.Second
)

// Ledger has the calls of a node's tasks and clients since the daemon's start, by the names of services.
type Ledger struct {
	Take func() (map[api.SeenCall]api.Refusals, error) // the calls since the last time
	View func() *api.Snapshot                          // nil before the first contact with a manager
	Now  func() time.Time
	Log  *slog.Logger

	mu    sync.Mutex
	calls callSet
	// previous is the view at the last collection. It has the tasks of other nodes that were stopped since.
	previous *api.Snapshot
}

// callSet has each call once.
type callSet map[callKey]api.NetCall

type callKey struct {
	from    string
	to      api.Target
	refused api.NetRule
}

func keyOf(c api.NetCall) callKey { return callKey{c.From, c.To, c.Refused} }

func (s callSet) add(c api.NetCall) {
	old := s[keyOf(c)]
	if c.Count += old.Count; old.Last.After(c.Last) {
		c.Last, c.Client = old.Last, old.Client
	}
	s[keyOf(c)] = c
}

func (s callSet) sorted() []api.NetCall {
	return slices.SortedFunc(maps.Values(s), func(a, b api.NetCall) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To.Host, b.To.Host), cmp.Compare(a.To.Ports.First, b.To.Ports.First),
			cmp.Compare(a.To.Ports.Protocol, b.To.Ports.Protocol), cmp.Compare(a.Refused, b.Refused))
	})
}

// run collects calls before the kernel runs out of room, and while their tasks are still known.
func (l *Ledger) run(ctx context.Context) error {
	for wait.Sleep(ctx, collectEvery) {
		if _, err := l.Calls(); err != nil {
			l.Log.Error("cannot read which calls the tasks have made", "err", err)
		}
	}
	return nil
}

// Calls returns all calls up to now.
func (l *Ledger) Calls() ([]api.NetCall, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	view, now := l.View(), l.Now()
	if view == nil {
		return nil, nil
	}
	previous := cmp.Or(l.previous, view)
	l.previous = view
	seen, err := l.Take()
	if len(seen)+len(l.calls) == 0 {
		return nil, err
	}
	names, kept, room := newDirectory(view, previous), make(callSet), make(map[callKey]int)
	keep := func(c api.NetCall) {
		if c.Refused != "" && names.removed[c.To.Host] {
			return
		}
		if _, known := kept[keyOf(c)]; !known {
			caller, most := callKey{from: c.From, refused: c.Refused}, mostRefused
			if c.Refused == "" {
				most = mostAllowed
			}
			if room[caller]++; room[caller] > most {
				c.To = api.Target{}
			}
		}
		kept.add(c)
	}
	for _, c := range l.calls {
		if now.Sub(c.Last) < memory && names.services[cmp.Or(c.From, c.To.Host)] {
			keep(c)
		}
	}
	for call, refusals := range seen {
		if c, ok := names.describe(call); ok {
			if c.Last = now; c.Refused != "" {
				c.Count, c.Client = refusals.Count, refusals.Client
			}
			keep(c)
		}
	}
	l.calls = kept
	return kept.sorted(), err
}

// directory names the ends of calls.
type directory struct {
	view     *api.Snapshot
	services map[string]bool
	removed  map[string]bool          // services that existed lately
	owners   map[netip.Addr]*api.Task // also ended ones: a job may end before its calls are collected
	virtual  map[netip.Addr]string
}

func newDirectory(view, previous *api.Snapshot) directory {
	d := directory{view, make(map[string]bool), make(map[string]bool), make(map[netip.Addr]*api.Task), make(map[netip.Addr]string)}
	for _, svc := range view.Services {
		d.services[svc.Spec.Name], d.virtual[svc.VIP] = true, svc.Spec.Name
	}
	for _, svc := range previous.Services {
		d.removed[svc.Spec.Name] = !d.services[svc.Spec.Name]
	}
	for _, tasks := range []map[api.TaskID]*api.Task{view.Tasks, previous.Tasks} {
		for _, t := range tasks {
			d.removed[t.ServiceName] = !d.services[t.ServiceName]
			if other := d.owners[t.Endpoint.Addr]; other == nil || t.CompareAge(other) > 0 {
				d.owners[t.Endpoint.Addr] = t
			}
		}
	}
	delete(d.virtual, netip.Addr{})
	delete(d.owners, netip.Addr{})
	return d
}

// describe returns false if the caller is not known any more.
func (d directory) describe(seen api.SeenCall) (api.NetCall, bool) {
	c := api.NetCall{To: api.Target{Host: seen.Name, Ports: seen.Ports}, Refused: seen.Refused}
	caller := d.owners[seen.From]
	if caller != nil {
		c.From = caller.ServiceName
	}
	switch {
	case c.Refused != "" && c.Refused != api.RuleReach:
		c.To.Host = d.publisher(seen)
	case caller == nil:
		return c, false
	case d.owners[seen.To] != nil:
		c.To.Host = d.owners[seen.To].ServiceName
	case d.virtual[seen.To] != "":
		c.To.Host = d.virtual[seen.To]
	case seen.Name == "" && seen.To.IsValid():
		c.To.Host = seen.To.String()
		for _, h := range network.ExtraHosts(d.view, caller) {
			if h.Addr == seen.To {
				c.To.Host = strings.ToLower(h.Name)
			}
		}
	}
	if _, err := api.ParseTarget(c.To.String()); err != nil || strings.Contains(c.To.Host, "*") { // a task may ask for any name
		c.To = api.Target{}
	}
	return c, true
}

// publisher returns the service that has published the destination of a call.
func (d directory) publisher(call api.SeenCall) string {
	for _, svc := range api.Sorted(d.view.Services) {
		for _, p := range svc.Ports {
			if p.Published == call.Ports.First && p.Protocol == call.Ports.Protocol && (!p.HostIP.IsValid() || p.HostIP == call.To) {
				return svc.Spec.Name
			}
		}
	}
	return ""
}

// Refused returns the latest refused calls of each rule.
func (l *Ledger) Refused() (map[string][]api.NetCall, error) {
	const most = 20
	calls, err := l.Calls()
	slices.SortStableFunc(calls, func(a, b api.NetCall) int { return b.Last.Compare(a.Last) })
	refused := make(map[string][]api.NetCall)
	for _, c := range calls {
		if rule := string(c.Refused); rule != "" && len(refused[rule]) < most {
			refused[rule] = append(refused[rule], c)
		}
	}
	return refused, err
}
