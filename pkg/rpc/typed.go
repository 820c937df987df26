package rpc

import (
	"context"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The functions in this file take a row of pkg/api's table, so the compiler checks requests, responses and
// handlers. The functions that they call take a path, and check nothing.

// Do calls a unary procedure. The daemon's errors are *api.Error; other errors are about the connection.
// Local and user clients repeat a call of a manager through changes of leader; a write still happens once.
func Do[Req, Res any](ctx context.Context, c *Client, call api.UnaryCall[Req, Res], req *Req) (*Res, error) {
	return Call[Req, Res](ctx, c, call.Path, req)
}

// Follow passes every response of a stream to each, until the stream or ctx ends or each returns an error.
// A stream that writes is repeated as Do repeats a call, so each may get a message twice. The caller opens other
// streams again itself; a user client then prefers another manager.
func Follow[Req, Res any](ctx context.Context, c *Client, call api.StreamCall[Req, Res], req *Req, each func(*Res) error) error {
	return Stream(ctx, c, call.Path, req, each)
}

// Download returns the bytes with which a procedure responds. The caller closes the reader.
func Download[Req any](ctx context.Context, c *Client, call api.DownloadCall[Req], req *Req) (io.ReadCloser, error) {
	return Content(ctx, c, call.Path, req)
}

// Send uploads bytes to a procedure.
func Send[Req any](ctx context.Context, c *Client, call api.UploadCall[Req], req *Req, content io.Reader) error {
	return Upload(ctx, c, call.Path, req, content)
}

// Open opens a two-way stream. The caller closes the stream. The stream has a connection of its own: data that waits
// there for a slow receiver delays no other call. A client with a tunnel is the exception.
func Open[Req any](ctx context.Context, c *Client, call api.DuplexCall[Req], req *Req) (*Duplex, error) {
	return OpenDuplex(ctx, c, call.Path, req)
}

// Serve adds the handler of a unary procedure.
func Serve[Req, Res any](m *Mux, call api.UnaryCall[Req, Res], fn func(context.Context, *Req) (*Res, error)) {
	Handle(m, call.Path, fn)
}

// ServeStream adds the handler of a stream. The client may read at any speed.
func ServeStream[Req, Res any](m *Mux, call api.StreamCall[Req, Res], fn func(context.Context, *Req, func(*Res) error) error) {
	HandleStream(m, call.Path, fn)
}

// ServeStreamWithin is ServeStream with a time limit for sending each response; 0: no limit. A slower client
// loses its stream.
func ServeStreamWithin[Req, Res any](m *Mux, call api.StreamCall[Req, Res], within time.Duration, fn func(context.Context, *Req, func(*Res) error) error) {
	HandleStreamWithin(m, call.Path, within, fn)
}

// ServeEncoded is ServeStreamWithin for a handler that encodes each Res itself.
func ServeEncoded[Req, Res any](m *Mux, call api.StreamCall[Req, Res], within time.Duration, fn func(context.Context, *Req, func(*Encoded) error) error) {
	HandleStreamWithin(m, call.Path, within, fn)
}

// ServeDownload adds a handler that responds with the bytes that open returns.
func ServeDownload[Req any](m *Mux, call api.DownloadCall[Req], open func(context.Context, *Req) (io.ReadCloser, error)) {
	HandleContent(m, call.Path, open)
}

// ServeUpload adds a handler that passes the bytes of a request to take.
func ServeUpload[Req any](m *Mux, call api.UploadCall[Req], take func(context.Context, *Req, io.Reader) error) {
	HandleUpload(m, call.Path, take)
}

// ServeDuplex adds the handler of a two-way stream. The stream ends when fn returns. The context ends when the client
// is gone.
func ServeDuplex[Req any](m *Mux, call api.DuplexCall[Req], fn func(context.Context, *Req, *Duplex) error) {
	HandleDuplex(m, call.Path, fn)
}
