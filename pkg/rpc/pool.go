package rpc

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
)

// Pool has a client for each node called recently.
type Pool struct {
	sec     *Security // nil for transports
	open    func(target) *Client
	mu      sync.Mutex
	clients map[target]*pooled
}

type pooled struct {
	*Client
	used time.Time
}

// target is an address, and the name that the certificate there must have.
type target struct{ addr, name string }

func NewPool(sec *Security) *Pool {
	p := newPool(func(t target) *Client {
		return newClient(func(ctx context.Context) (net.Conn, error) { return sec.dialAPI(ctx, t) })
	})
	p.sec = sec
	return p
}

func newPool(open func(target) *Client) *Pool {
	return &Pool{open: open, clients: make(map[target]*pooled)}
}

// Manager returns a client of the manager with its API at addr. The client refuses other nodes.
func (p *Pool) Manager(addr string) *Client {
	return p.get(target{addr, pki.RoleName(api.RoleManager)}, 0)
}

// Node returns a client of a node. The client refuses another node at its address. It limits the
// size of answers, because workers are not trusted.
func (p *Pool) Node(n *api.Node) *Client {
	return p.get(target{n.APIAddr(), pki.NodeName(n.ID)}, maxMessage)
}

// Certificate returns the certificate that a node shows at its address now. A pool for transports knows no
// certificates, and only finds out whether the node answers.
func (p *Pool) Certificate(ctx context.Context, n *api.Node) (api.Fingerprint, error) {
	if p.sec == nil {
		_, err := Do(ctx, p.Node(n), api.CallClock, &api.Empty{})
		return "", err
	}
	conn, err := p.sec.dialWatched(ctx, target{n.APIAddr(), pki.NodeName(n.ID)}, protocolAPI)
	if err != nil {
		return "", err
	}
	_ = conn.Close()
	return conn.peer.proof.Certificate, nil
}

func (p *Pool) get(t target, maxAnswer int) *Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	c, ok := p.clients[t]
	if !ok {
		maps.DeleteFunc(p.clients, func(_ target, c *pooled) bool { return now.Sub(c.used) > idleTime }) // its connections are closed
		c = &pooled{Client: p.open(t)}
		c.maxAnswer = maxAnswer
		p.clients[t] = c
	}
	c.used = now
	return c.Client
}

// Reset makes later calls use new connections, with the node's current credentials. Calls in
// progress continue.
func (p *Pool) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		c.Close()
	}
	clear(p.clients)
}
