package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// RenewEvery is how often Renew should run. An address has many chances within resolvedLife, because a name server
// may fail, or return only some of a name's addresses.
const RenewEvery = time.Hour

// Question is a lookup on behalf of a task.
type Question struct {
	Task netip.Addr
	Name string
	IPv6 bool
}

// Renew keeps the idle addresses of listed names allowed, if the names still resolve to them. Some programs, such as
// nginx, look a name up only at their start. Renew allows no new address. Lookups go on while resolve waits.
func (l *CallLog) Renew(resolve func(Question) []netip.Addr) error {
	idle, err := l.idleAddrs()
	for question, addrs := range idle {
		for _, addr := range resolve(question) {
			if slices.Contains(addrs, addr) {
				err = errors.Join(err, l.renew(question, addr))
			}
		}
	}
	return err
}

// idleAddrs returns the allowed addresses without a recent lookup or call, by the questions that have led to them.
func (l *CallLog) idleAddrs() (map[Question][]netip.Addr, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reaches := make(map[uint64]*api.PlanReach)
	for _, reach := range l.current {
		if len(reach.Names) > 0 && len(reach.Tasks) > 0 {
			reaches[listID(string(reach.ID))] = reach
		}
	}
	if len(reaches) == 0 || l.resolved == nil {
		return nil, nil
	}
	now, err := nowTicks()
	if err != nil {
		return nil, err
	}
	idle := make(map[Question][]netip.Addr)
	err = each(l.resolved, func(key bpf.OrchResolvedKey, value bpf.OrchResolved) {
		reach, addr := reaches[key.List], addrOf6(key.Addr)
		if reach == nil || idleTicks(now, value.Seen) < ticksOf(RenewEvery) {
			return
		}
		for _, name := range l.listedNames(reach, addr, value) {
			question := Question{Task: reach.Tasks[0], Name: name, IPv6: addr.Is6()}
			idle[question] = append(idle[question], addr)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("find the idle addresses of names: %w", err)
	}
	return idle, nil
}

// listedNames returns the names of a reach by which its service has found an address. The map's entry tells those
// without a wildcard, also to a log that has lost its memory.
func (l *CallLog) listedNames(reach *api.PlanReach, addr netip.Addr, entry bpf.OrchResolved) (names []string) {
	remembered := l.namesOf(found{reach.ID, addr})
	for _, t := range reach.Names {
		if t.Host[0] != '*' && slices.Contains(entry.Ports[:], nameList(reach, t)) {
			names = append(names, t.Host)
		}
		for _, name := range remembered {
			if t.HasName(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (l *CallLog) renew(question Question, addr netip.Addr) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	reach := l.reaches[question.Task]
	if reach == nil {
		return nil
	}
	key := found{reach.ID, addr}
	l.setNames(key, withFirst(l.namesOf(key), question.Name)) // the older generation is forgotten some day
	return l.grant(reach, addr, question.Name)
}
