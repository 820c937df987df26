package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"connectrpc.com/connect"

	"github.com/orch-dev/orch/pkg/api"
)

// idleTime is how long an unused connection stays open.
const idleTime = 90 * time.Second

// Client calls one daemon.
type Client struct {
	http *http.Client
	dial func(context.Context) (net.Conn, error)
	// maxAnswer limits an answer's messages, in bytes. 0: no limit, for managers, which are
	// trusted and may have a large state.
	maxAnswer int
	// shared: two-way streams use the connection of the other calls.
	shared bool
}

func (c *Client) options() []connect.ClientOption {
	return []connect.ClientOption{connect.WithCodec(codec{}), connect.WithReadMaxBytes(c.maxAnswer), connect.WithAcceptCompression("gzip", nil, nil)}
}

// NewLocalClient returns a client of the daemon at a unix socket.
func NewLocalClient(socket string) *Client {
	return newClient(func(ctx context.Context) (net.Conn, error) {
		var d net.Dialer
		conn, err := d.DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, fmt.Errorf("no orch daemon answers on %s (is `orch daemon` running? may you use the socket? on a laptop, start with `orch cluster create` or `orch context`): %w", socket, err)
		}
		return conn, nil
	})
}

// newClient returns an HTTP/2 client. dial adds TLS where needed.
func newClient(dial func(context.Context) (net.Conn, error)) *Client {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return &Client{dial: dial, http: &http.Client{Transport: &http.Transport{
		DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		Protocols:       protocols,
		HTTP2:           pings,
		IdleConnTimeout: idleTime,
	}}}
}

// pings detect on both sides that the other machine is down.
var pings = &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 2 * time.Second}

// Close drops the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

const baseURL = "http://orch"

// Call calls a unary procedure. The daemon's errors are *api.Error; other errors are about the
// connection.
func Call[Req, Res any](ctx context.Context, c *Client, procedure string, req *Req) (*Res, error) {
	client := connect.NewClient[Req, Res](c.http, baseURL+procedure, c.options()...)
	request := connect.NewRequest(req)
	setRead(ctx, request.Header())
	setAuthor(ctx, request.Header())
	res, err := client.CallUnary(ctx, request)
	if err != nil {
		return nil, clientError(err)
	}
	return res.Msg, nil
}

// Stream calls a streaming procedure and passes every message to each, until the stream or ctx
// ends or each returns an error.
func Stream[Req, Res any](ctx context.Context, c *Client, procedure string, req *Req, each func(*Res) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client := connect.NewClient[Req, Res](c.http, baseURL+procedure, c.options()...)
	request := connect.NewRequest(req)
	setRead(ctx, request.Header())
	stream, err := client.CallServerStream(ctx, request)
	if err != nil {
		return clientError(err)
	}
	defer func() { cancel(); _ = stream.Close() }()
	begun := false
	for stream.Receive() {
		begun = true
		if err := each(stream.Msg()); err != nil {
			return err
		}
	}
	err = clientError(stream.Err())
	var answered *api.Error
	if err != nil && begun && ctx.Err() == nil && !errors.As(err, &answered) {
		return fmt.Errorf("lost the connection to the daemon: %w", err)
	}
	return err
}

// clientError removes the HTTP client's wrapping from an error.
func clientError(err error) error {
	if err == nil {
		return nil
	}
	err = fromWire(err)
	var answered *api.Error
	var request *url.Error
	switch {
	case errors.As(err, &answered):
		return answered
	case errors.As(err, &request):
		return request.Err
	}
	return err
}
