package frontdoor

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// mismatch is a route whose allow or via does not fit the trusted proxies.
type mismatch struct {
	service, host, path string
	why, do             string
}

func (m mismatch) warning() string {
	return fmt.Sprintf("service %s, %s%s: %s; %s", m.service, m.host, m.path, m.why, m.do)
}

// mismatchFinder keeps the decoded lists between calls. The zero value is ready.
type mismatchFinder struct {
	mu    sync.Mutex
	lists network.ListReader
}

// find returns the mismatches in the routes of some services.
func (f *mismatchFinder) find(snap *api.Snapshot, services []*api.Service) (found []mismatch) {
	if snap.Cluster == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	proxies := sync.OnceValue(func() *proxies { return proxiesOf(snap, f.lists.Of(snap)) })
	for _, svc := range services {
		for i := range svc.Spec.HTTP {
			r := &svc.Spec.HTTP[i]
			if !r.ChoosesClients() || r.Closed() != "" {
				continue
			}
			m := mismatch{service: svc.Spec.Name, host: r.Host, path: r.Path}
			switch p := proxies(); {
			case onlyLoopback(p.rangesOf(r.Via.Ranges(), r.Via.Lists())):
				m.why, m.do = "via lists only localhost, so each request gets 403", loopbackAdvice+" in via"
			case p.haveAll(p.rangesOf(r.Allow, r.AllowLists)):
				m.why, m.do = "allow lists only trusted proxies, but looks at the visitor behind them, so each visitor gets 403", adviseVia(svc)
			case onlyLoopback(p.rangesOf(r.Allow, r.AllowLists)) && !p.exist():
				m.why, m.do = "allow lists only localhost, so each request gets 403", loopbackAdvice+" in allow"
			case p.haveNone(p.rangesOf(r.Via.Ranges(), r.Via.Lists())):
				m.why, m.do = "via lists no trusted proxy, so the service, allow, rate and blocks see the proxy's address in place of the visitor's", p.adviseTrust(r.Via)
			default:
				continue
			}
			found = append(found, m)
		}
	}
	return found
}

// warnings returns a warning for the first mismatch of each service.
func (f *mismatchFinder) warnings(snap *api.Snapshot, services []*api.Service) (warnings []string) {
	for _, m := range slices.CompactFunc(f.find(snap, services), func(a, b mismatch) bool { return a.service == b.service }) {
		warnings = append(warnings, m.warning())
	}
	return warnings
}

// proxies are a cluster's trusted proxies.
type proxies struct {
	lists    network.Lists
	ranges   addrset.Set // without tasks, so that no finding comes and goes with them
	services bool        // a service is trusted
	pool     addrset.Set
}

func proxiesOf(snap *api.Snapshot, lists network.Lists) *proxies {
	settings := certs.Settings(snap)
	pool, _ := netip.ParsePrefix(snap.Cluster.Pool) // a set ignores an invalid range
	p := &proxies{lists: lists, services: len(settings.TrustedServices) > 0, pool: addrset.Of([]netip.Prefix{pool, api.Pool6(snap.Cluster.ID)})}
	p.ranges = addrset.Of(slices.Collect(p.rangesOf(settings.TrustedProxies, settings.TrustedLists)))
	return p
}

// rangesOf yields the ranges and those of the lists. It copies no list, because many routes may have a large one.
func (p *proxies) rangesOf(ranges []netip.Prefix, lists []api.ListName) iter.Seq[netip.Prefix] {
	parts := [][]netip.Prefix{ranges}
	for _, name := range lists {
		parts = append(parts, p.lists.Ranges(name))
	}
	return func(yield func(netip.Prefix) bool) {
		for _, part := range parts {
			for _, r := range part {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// exist reports whether the cluster trusts a proxy.
func (p *proxies) exist() bool { return len(p.ranges) > 0 || p.services }

// haveAll reports whether there are ranges, and they seem to have nothing but trusted proxies.
func (p *proxies) haveAll(ranges iter.Seq[netip.Prefix]) (found bool) {
	for r := range ranges {
		if !p.ranges.Covers(r) || p.isInnerSubnet(r) {
			return false
		}
		found = true
	}
	return found
}

// isInnerSubnet reports whether a range is a private subnet within a wider trusted network. Admins often trust a whole
// private network for one load balancer. Its subnets then have visitors, and allow admits these.
func (p *proxies) isInnerSubnet(r netip.Prefix) bool {
	return r.Addr().IsPrivate() && !r.IsSingleIP() && p.ranges.Covers(netip.PrefixFrom(r.Addr(), r.Bits()-1).Masked())
}

// haveNone reports whether there are ranges, and no address in them can be a trusted proxy. One proxy is enough,
// because via may also name an office that connects directly.
func (p *proxies) haveNone(ranges iter.Seq[netip.Prefix]) (found bool) {
	for r := range ranges {
		if p.ranges.Overlaps(r) || p.services && p.pool.Overlaps(r) {
			return false
		}
		found = true
	}
	return found
}

func adviseVia(svc *api.Service) string {
	do := "to let only the proxies connect, write via in place of allow"
	if hasAllowLabel(svc.Spec.Labels) || hasAllowLabel(svc.Spec.Task.Labels) {
		do = "Traefik's ipallowlist becomes allow: to let only the proxies connect, write the route in x-orch.http, with the ranges in via"
	}
	return do + ". If the ranges have visitors too, give only the proxies' addresses in --trusted-proxies"
}

func hasAllowLabel(labels map[string]string) bool {
	for key := range labels {
		if key = strings.ToLower(key); strings.Contains(key, ".ipallowlist.") || strings.Contains(key, ".ipwhitelist.") {
			return true
		}
	}
	return false
}

// adviseTrust has a whole command only if that removes no other proxy. Deployers read it too, so it names no others.
func (p *proxies) adviseTrust(via api.Sources) string {
	const longest = 600 // characters; enough for the ranges of Cloudflare
	wanted := string(via)
	switch {
	case slices.ContainsFunc(via.Ranges(), p.pool.Overlaps): // to trust the pool would trust every task
		wanted = "SERVICE"
	case len(wanted) > longest:
		wanted = "RANGES"
	}
	do := fmt.Sprintf("an admin trusts the proxy with `orch cluster update --trusted-proxies %s`", shell.Word(wanted))
	if p.exist() {
		do = fmt.Sprintf("an admin adds %s to the trusted proxies of `orch cluster inspect`, and gives them all in --trusted-proxies", wanted)
	}
	return do + ". If via lists visitors, write allow in its place"
}
