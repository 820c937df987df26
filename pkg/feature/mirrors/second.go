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
	"github.com/orch-dev/orch/pkg/mirror"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/volume"
	"github.com/orch-dev/orch/pkg/wait"
)

// visit is the first message from the primary's daemon to the second's. It has one of Link, Whole and Compare.
type visit struct {
	Volume, ID string
	Epoch      uint64
	Link       mirror.Purpose `json:",omitempty"` // the connection goes to the copies' processes; Fill begins the join
	Size       int64          `json:",omitempty"`
	Whole      bool           `json:",omitempty"` // the join has filled and flushed the copy
	Compare    bool           `json:",omitempty"` // the connection goes on with mirror.Volume.Compare
}

// reply answers a visit.
type reply struct{ Refusal string }

// The second copy's node may need long to reserve its disk. While flushes wait for it, the primary must stay alert.
const (
	inviteTimeout = 30 * time.Second
	visitTimeout  = 3 * time.Second
	maxVisit      = 8 << 10
)

// call makes a visit. The caller closes the connection.
func (c *kept) call(ctx context.Context, m *api.Mirror, v visit) (rpc.MirrorConn, error) {
	limit, to := visitTimeout, c.View().Nodes[m.Second.Node]
	if to == nil {
		return nil, errors.New("its node was removed")
	}
	if v.Link != "" {
		limit = inviteTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := c.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	go func() { // a node that is lost must not use up the limit
		wait.Until(ctx, c.ViewChanged, func() bool { return v.Link != "" && !volume.IsReady(c.View(), to.ID) })
		cancel()
	}()
	keep := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	v.Volume, v.ID, v.Epoch = m.Volume, m.ID, m.Epoch
	var r reply
	if err = send(conn, v); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxVisit)).Decode(&r)
	}
	if !keep() || err != nil || r.Refusal != "" {
		conn.Close()
		return nil, errors.New(cmp.Or(r.Refusal, fmt.Sprint("it does not answer: ", cmp.Or(err, ctx.Err()))))
	}
	return conn, nil
}

// send writes one value and no newline, so the reader leaves nothing behind.
func send[T visit | reply](to io.Writer, value T) error {
	data, err := json.Marshal(value)
	if err == nil {
		_, err = to.Write(data)
	}
	return err
}

// passOn gives a connection to a copy's process.
func passOn(conn rpc.MirrorConn, v Copy, epoch uint64, purpose mirror.Purpose) error {
	defer conn.Close()
	socket, key, err := conn.Detach()
	if err != nil {
		return err
	}
	defer socket.Close()
	return v.Link(epoch, purpose, socket, key)
}

// ServeMirror implements rpc.MirrorServer.
func (k *Keeper) ServeMirror(ctx context.Context, from api.NodeID, conn rpc.MirrorConn) {
	var v visit
	_ = conn.SetDeadline(time.Now().Add(inviteTimeout))
	if json.NewDecoder(io.LimitReader(conn, maxVisit)).Decode(&v) != nil {
		return
	}
	c, err := k.welcome(ctx, from, &v)
	if err != nil {
		_ = send(conn, reply{err.Error()})
		return
	}
	_ = conn.SetDeadline(time.Time{})
	switch err = send(conn, reply{}); {
	case err != nil:
	case v.Link != "":
		err = passOn(conn, c.Copy, v.Epoch, v.Link)
	case v.Compare:
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		err = c.ServeSums(conn)
	}
	if err != nil && ctx.Err() == nil {
		k.Log.Warn("cannot serve the primary of a mirror", "volume", v.Volume, "err", err)
	}
}

// welcome does what a visit asks for, if the record has this node as the caller's second copy.
func (k *Keeper) welcome(ctx context.Context, from api.NodeID, v *visit) (c *kept, _ error) {
	isFor := func(m *api.Mirror) bool {
		return m != nil && m.ID == v.ID && m.Epoch == v.Epoch && m.Primary.Node == from && m.Second.Node == k.Node
	}
	behind, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	if !wait.Poll(behind, look/10, func() bool { // the view may lag, and a step may have to retire an older copy
		k.mu.Lock()
		c = k.copies[v.Volume]
		k.mu.Unlock()
		if c == nil {
			return false
		}
		m, _ := api.Mirrors.Get(k.View(), v.Volume)
		note, _ := c.Note()
		return isFor(m) && (note.ID == "" || note.ID == m.ID && (note.Cluster == m.Cluster || note.Epoch <= m.Base))
	}) {
		return nil, errors.New("it does not know yet that it gets the second copy")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m, inDoubt, err := c.record()
	note, errNote := c.Note()
	switch {
	case err != nil || errNote != nil:
		return nil, errors.Join(err, errNote)
	case !isFor(m) || inDoubt || v.Link == mirror.Fill && note.Epoch >= v.Epoch:
		return nil, errors.New("the mirror has changed")
	case v.Link == mirror.Fill:
		return c, c.beginJoin(ctx, m, note, v.Size)
	case note.Epoch != v.Epoch || note.Primary:
		return nil, errors.New("its copy has changed")
	case v.Whole:
		note.Whole = true
		return c, c.SetNote(note)
	}
	return c, nil
}

// beginJoin gives up the node's copy. The note says so before the first write.
func (c *kept) beginJoin(ctx context.Context, m *api.Mirror, old api.MirrorCopy, size int64) error {
	if err := errors.Join(c.unmount(ctx, old), c.stepDown(ctx, old)); err != nil {
		return err
	}
	if err := c.SetNote(api.MirrorCopy{ID: m.ID, Cluster: m.Cluster, Epoch: m.Epoch}); err != nil {
		return err
	}
	if err := c.Reserve(size); err != nil {
		return err
	}
	return c.Copy.Start(ctx, mirror.Config{Epoch: m.Epoch})
}

// stepDown unmounts the volume on a node that was the primary.
func (c *kept) stepDown(ctx context.Context, note api.MirrorCopy) error {
	if !note.Primary {
		return nil
	}
	if err := c.unmount(ctx, note); err != nil {
		return err
	}
	if err := c.removeShell(ctx); err != nil { // no task can start with it
		c.Log.Warn("cannot remove the engine's volume of a mirror", "volume", c.Name, "err", err)
	}
	note.Primary = false
	return c.SetNote(note)
}

// follow takes the next step of a node that is not the primary. It deletes a stale copy once two others are current.
func (c *kept) follow(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	isSecond, err := m.Second.Node == c.Node, c.stepDown(ctx, note)
	if err == nil && (note.ID != "" || isSecond) && (m.Order == api.MirrorDrop || m.Current && !isSecond && note.Epoch < m.Epoch) {
		if err = c.unmount(ctx, api.MirrorCopy{}); err == nil {
			err = c.Remove()
		}
	}
	if m.Order == api.MirrorDrop && isSecond { // tasks do not wait for a broken disk: what stays there is retired later
		_, err = c.propose(ctx, m, volume.Proposal{Kind: volume.End})
	}
	return err
}
