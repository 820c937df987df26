package httpproxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// identify makes Request.RemoteAddr the client's address, and the X-Forwarded headers true. Only trusted
// proxies may say who their client is. X-Forwarded-For has one address, since servers disagree on which
// one of several is the client.
func (t *table) identify(r *http.Request) {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	client, proto, host := peer.Addr().Unmap(), "http", r.Host
	if r.TLS != nil {
		proto = "https"
	}
	if t.trusts(client) {
		client = t.lastUntrusted(client, r.Header["X-Forwarded-For"])
		r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
		if said := strings.ToLower(r.Header.Get("X-Forwarded-Proto")); said == "http" || said == "https" {
			proto = said
		}
		if said := r.Header.Get("X-Forwarded-Host"); said != "" {
			host = said
		}
	}
	for name := range r.Header {
		if aboutClient(name) {
			delete(r.Header, name)
		}
	}
	address := []string{client.String()}
	r.Header["X-Forwarded-For"], r.Header["X-Real-Ip"] = address, address
	r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Host"] = []string{proto}, []string{host}
}

// aboutClient reports whether only proxies send the header. Many servers read underscores as hyphens.
func aboutClient(name string) bool {
	if strings.IndexByte(name, '_') >= 0 {
		name = http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
	}
	return strings.HasPrefix(name, "X-Forwarded-") || name == "Forwarded" || name == "X-Real-Ip"
}

func (t *table) trusts(addr netip.Addr) bool { return t.trusted.contain(addr, t.lists) }

// lastUntrusted returns the last address in X-Forwarded-For that is not a trusted proxy. If all are
// trusted, or one is invalid, it returns the last trusted address that it has reached.
func (t *table) lastUntrusted(proxy netip.Addr, forwardedFor []string) netip.Addr {
	hops := strings.Split(strings.Join(forwardedFor, ","), ",")
	for _, hop := range slices.Backward(hops) {
		addr, _ := netip.ParseAddr(strings.TrimSpace(hop))
		withPort, _ := netip.ParseAddrPort(strings.TrimSpace(hop)) // as Azure's gateway writes it
		if addr = cmp.Or(addr, withPort.Addr()); !addr.IsValid() {
			return proxy
		}
		if proxy = addr.Unmap(); !t.trusts(proxy) {
			return proxy
		}
	}
	return proxy
}
