package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// managersHeader lists the API addresses of all managers, in the leader's responses to users.
const managersHeader = "Orch-Managers"

// TellManagers adds the managers' addresses to a response: see [UserClient.Managers].
func TellManagers(w http.ResponseWriter, addrs []string) {
	w.Header().Set(managersHeader, strings.Join(addrs, " "))
}

// UserClient calls managers on behalf of a user.
type UserClient struct {
	*Client
	// Advice ends the error if no manager responds. Set it before the first call.
	Advice string

	tunnel   *Tunnel // nil: direct connections. A pointer keeps the type comparable
	outdated atomic.Bool
	managers atomic.Pointer[string]
}

// Outdated reports whether the user's credentials need a renewal, because the managers trust
// other certificate authorities.
func (c *UserClient) Outdated() bool { return c.outdated.Load() }

// Managers returns the addresses of the managers as the leader last named them; nil if it has not.
func (c *UserClient) Managers() []string {
	if named := c.managers.Load(); named != nil {
		return strings.Fields(*named)
	}
	return nil
}

// NewUserClient returns a client of the first manager that answers. It prefers addrs in their order. For later
// connections it also tries the managers that the leader has named.
func NewUserClient(own *pki.Credentials, addrs []string) *UserClient {
	c := &UserClient{}
	sec := &Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
	c.Client = newClient(func(ctx context.Context) (net.Conn, error) {
		config, err := sec.client(pki.RoleName(api.RoleManager), protocolAPI)
		if err != nil {
			return nil, err
		}
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if own.Outdated(state.PeerCertificates) {
				c.outdated.Store(true)
			}
			return nil
		}
		learned := slices.DeleteFunc(c.Managers(), func(addr string) bool { return slices.Contains(addrs, addr) })
		return c.connect(ctx, slices.Concat(addrs, learned), config)
	})
	c.http.Transport = learner{c.http.Transport, c}
	return c
}

func (c *UserClient) connect(ctx context.Context, addrs []string, config *tls.Config) (conn net.Conn, err error) {
	var refused atomic.Bool
	explainRefusal := func(addr string, err error) error {
		if !Refused(err) {
			return err
		}
		refused.Store(true)
		return fmt.Errorf("%s refuses this user's certificate: it has expired, or the cluster's certificate authority was replaced since its last use; ask an admin for a new one (`orch user renew`)", addr)
	}
	if c.tunnel != nil {
		conn, err = (*c.tunnel)(ctx, addrs, func(ctx context.Context, raw net.Conn, addr string) (net.Conn, error) {
			conn, err := handshake(ctx, raw, addr, config)
			if err == nil {
				conn, err = awaitGreeting(conn, addr)
			}
			return conn, explainRefusal(addr, err)
		})
	} else {
		conn, err = DialFirst(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dialAPI(ctx, addr, config)
			return conn, explainRefusal(addr, err)
		})
	}
	if err != nil && c.Advice != "" && !refused.Load() {
		err = fmt.Errorf("%w\n%s", err, c.Advice)
	}
	return conn, err
}

// learner is a transport that reads the managersHeader of responses.
type learner struct {
	next   http.RoundTripper
	client *UserClient
}

// RoundTrip implements http.RoundTripper.
func (l learner) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := l.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if named := res.Header.Get(managersHeader); named != "" {
		l.client.managers.Store(&named)
	}
	return res, nil
}

// CloseIdleConnections is for http.Client.
func (l learner) CloseIdleConnections() { (&http.Client{Transport: l.next}).CloseIdleConnections() }

// headStart is how long an address may be silent before DialFirst also tries the next one, as in RFC 8305.
const headStart = 250 * time.Millisecond

// DialFirst returns the first connection that succeeds, or the errors of all addresses. It tries the addresses in
// their order, and does not wait long for a silent one.
func DialFirst(ctx context.Context, addrs []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	if len(addrs) == 0 {
		return nil, errors.New("no address of a manager is known")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed, results := make([]error, len(addrs)), make(chan net.Conn) // nil for a failure
	returned := make(chan struct{})
	defer close(returned)
	try := func(i int) {
		conn, err := dial(ctx, addrs[i])
		if failed[i] = err; err != nil {
			conn = nil
		}
		select {
		case results <- conn:
		case <-returned:
			if conn != nil {
				_ = conn.Close()
			}
		}
	}
	for started, ended := 0, 0; ended < len(addrs); {
		var next <-chan time.Time
		if started < len(addrs) {
			go try(started)
			started, next = started+1, time.After(headStart)
		}
		select {
		case conn := <-results:
			if conn != nil {
				return conn, nil
			}
			ended++
		case <-next:
		}
	}
	return nil, errors.Join(failed...)
}
