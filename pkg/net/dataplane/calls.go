package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

const (
	// resolvedLife is how long an address of a name stays allowed without a lookup, a call or a renewal. Programs keep
	// addresses for far longer than their TTL.
	resolvedLife = 24 * time.Hour
	mostSeen     = 16384 // calls between two calls of Take; addresses in each generation of names
	mostNames    = 64    // of one address
)

// CallLog joins the name server's answers with the calls that the programs record. It has its own lock, so that
// lookups do not wait for a plan.
type CallLog struct {
	mu              sync.Mutex
	calls, resolved *ebpf.Map
	pins            CallPins // of the maps, if Open has opened them

	reaches map[netip.Addr]*api.PlanReach // by task; also of the tasks that have gone since the last Take
	// names has the names by which services have found addresses. When it is full, it replaces older.
	names, older map[found][]string
	seen         map[api.SeenCall]api.Refusals
	current      []*api.PlanReach
}

type found struct {
	service api.ServiceID
	addr    netip.Addr
}

// NoteLookup records a task's lookup. If its reach has the name, the task may call the addresses from now on.
func (l *CallLog) NoteLookup(lookup api.SeenCall, addrs []netip.Addr) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.note(lookup, api.Refusals{Count: 1, Client: lookup.From})
	reach := l.reaches[lookup.From]
	if reach == nil {
		return nil
	}
	for _, addr := range addrs {
		key := found{reach.ID, addr}
		if l.namesOf(key) == nil { // calls until now have not come from this name
			err = errors.Join(err, l.drain())
		}
		l.setNames(key, withFirst(l.namesOf(key), lookup.Name))
		err = errors.Join(err, l.grant(reach, addr, lookup.Name))
	}
	return err
}

// withFirst returns a copy of a list that begins with the item, and has it once.
func withFirst[T comparable](list []T, item T) []T {
	return append([]T{item}, slices.DeleteFunc(slices.Clone(list), func(other T) bool { return other == item })...)
}

func (l *CallLog) setNames(key found, names []string) {
	if l.names == nil || len(l.names) >= mostSeen {
		l.names, l.older = make(map[found][]string), l.names
	}
	l.names[key] = names[:min(len(names), mostNames)]
}

func (l *CallLog) namesOf(key found) []string {
	if names := l.names[key]; names != nil {
		return names
	}
	return l.older[key]
}

// grant lets a service call an address at the ports that its reach has for the name.
func (l *CallLog) grant(reach *api.PlanReach, addr netip.Addr, name string) error {
	if l.resolved == nil {
		return errNoCallMaps
	}
	key := bpf.OrchResolvedKey{List: listID(string(reach.ID)), Addr: addr6(addr)}
	for _, t := range reach.Names {
		if !t.HasName(name) {
			continue
		}
		var value bpf.OrchResolved
		_ = l.resolved.Lookup(&key, &value) // a new address has no lists yet
		copy(value.Ports[:], withFirst(value.Ports[:], nameList(reach, t)))
		value.Seen, _ = nowTicks()
		if err := l.resolved.Put(&key, &value); err != nil {
			return fmt.Errorf("allow %s for %s: %w", addr, name, err)
		}
	}
	return nil
}

// SetReaches follows the plan. A name that is new in a reach gets the addresses that the service has found before,
// so that the step from learning to a list ends no connection.
func (l *CallLog) SetReaches(reaches []*api.PlanReach) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reaches == nil {
		l.reaches = make(map[netip.Addr]*api.PlanReach)
	}
	for _, reach := range reaches {
		for _, task := range reach.Tasks {
			l.reaches[task] = reach
		}
		if slices.ContainsFunc(l.current, func(was *api.PlanReach) bool { return was.ID == reach.ID && reflect.DeepEqual(was.Names, reach.Names) }) {
			continue
		}
		for _, generation := range []map[found][]string{l.older, l.names} {
			for key, names := range generation {
				for i := len(names) - 1; i >= 0 && key.service == reach.ID; i-- {
					err = errors.Join(err, l.grant(reach, key.addr, names[i]))
				}
			}
		}
	}
	if err == nil {
		l.current = reaches
	}
	return err
}

func (l *CallLog) note(call api.SeenCall, more api.Refusals) {
	if l.seen == nil {
		l.seen = make(map[api.SeenCall]api.Refusals)
	}
	if _, known := l.seen[call]; !known && len(l.seen) >= mostSeen {
		call = api.SeenCall{From: call.From, Refused: call.Refused}
	}
	more.Count += l.seen[call].Count
	l.seen[call] = more
}

// Take returns the calls and lookups since the last time. The kernel has room for 8,192 different calls.
func (l *CallLog) Take() (map[api.SeenCall]api.Refusals, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.drain()
	seen := l.seen
	l.seen = nil
	clear(l.reaches)
	for _, reach := range l.current {
		for _, task := range reach.Tasks {
			l.reaches[task] = reach
		}
	}
	return seen, err
}

var ruleOf = map[bpf.OrchVerdict]api.NetRule{
	bpf.OrchVerdictDROP_BLOCKED: api.RuleBlock, bpf.OrchVerdictDROP_NOT_ALLOWED: api.RuleAllow,
	bpf.OrchVerdictDROP_OVER_LIMIT: api.RuleLimit, bpf.OrchVerdictDROP_NOT_IN_REACH: api.RuleReach,
}

// Drain empties the kernel's map of calls. The programs then judge each call again.
func (l *CallLog) Drain() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.drain()
}

func (l *CallLog) drain() error {
	if l.calls == nil {
		return errNoCallMaps
	}
	const batch = 256
	keys, values := make([]bpf.OrchCallKey, batch), make([]bpf.OrchCall, batch)
	var cursor ebpf.MapBatchCursor
	for done := false; !done; {
		n, err := l.calls.BatchLookupAndDelete(&cursor, keys, values, nil)
		if done = errors.Is(err, ebpf.ErrKeyNotExist); err != nil && !done {
			return fmt.Errorf("read %s: %w", l.calls, err)
		}
		for i := range n {
			l.noteCall(keys[i], values[i])
		}
	}
	return nil
}

// noteCall records a call once for each name by which the caller has found the address.
func (l *CallLog) noteCall(k bpf.OrchCallKey, v bpf.OrchCall) {
	call := api.SeenCall{To: addrOf6(k.Dest), Refused: ruleOf[bpf.OrchVerdict(k.Refusal)]}
	call.Ports = api.PortRange{First: be16(k.Port), Last: be16(k.Port), Protocol: protocolOf(k.Proto)}
	if k.Proto == unix.IPPROTO_ICMP {
		call.Ports.Protocol = api.ICMP
	}
	if k.Task != 0 {
		call.From = addrOf(k.Task)
	}
	var names []string
	if reach := l.reaches[call.From]; reach != nil {
		names = l.namesOf(found{reach.ID, call.To})
	}
	if len(names) == 0 {
		names = []string{""}
	}
	for _, call.Name = range names {
		l.note(call, api.Refusals{Count: v.Refused, Client: addrOf6(v.Client)})
		if call.Refused != "" { // counted once
			return
		}
	}
}
