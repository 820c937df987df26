package dataplane

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// CallKeeper is the node's one CallLog. It is in the name server's process, so that lookups need no daemon.
type CallKeeper interface {
	SetReaches(reaches []*api.PlanReach) error
	Drain() error
	Take() (map[api.SeenCall]api.Refusals, error)
}

func (d *Dataplane) callKeeper() CallKeeper {
	if d.cfg.Calls != nil {
		return d.cfg.Calls
	}
	return &d.calls
}

// TakeCalls returns the calls and lookups since the last time.
func (d *Dataplane) TakeCalls() (map[api.SeenCall]api.Refusals, error) { return d.callKeeper().Take() }

// judgeCallsAgain makes changed rules apply to open connections. If the keeper fails, the rules still apply, but the
// latest calls are not reported.
func (d *Dataplane) judgeCallsAgain() error {
	if d.cfg.Calls != nil && d.cfg.Calls.Drain() == nil {
		return nil
	}
	return d.calls.Drain()
}

// CallPins are the paths of the maps that a CallLog uses.
type CallPins struct{ Calls, Resolved string }

// CallPins returns the paths for CallLog.Open. They exist after the first Apply at the latest.
func (d *Dataplane) CallPins() CallPins {
	return CallPins{Calls: d.pins.Path(bpf.OrchMapCalls), Resolved: d.pins.Path(bpf.OrchMapResolved)}
}

var errNoCallMaps = errors.New("the maps of the data plane are not open")

// Open makes the log use the pinned maps of another process's data plane. It is idempotent. After an error, the log
// keeps its previous maps.
func (l *CallLog) Open(pins CallPins) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if pins == l.pins {
		return nil
	}
	calls, err := ebpf.LoadPinnedMap(pins.Calls, nil)
	if err != nil {
		return fmt.Errorf("open %s: %w", pins.Calls, err)
	}
	resolved, err := ebpf.LoadPinnedMap(pins.Resolved, nil)
	if err != nil {
		calls.Close()
		return fmt.Errorf("open %s: %w", pins.Resolved, err)
	}
	l.calls.Close()
	l.resolved.Close()
	l.pins, l.calls, l.resolved = pins, calls, resolved
	return nil
}

// CallMemory is the content of a CallLog. Other versions of the program read it as JSON.
type CallMemory struct {
	Reaches []*api.PlanReach
	Found   []FoundAddr // the older generation first
	Seen    []CountedCall
}

// FoundAddr has the names by which a service has found an address, the latest first.
type FoundAddr struct {
	Service api.ServiceID
	Addr    netip.Addr
	Names   []string
}

// CountedCall is an entry of the result of Take.
type CountedCall struct {
	Call     api.SeenCall
	Refusals api.Refusals
}

// ListCalls returns the result of Take as a list, in no order.
func ListCalls(seen map[api.SeenCall]api.Refusals) (list []CountedCall) {
	for call, refusals := range seen {
		list = append(list, CountedCall{call, refusals})
	}
	return list
}

// Export returns the log's content, for the Import of its successor.
func (l *CallLog) Export() CallMemory {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := CallMemory{Reaches: l.current, Seen: ListCalls(l.seen)}
	for _, generation := range []map[found][]string{l.older, l.names} {
		for key, names := range generation {
			m.Found = append(m.Found, FoundAddr{key.service, key.addr, names})
		}
	}
	return m
}

// Import fills a new log. SetReaches must follow.
func (l *CallLog) Import(m CallMemory) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = m.Reaches
	for _, f := range m.Found {
		l.setNames(found{f.Service, f.Addr}, f.Names)
	}
	for _, c := range m.Seen {
		l.note(c.Call, c.Refusals)
	}
}
