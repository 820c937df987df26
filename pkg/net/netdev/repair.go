package netdev

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/google/nftables"
)

// Repair restores what other programs have removed since Setup, Attach and GuardMembers, and
// returns the names of these parts. It changes nothing if everything is there.
func (l *Links) Repair() (repaired []string, err error) {
	err = l.placeTaskRules() // not reported: the rules follow those of other programs
	for _, part := range []struct {
		name   string
		repair func() (missing bool, err error)
	}{
		{"nftables rules", l.repairTables},
		{"rules in iptables", l.allowForwarding},
		{"the tasks' devices in firewalld", func() (bool, error) { return l.openZone(), nil }},
		{"routes to tasks", l.repairRoutes},
		{"unreachable routes", l.addUnreachable},
	} {
		missing, partErr := part.repair()
		if partErr != nil {
			err = errors.Join(err, fmt.Errorf("restore %s: %w", part.name, partErr))
		} else if missing {
			repaired = append(repaired, part.name)
		}
	}
	return repaired, err
}

func (l *Links) repairTables() (missing bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasTables() {
		return false, nil
	}
	return true, errors.Join(l.setTables(), setMembers(l.members))
}

// hasTables reports whether our chains have all their rules, and the set all members. It
// returns false if they cannot be read.
func (l *Links) hasTables() bool {
	conn := new(nftables.Conn)
	for _, s := range l.sides() {
		for _, c := range chains(s) {
			if rules, err := conn.GetRules(c.Table, &c.Chain); err != nil || len(rules) != len(c.rules) {
				return false
			}
		}
	}
	elements, err := conn.GetSetElements(members())
	if err != nil || l.members == nil {
		return err == nil
	}
	have, want := make(map[netip.Addr]bool), make(map[netip.Addr]bool)
	for _, e := range elements {
		addr, _ := netip.AddrFromSlice(e.Key)
		have[addr] = true
	}
	for _, addr := range l.members {
		want[addr] = true
	}
	return maps.Equal(have, want)
}
