package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
)

const (
	// A connection has failed if it loses more SYNs than this. The report counts the slow requests.
	dayLostSYNs    = 1
	slowRequest    = time.Second
	dayRequestEach = 40 * time.Millisecond
	// aboutASecond is the most that the manual's "about a second" may take.
	aboutASecond = 3 * time.Second
)

// floatingEntry stands for the floating address where a node's name would.
const floatingEntry = "the floating address"

// route is a way to the site.
type route struct {
	entry  string // a node, or floatingEntry
	byName bool   // through the front door; otherwise to the published port
	url    string
	client *http.Client // opens a connection for each request
}

func (r route) String() string {
	if r.byName {
		return "by host name through " + r.entry
	}
	return "by port through " + r.entry
}

// routeThrough returns a route whose requests have no time limit.
func (d *day) routeThrough(entry string, byName bool) route {
	addr := siteAddr
	if entry != floatingEntry {
		addr = d.find(entry).Addr
	}
	r := route{entry: entry, byName: byName}
	target := netip.AddrPortFrom(addr, dayPort)
	r.url = "http://" + target.String()
	if byName {
		target = netip.AddrPortFrom(addr, 443)
		r.url = "https://" + dayHost
	}
	r.client = &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: d.clients.authority},
		DialContext: func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
			dialer := net.Dialer{Timeout: requestTime}
			if byName {
				dialer.LocalAddr = &net.TCPAddr{IP: visitorAddr(mathrand.IntN(visitorAddrs))}
			}
			err = d.InClient(func() error {
				conn, err = dialer.DialContext(ctx, network, target.String())
				return err
			})
			if err != nil {
				return nil, err
			}
			return limitLostSYNs(conn, dayLostSYNs)
		},
	}}
	return r
}

// With a floating address, a client always reaches the same front door. It takes many client addresses to reach all doors.
const visitorAddrs = 50

func visitorAddr(i int) net.IP { return net.IPv4(10, 201, 0, byte(101+i)) }

// addVisitorAddrs runs in the client's namespace.
func addVisitorAddrs() error {
	uplink, err := netlink.LinkByName("eth0")
	for i := 0; i < visitorAddrs && err == nil; i++ {
		err = netlink.AddrAdd(uplink, &netlink.Addr{IPNet: &net.IPNet{IP: visitorAddr(i), Mask: net.CIDRMask(24, 32)}})
	}
	return err
}

// dayRequest is a request that has ended.
type dayRequest struct {
	attempt
	route route
}

func (r dayRequest) String() string {
	return fmt.Sprintf("%s, %s, after %v: %v", clockTime(r.at), r.route, r.took.Round(time.Millisecond), r.err)
}

// timedOut reports whether a request has failed only after TCP had time to repeat a packet more than once.
func (r dayRequest) timedOut() bool { return r.took >= 2*slowRequest }

// dayClients sends requests on all routes in turn.
type dayClients struct {
	authority  *x509.CertPool
	allowances []allowance // of all rounds: a request may outlast its round

	mu       sync.Mutex
	requests []dayRequest // that no round has checked
}

func (d *day) startClients() {
	d.must(d.InClient(addVisitorAddrs))
	k := &dayClients{authority: d.browser(d.t, "n1").authority}
	d.clients = k
	var routes []route
	for _, entry := range append(d.names(), floatingEntry, floatingEntry) {
		routes = append(routes, d.routeThrough(entry, false), d.routeThrough(entry, true))
	}
	var sending sync.WaitGroup
	d.t.Cleanup(sending.Wait)
	sent := 0
	d.repeat(func(ctx context.Context) error {
		r := routes[sent%len(routes)]
		sent++
		sending.Go(func() { k.send(r) })
		pause(ctx, dayRequestEach)
		return nil
	})
}

