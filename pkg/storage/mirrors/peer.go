package mirrors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// peerRequest is the first message from the primary's daemon to the second's. It has one of Link, Whole, AsksTokens and
// AsksRoom. Daemons of version 0.6 send and answer the same messages.
type peerRequest struct {
	Volume, ID string
	Epoch      uint64
	Link       blockdev.Purpose `json:",omitempty"` // firstLink or blockdev.Leg; the connection goes to the copies' processes
	Size       int64            `json:",omitempty"`
	Resync     bool             `json:",omitempty"` // see firstLink
	Tokens     blockdev.Tokens  `json:",omitzero"`  // the primary's, with Resync
	AsksTokens bool             `json:",omitempty"`
	AsksRoom   bool             `json:",omitempty"`
	Whole      bool             `json:",omitempty"` // the join has filled and flushed the copy
}

// firstLink begins a join. Both the request and its response must have Resync: without it, the sender's process would
// use the connection for another protocol, that of version 0.4.
const firstLink blockdev.Purpose = "fill"

// purpose returns what the processes use the connection of a request with a Link for.
func (req *peerRequest) purpose() blockdev.Purpose {
	if req.Link == firstLink {
		return blockdev.Resync
	}
	return req.Link
}

// peerResponse answers a peerRequest.
type peerResponse struct {
	Refusal string
	Resync  bool            `json:",omitempty"` // see firstLink
	Tokens  blockdev.Tokens `json:",omitzero"`  // for AsksTokens
	Largest *int64          `json:",omitempty"` // for AsksRoom: the size that the copy could grow to
}

// The second copy's node may need long to reserve its disk. While flushes wait for it, the primary must stay alert.
const (
	inviteTimeout  = 30 * time.Second
	requestTimeout = 3 * time.Second
	maxMessage     = 8 << 10 // bytes
)

// askSecond sends a request to the second copy's node, and returns the response.
func (c *localCopy) askSecond(ctx context.Context, m *api.Mirror, req peerRequest) (res peerResponse, _ error) {
	conn, err := c.callSecond(ctx, m, req, &res)
	if err == nil {
		conn.Close()
	}
	return res, err
}

// callSecond is askSecond for a connection that goes on. The caller closes it.
func (c *localCopy) callSecond(ctx context.Context, m *api.Mirror, req peerRequest, res *peerResponse) (rpc.MirrorConn, error) {
	to := c.View().Nodes[m.Second.Node]
	if to == nil {
		return nil, errors.New("its node was removed")
	}
	invites := req.Link != ""
	limit := requestTimeout
	if invites {
		limit = inviteTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := c.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	go func() { // a node that is lost must not use up the limit
		wait.Until(ctx, c.ViewChanged, func() bool { return invites && !volume.IsReady(c.View(), to.ID) })
		cancel()
	}()
	req.Volume, req.ID, req.Epoch = m.Volume, m.ID, m.Epoch
	if err := exchange(ctx, conn, req, res); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// exchange sends a request, and reads its response. The connection is of no use after an error.
func exchange(ctx context.Context, conn rpc.MirrorConn, req peerRequest, res *peerResponse) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	err := send(conn, req)
	if err == nil {
		err = receive(conn, res)
	}
	inTime := stop()
	switch {
	case res.Refusal != "":
		return errors.New(res.Refusal)
	case err != nil || !inTime:
		return errors.New(fmt.Sprint("it does not answer: ", cmp.Or(err, ctx.Err()))) // as text: the cause's code must not count
	}
	return nil
}

// send writes one value and no newline, so the reader leaves nothing behind.
func send[T peerRequest | peerResponse](to io.Writer, value T) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = to.Write(data)
	return err
}

func receive[T peerRequest | peerResponse](from io.Reader, into *T) error {
	return json.NewDecoder(io.LimitReader(from, maxMessage)).Decode(into)
}

// passToProcess gives a connection to a copy's process, and closes the daemon's end.
func passToProcess(conn rpc.MirrorConn, v Copy, epoch uint64, purpose blockdev.Purpose) error {
	defer conn.Close()
	socket, key, err := conn.Detach()
	if err != nil {
		return err
	}
	defer socket.Close()
	return v.Link(epoch, purpose, socket, key)
}
