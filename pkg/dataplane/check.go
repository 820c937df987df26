package dataplane

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// check refuses a plan that the maps cannot express.
func check(plan api.NetworkPlan, cfg Config) error {
	var errs []error
	mustBe4 := func(addr netip.Addr, format string, args ...any) {
		if !addr.Unmap().Is4() {
			errs = append(errs, fmt.Errorf("%s %q: want an IPv4 address", fmt.Sprintf(format, args...), addr))
		}
	}
	empty := len(plan.Members) == 0 && len(plan.Endpoints) == 0 && len(plan.Frontends) == 0
	if !empty || plan.Underlay.IsValid() {
		mustBe4(plan.Underlay, "underlay address")
		mustBe4(plan.Pool.Addr(), "pool")
		if plan.Pool6.IsValid() && (plan.Pool6.Addr().Is4() || plan.Pool6.Bits() != api.Pool6Bits) {
			errs = append(errs, fmt.Errorf("IPv6 pool %s: want a prefix of %d bits", plan.Pool6, api.Pool6Bits))
		}
	}
	for _, m := range plan.Members {
		mustBe4(m.Addr, "address of member %s", m.Node)
	}
	for _, e := range plan.Endpoints {
		mustBe4(e.Addr, "endpoint")
		mustBe4(e.Node, "node of endpoint %s", e.Addr)
	}
	backends := 0
	seen := make(map[api.FrontendKey]bool, len(plan.Frontends))
	for _, f := range plan.Frontends {
		if seen[f.FrontendKey] {
			errs = append(errs, fmt.Errorf("frontend %s appears twice", describeKey(f.FrontendKey)))
		}
		seen[f.FrontendKey] = true
		if f.Virtual() {
			mustBe4(f.Addr, "virtual address")
		}
		for _, b := range f.Backends {
			mustBe4(b.Addr, "backend of %s", describeKey(f.FrontendKey))
		}
		backends += len(f.Backends)
	}
	callers := 0
	for _, reach := range plan.Rules.Reaches {
		callers += len(reach.Tasks)
	}
	for _, limit := range []struct {
		what      string
		have, max int
	}{
		{bpf.OrchMapMembers, len(plan.Members), int(cfg.MaxMembers)},
		{bpf.OrchMapEndpoints, len(plan.Endpoints), int(cfg.MaxEndpoints)},
		{bpf.OrchMapFrontends, len(plan.Frontends), int(cfg.MaxFrontends) - 1}, // id 0 is not used
		{bpf.OrchMapBackends, backends, int(cfg.MaxBackends) - 1},
		{"tasks with a reach", callers, api.MaxCallers},
	} {
		if limit.have > limit.max {
			errs = append(errs, fmt.Errorf("%d %s, but %s %d", limit.have, limit.what, api.NoRoom, limit.max))
		}
	}
	return errors.Join(errs...)
}

func describeKey(k api.FrontendKey) string {
	if k.Virtual() {
		return k.Addr.String()
	}
	return fmt.Sprintf("%s/%s", netip.AddrPortFrom(k.Addr, k.Port), k.Protocol)
}
