package acme

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

const (
	// ackTimeout limits the wait until all front doors know the thumbprint.
	ackTimeout = 10 * time.Second
	// ackPoll is the interval of that wait.
	ackPoll = 50 * time.Millisecond
	// checkTimeout limits the check of one address.
	checkTimeout = 5 * time.Second
	// maxAddrs limits the addresses to check.
	maxAddrs = 4
)

// finding is the result of the check whether a name points here.
type finding struct {
	problem string // empty: the name may point here
	seen    string // the name's addresses, and whether a front door answered there; empty with a problem
}

// prepare makes sure that the authority's validation by HTTP can succeed. Each failed order counts against
// the authority's limits.
func (m *Manager) prepare(ctx context.Context, a *attempt) error {
	snap := m.State.Snapshot()
	m.awaitAck(ctx, snap.Cluster.Meta.Modified) // for the thumbprint: the authority asks from several places at once
	if a.found = m.check(ctx, snap, a.Host); a.found.problem != "" && certs.MustCheck(&a.State) {
		return checkError(a.found.problem)
	}
	return ctx.Err()
}

// watch looks where a name points that the authority has refused.
func (m *Manager) watch(ctx context.Context, host string) {
	found := m.check(ctx, m.State.Snapshot(), host)
	_ = m.update(ctx, host, func(s *api.CertificateState) { *s = certs.Watched(*s, found.seen, m.Now()) })
}

// awaitAck waits until all live nodes have acknowledged an index, or for ackTimeout.
func (m *Manager) awaitAck(ctx context.Context, index api.Index) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	wait.Poll(ctx, ackPoll, func() bool { return m.Acked(m.State.Snapshot(), m.Now()) >= index })
}

// check looks whether a name points here. Unless a front door answers at the resolver's addresses, the zone's
// own name servers decide: resolvers remember a missing or an old record, often for an hour.
func (m *Manager) check(ctx context.Context, snap *api.Snapshot, host string) finding {
	lookup, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	addrs, err := m.lookup(lookup, host)
	var found finding
	var reached bool
	switch unknown, isDNS := errors.AsType[*net.DNSError](err); {
	case isDNS && unknown.IsNotFound, err == nil && len(addrs) == 0:
		found.problem = fmt.Sprintf("%s has no address: create a DNS record for it with the address of a node", host)
	case err != nil:
		found.problem = fmt.Sprintf("cannot look up the address of %s: %v", host, err)
	default:
		addrs = sorted(addrs)
		found, reached = m.checkAt(ctx, snap, host, addrs)
	}
	if reached {
		return found
	}
	if fresh := sorted(m.addrsInZone(ctx, snap, host)); len(fresh) > 0 && !slices.Equal(fresh, addrs) {
		found, _ = m.checkAt(ctx, snap, host, fresh)
	}
	return found
}

func sorted(addrs []netip.Addr) []netip.Addr {
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

// checkAt tries an HTTP-01 challenge at the name's addresses. Only a node's address must answer: other
// addresses may be reachable from outside alone. reached: a front door has answered, and nothing else.
func (m *Manager) checkAt(ctx context.Context, snap *api.Snapshot, host string, addrs []netip.Addr) (result finding, reached bool) {
	silent := ""
	for _, addr := range addrs[:min(len(addrs), maxAddrs)] {
		if addr.IsUnspecified() || addr.IsMulticast() || addr.IsLinkLocalUnicast() {
			return finding{problem: fmt.Sprintf("%s has the address %s, which is no node's: correct its DNS record", host, addr)}, false
		}
		found, err := m.ask(ctx, host, addr, certs.Settings(snap).Thumbprint)
		switch {
		case err != nil && slices.ContainsFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool { return n.Addr == addr }):
			silent = fmt.Sprintf("the front door at %s, the address of %s, does not answer on port 80: %v", addr, host, err)
		case err != nil:
			m.Log.Debug("cannot check from here whether a name points to the cluster", "name", host, "addr", addr, "err", err)
		case found != "":
			return finding{problem: fmt.Sprintf("%s has the address %s, where something else than this cluster's front door answers (%s): correct its DNS record", host, addr, found)}, false
		default:
			reached = true
		}
	}
	if !reached && silent != "" {
		return finding{problem: silent}, false
	}
	return finding{seen: fmt.Sprint(addrs, reached)}, reached
}

// ask sends a test challenge to an address. It returns "" if the front door answers, and otherwise
// describes the answer. An error means that there is no answer.
func (m *Manager) ask(ctx context.Context, host string, addr netip.Addr, thumbprint string) (found string, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	random := make([]byte, 16)
	if _, err := io.ReadFull(m.Rand, random); err != nil {
		return "", err
	}
	token := base64.RawURLEncoding.EncodeToString(random)
	client := http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			// Authorities accept any certificate after a redirect to HTTPS: RFC 8555, 8.3.
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // nothing secret is sent
			DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
				_, port, err := net.SplitHostPort(to)
				if err != nil {
					return nil, err
				}
				return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(addr.String(), port))
			},
		},
		CheckRedirect: func(req *http.Request, via []*http.Request) error {
			if req.URL.Hostname() != host || len(via) > 3 {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, m.httpPort)+"/.well-known/acme-challenge/"+token, nil)
	if err != nil {
		return "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, 1<<10))
	switch {
	case err != nil:
		return "", err
	case strings.TrimSpace(string(body)) == token+"."+thumbprint:
		return "", nil
	case strings.HasPrefix(string(body), token+"."):
		return "another account's key", nil
	}
	return res.Status, nil
}