func (k *dayClients) send(r route) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTime)
	defer cancel()
	a := attempt{at: time.Now()}
	var step atomic.Value
	step.Store("connecting")
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeStart: func() { step.Store("in the TLS handshake") },
		GotConn:           func(httptrace.GotConnInfo) { step.Store("waiting for the response") },
	})
	a.err = exchange(ctx, r.client, http.MethodGet, r.url+"/whoami", "", &a.id)
	a.took = time.Since(a.at)
	if a.err != nil {
		a.err = fmt.Errorf("%s: %w", step.Load(), a.err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.requests = append(k.requests, dayRequest{a, r})
}

func (k *dayClients) take() []dayRequest {
	k.mu.Lock()
	defer k.mu.Unlock()
	taken := k.requests
	k.requests = nil
	return taken
}

// allowance is a time in which the manual lets some requests fail.
type allowance struct {
	reason   string // with the page of the manual
	from, to time.Time
	covers   func(dayRequest) bool
}

func anyRequest(dayRequest) bool { return true }

func through(entry string) func(dayRequest) bool {
	return func(r dayRequest) bool { return r.route.entry == entry }
}

// allowances returns what the manual allows during an outage. settled is when the cluster had recovered.
func (o outage) allowances(settled time.Time) []allowance {
	soon, afterwards := o.from.Add(aboutASecond), o.to.Add(aboutASecond)
	floating := through(floatingEntry)
	var (
		away     = allowance{"the client called a node that was lost (high-availability.md)", o.from, settled, through(o.node)}
		noticed  = allowance{"a lost node gets connections for about a second (scheduling.md, Healing)", o.from, soon, anyRequest}
		moves    = allowance{"the address moves after about a second (addresses.md)", o.from, soon, floating}
		twice    = allowance{"both sides of a partition hold the address (addresses.md)", o.from, afterwards, floating}
		replaced = allowance{"the node's lease has expired (scheduling.md, Healing)", o.from.Add(labLease - time.Second), settled, through(o.node)}
	)
	if !o.lapsed {
		replaced = allowance{}
	}
	switch o.harm {
	case daemonAway:
		return []allowance{moves, replaced}
	case diskSlow, diskFull:
		moves.to = afterwards
		return []allowance{moves, replaced}
	case engineDown:
		noticed.reason, noticed.to = "tasks end with their engine (scheduling.md, Healing)", o.seen.Add(aboutASecond)
		returns := allowance{noticed.reason, o.to.Add(-aboutASecond), afterwards, anyRequest} // a killed engine ends them at its start
		return []allowance{noticed, returns}
	case engineFull:
		return []allowance{{"a task may exit at any time (scheduling.md, Healing)", o.from, afterwards, anyRequest}}
	case lossy:
		moves.to = afterwards
		return []allowance{{"TCP repeats lost packets for longer than the client waits", o.from, afterwards, dayRequest.timedOut}, moves}
	case flapping:
		noticed.to = afterwards
		return []allowance{away, noticed}
	case split:
		return []allowance{away, noticed, twice}
	case unplugged, powerless:
		return []allowance{away, noticed}
	}
	return nil
}

// whileTasksStop returns what the manual allows during an outage if the round stops tasks of the site.
func (o outage) whileTasksStop() allowance {
	const page = " (scheduling.md, Ready and stopping)"
	const awaited = 2 * time.Second // ackWindow in pkg/manager/leader
	switch o.harm {
	case lossy:
		slow := func(r dayRequest) bool { return r.took > dayGrace }
		return allowance{"lost packets delay a request beyond its task's grace period" + page, o.from, o.to, slow}
	case daemonAway:
		return allowance{"a task does not wait for a node that does not respond" + page, o.from.Add(awaited), o.to.Add(aboutASecond), through(o.node)}
	}
	return allowance{}
}

// allowances returns what the manual allows during the round.
func (d *day) allowances(settled time.Time) (all []allowance) {
	for _, o := range d.outages() {
		all = append(all, o.allowances(settled)...)
	}
	if slices.ContainsFunc(d.mayEnd, func(ends func(place) bool) bool { return ends(place{service: dayWeb}) }) {
		all = append(all, d.struck.whileTasksStop())
	}
	if len(d.lost) == 0 {
		return all
	}
	from, away := d.lost[0].from, append(d.lostNodes(), d.struck.node)
	if 2*len(away) > len(d.Nodes()) {
		all = append(all, allowance{"the address needs a majority of the nodes (design.md, Floating addresses)", from, settled, through(floatingEntry)})
	}
	for _, p := range d.before {
		if ofSite(p) && !slices.Contains(away, p.node) {
			return all
		}
	}
	return append(all, allowance{"all nodes with a replica were lost (high-availability.md)", from, settled, anyRequest})
}

// allowedBy returns the manual's reason why a request may have failed, or "".
func (k *dayClients) allowedBy(r dayRequest) string {
	beginning := attempt{at: r.at, took: min(r.took, 2*slowRequest)} // a later fault is no reason for a request that hung
	for _, a := range k.allowances {
		if a.from.Before(a.to) && a.covers(r) && beginning.overlaps(a.from, a.to) {
			return a.reason
		}
	}
	return ""
}

// checkRequests counts each failed request under the manual's reason. It returns an error if one has no reason.
func (d *day) checkRequests(settled time.Time) error {
	k := d.clients
	k.allowances = append(k.allowances, d.allowances(settled)...)
	failed, requests := map[string][]string{}, k.take()
	var outdated []string
	for _, r := range requests {
		switch {
		case r.err != nil:
			reason := k.allowedBy(r)
			failed[reason] = append(failed[reason], r.String())
		case d.isOutdated(r):
			outdated = append(outdated, fmt.Sprintf("%s, %s: %s", clockTime(r.at), r.route, r.id.Version))
		case r.took > slowRequest:
			d.counts["requests that succeeded after more than "+slowRequest.String()]++
		}
	}
	d.counts["requests"] += len(requests)
	if len(outdated) > 0 {
		d.t.Errorf("%d responses were not from %s, although the command had ended:\n%s", len(outdated), d.version, excerpt(outdated, 10))
	}
	wrong := failed[""]
	delete(failed, "")
	for reason, list := range failed {
		d.counts["requests failed: "+reason] += len(list)
		d.t.Logf("%d requests have failed: %s\n%s", len(list), reason, excerpt(list, 2))
	}
	if len(wrong) > 0 {
		d.counts["requests failed without a reason"] += len(wrong)
		return fmt.Errorf("%d requests have failed where the manual does not allow it:\n%s", len(wrong), excerpt(wrong, 20))
	}
	return nil
}

// isOutdated reports whether a version has answered that should not. A node without a lease keeps its old tasks.
func (d *day) isOutdated(r dayRequest) bool {
	if r.id.Version == sickVersion {
		return true
	}
	if d.struck.lapsed && (r.route.entry == d.struck.node || r.route.entry == floatingEntry) {
		return false
	}
	return !d.released.IsZero() && r.at.After(d.released) && r.id.Version != d.version
}
