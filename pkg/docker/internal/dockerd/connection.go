// Package dockerd is the connection to a Docker Engine, and rewords the engine's errors for users.
package dockerd

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/moby/moby/client"
)

// Connection holds the client of an engine. A client negotiates the API version on its
// first request and then keeps it, but an engine that was upgraded or downgraded since may
// refuse that version. When a response shows another version, Connection replaces the
// client.
type Connection struct {
	where []client.Opt // how to reach the engine

	mu      sync.Mutex
	current *client.Client
	version string // API version of the last response
}

// Connect returns a Connection without connecting to the engine. Empty host: DOCKER_HOST, or the default socket.
func Connect(host string) (*Connection, error) {
	if host == "" {
		return connect(client.FromEnv)
	}
	return connect(client.WithHost(host))
}

// Through returns a Connection to the engine that dial connects to. No variable of the environment applies.
func Through(dial func(context.Context) (net.Conn, error)) (*Connection, error) {
	// The address is never dialled. Unlike a TCP address, it is not subject to HTTP_PROXY.
	return connect(client.WithHost(client.DefaultDockerHost),
		client.WithDialContext(func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }))
}

func connect(where ...client.Opt) (*Connection, error) {
	c := &Connection{where: where}
	var err error
	c.current, err = c.newClient()
	return c, err
}

// newClient returns a client that opens a new connection for every request. An engine that is
// stopping accepts no new connections and then stops its containers. Through a connection
// that is still open it might start another container, and that would fail or keep running
// without an engine.
func (c *Connection) newClient() (*client.Client, error) {
	return c.Dial(
		client.WithHTTPRequestHook(func(r *http.Request) error { r.Close = true; return nil }),
		client.WithHTTPResponseHook(func(r *http.Response) { c.answered(r.Header.Get("Api-Version")) }))
}

// Client returns the current client.
func (c *Connection) Client() *client.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

func (c *Connection) answered(version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if version == "" || version == c.version {
		return
	}
	if c.version != "" {
		if next, err := c.newClient(); err == nil { // host and options worked before
			c.current = next
		}
	}
	c.version = version
}

// Dial returns a new client of the same engine. Unlike Client, it keeps its connections open.
func (c *Connection) Dial(more ...client.Opt) (*client.Client, error) {
	cli, err := client.New(append(more, c.where...)...)
	return cli, Wrap("docker client", err)
}

// Close closes idle connections to the engine.
func (c *Connection) Close() error { return c.Client().Close() }

// Load has the engine load an archive of images.
func (c *Connection) Load(ctx context.Context, archive io.Reader) error {
	res, err := c.Client().ImageLoad(ctx, archive, client.ImageLoadWithQuiet(true))
	if err != nil {
		return err
	}
	defer res.Close()
	return CopyProgress(res, io.Discard)
}
