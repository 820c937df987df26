package dataplane

import (
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// The model's named lists, and its internet.

var modelLists = []api.ListName{"a", "b", "c", "missing"}

func (m *ruleModel) drawLists() {
	previous := m.lists
	m.lists = make(map[api.ListName][]netip.Prefix)
	for _, name := range modelLists[:len(modelLists)-1] {
		if m.lists[name] = previous[name]; m.IntN(3) > 0 {
			m.lists[name] = m.ranges(4, m.IntN(4))
		}
	}
	if m.IntN(4) == 0 { // no list opens the pool
		m.lists["c"] = append(slices.Clone(m.lists["c"]), netip.PrefixFrom(modelServer, 32))
	}
	m.internet = api.Internet{
		Ranges: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("2000::/3")},
		Except: append(m.ranges(3, 2), netip.MustParsePrefix("10.0.0.0/8")),
	}
}

func (m *ruleModel) listNames(most int) (names []api.ListName) {
	for range m.IntN(most + 1) {
		names = append(names, pick(m, modelLists))
	}
	return names
}

func (m *ruleModel) namedTargets() (targets []api.Target) {
	for _, name := range m.listNames(3) {
		targets = append(targets, api.Target{Host: name.Reference(), Ports: m.portRange()})
	}
	for range m.IntN(3) {
		targets = append(targets, api.Target{Host: api.InternetHost, Internet: true, Ports: m.portRange()})
	}
	return targets
}

func (m *ruleModel) inLists(names []api.ListName, addr netip.Addr) bool {
	return slices.ContainsFunc(names, func(name api.ListName) bool { return anyHas(m.lists[name], addr) })
}

func (m *ruleModel) has(clients api.Sources, addr netip.Addr) bool {
	return anyHas(clients.Ranges(), addr) || m.inLists(clients.Lists(), addr)
}

// namedTargetHas says how a list or the internet has a destination; "" if the target is neither, or lacks it.
func (m *ruleModel) namedTargetHas(t api.Target, to netip.Addr) string {
	switch name, isList := t.List(); {
	case modelPool.Contains(to):
	case isList && anyHas(m.lists[name], to):
		return "by list"
	case t.Internet && !anyHas(m.internet.Except, to):
		return "by internet"
	}
	return ""
}
