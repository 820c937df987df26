package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// UserClient calls managers on behalf of a user.
type UserClient struct {
	*Client
	// Advice ends the error if no manager responds. Set it before the first call.
	Advice string

	tunnel   *Tunnel // nil: direct connections. A pointer keeps the type comparable
	outdated atomic.Bool
	avoided  *[]api.NodeID
}

// Outdated reports whether the user's credentials need a renewal, because the managers trust
// other certificate authorities.
func (c *UserClient) Outdated() bool { return c.outdated.Load() }

// Avoid keeps the client from using some nodes, at whatever address it reaches them. Call it before the first call.
func (c *UserClient) Avoid(nodes []api.NodeID) { c.avoided = &nodes }

// Managers returns the addresses of the managers as the leader last named them; nil if it has not.
func (c *UserClient) Managers() []string {
	c.managers.mu.Lock()
	defer c.managers.mu.Unlock()
	return slices.Clone(c.managers.named)
}

// NewUserClient returns a client of the first manager that answers. It prefers addrs in their order. For later
// connections it also tries the managers that the leader has named.
func NewUserClient(own *pki.Credentials, addrs []string) *UserClient {
	c := &UserClient{}
	sec := &Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}
	choice := &managerChoice{order: addrs, connect: func(ctx context.Context, addrs []string) (net.Conn, string, error) {
		config, err := sec.client(pki.RoleName(api.RoleManager), protocolAPI)
		if err != nil {
			return nil, "", err
		}
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if c.avoided != nil && slices.Contains(*c.avoided, remoteIn(&state).Node) {
				return errors.New("it is a compromised node")
			}
			if own.Outdated(state.PeerCertificates) {
				c.outdated.Store(true)
			}
			return nil
		}
		return c.connect(ctx, addrs, own, config)
	}}
	c.Client = newPersistentClient(choice.dial)
	choice.transport = c.http.Transport.(*http.Transport)
	c.managers, c.http.Transport = choice, choice
	return c
}

// connect returns a connection to the first of the managers that answers, and its address.
func (c *UserClient) connect(ctx context.Context, addrs []string, own *pki.Credentials, config *tls.Config) (conn net.Conn, addr string, err error) {
	var first atomic.Pointer[string]
	var refused atomic.Bool
	note := func(addr string, err error) error {
		if err == nil {
			first.CompareAndSwap(nil, &addr)
		}
		if showsLaterAuthority(err, own) {
			refused.Store(true)
			return fmt.Errorf("%s has a certificate of a CA that this user's access does not know: the cluster's CA seems to have been replaced; ask an admin for new access (`orch user renew`)", addr)
		}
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
			return conn, note(addr, err)
		})
	} else {
		conn, err = DialFirst(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dialAPI(ctx, addr, config)
			return conn, note(addr, err)
		})
	}
	switch {
	case err == nil:
		return conn, *cmp.Or(first.Load(), new("")), nil
	case c.Advice != "" && !refused.Load():
		return nil, "", fmt.Errorf("%w\n%s", err, c.Advice)
	}
	return nil, "", err
}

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
