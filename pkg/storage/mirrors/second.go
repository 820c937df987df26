package mirrors

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// ServeMirror implements rpc.MirrorServer.
func (k *Keeper) ServeMirror(ctx context.Context, from api.NodeID, conn rpc.MirrorConn) {
	var req peerRequest
	_ = conn.SetDeadline(time.Now().Add(inviteTimeout))
	if err := receive(conn, &req); err != nil {
		return
	}
	if req.AsksTokens {
		_ = send(conn, peerResponse{Tokens: k.tokensOf(&req)})
		return
	}
	if req.AsksRoom {
		_ = send(conn, peerResponse{Largest: k.largestCopy(req.Volume)})
		return
	}
	c, err := k.awaitCopy(ctx, from, &req)
	if err == nil {
		err = c.handleRequest(ctx, from, &req)
	}
	if err != nil {
		_ = send(conn, peerResponse{Refusal: err.Error()})
		return
	}
	_ = conn.SetDeadline(time.Time{})
	if err := c.serveConnection(conn, &req); err != nil && ctx.Err() == nil {
		k.Log.Warn("cannot serve the primary of a mirror", "volume", req.Volume, "err", err)
	}
}

// tokensOf returns the tokens of the node's whole copy of a mirror, or none. It waits neither for the view nor for a step.
func (k *Keeper) tokensOf(req *peerRequest) blockdev.Tokens {
	if !isDirectoryName(req.Volume) {
		return blockdev.Tokens{}
	}
	v := k.Machine.Volume(req.Volume)
	if note, _ := v.Note(); note.ID != req.ID || !note.Whole {
		return blockdev.Tokens{}
	}
	return v.Tokens()
}

// isSecondFor reports whether a record has this node as the second copy of a request's sender. m may be nil.
func (k *Keeper) isSecondFor(m *api.Mirror, from api.NodeID, req *peerRequest) bool {
	if m == nil || m.ID != req.ID || m.Epoch != req.Epoch {
		return false
	}
	return m.Primary.Node == from && m.Second.Node == k.Node
}

// awaitCopy returns the copy that a request is for. The view may lag, and a step may have to retire an older copy first.
func (k *Keeper) awaitCopy(ctx context.Context, from api.NodeID, req *peerRequest) (*localCopy, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var c *localCopy
	isReady := func() bool {
		k.mu.Lock()
		c = k.copies[req.Volume]
		k.mu.Unlock()
		if c == nil {
			return false
		}
		m, _ := api.Mirrors.Get(k.View(), req.Volume)
		note, _ := c.Note() // handleRequest reports both errors
		return k.isSecondFor(m, from, req) && !mustRetire(m, false, note)
	}
	if !wait.Poll(ctx, stepInterval/10, isReady) {
		return nil, errors.New("it does not know yet that it gets the second copy")
	}
	return c, nil
}

// handleRequest changes the copy as a request asks, if the record has this node as the sender's second copy.
func (c *localCopy) handleRequest(ctx context.Context, from api.NodeID, req *peerRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, phase, err := c.record()
	if err != nil {
		return err
	}
	note, err := c.Note()
	if err != nil {
		return err
	}
	beginsJoin := req.Link == firstLink
	isLate := beginsJoin && note.Epoch >= req.Epoch
	switch {
	case !c.isSecondFor(m, from, req), phase == volume.PhaseInDoubt, isLate:
		return errors.New("the mirror has changed")
	case beginsJoin && !req.Resync:
		return errors.New("the primary's mirror process is from version 0.4: upgrade the primary's node")
	case beginsJoin:
		return c.beginJoin(ctx, m, note, req)
	case note.Epoch != req.Epoch || note.Primary:
		return errors.New("its copy has changed")
	case req.Whole:
		note.Whole = true
		return c.SetNote(note)
	case req.Link != blockdev.Leg:
		return errors.New("it does not know this request")
	}
	return nil
}

// serveConnection accepts a request, and gives the connection of a link to the copy's process.
func (c *localCopy) serveConnection(conn rpc.MirrorConn, req *peerRequest) error {
	if err := send(conn, peerResponse{Resync: req.Resync}); err != nil {
		return err
	}
	if req.Link == "" {
		return nil
	}
	return passToProcess(conn, c.Copy, req.Epoch, req.purpose())
}

// stepDown unmounts the volume on a node that was the primary.
func (c *localCopy) stepDown(ctx context.Context, note api.MirrorCopy) error {
	if !note.Primary {
		if c.primary.hasMountPoint {
			c.dropMountPoint(ctx)
		}
		return nil
	}
	if err := c.unmount(ctx, note); err != nil {
		return err
	}
	c.dropMountPoint(ctx)
	note.Primary = false
	return c.SetNote(note)
}

// dropMountPoint only logs an error: no task can start with the volume that stays.
func (c *localCopy) dropMountPoint(ctx context.Context) {
	c.primary.hasMountPoint = false
	if err := c.removeMountPoint(ctx); err != nil {
		c.Log.Warn("cannot remove the engine's volume of a mirror", "volume", c.Name, "err", err)
	}
}

// stepAsOther takes the next step of a node that is not the primary, or of any node while the copies are dropped.
func (c *localCopy) stepAsOther(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	err := c.tidyUp(ctx, m, note)
	if m.Order == api.MirrorDrop && m.Second.Node == c.Node {
		// Also after an error: tasks do not wait for a broken disk, and what stays there is retired later.
		_, err = c.propose(ctx, m, volume.Proposal{Kind: volume.End})
		return err
	}
	if err != nil {
		return err
	}
	if c.hasRemovedPrimary(m) {
		return c.unmount(ctx, api.MirrorCopy{})
	}
	if c.watchesLink(m) {
		return c.checkLink(ctx, m)
	}
	if volume.MayRejoin(c.View(), m, c.Node, note) && c.Size() > 0 {
		_, err = c.propose(ctx, m, volume.Proposal{Kind: volume.Rejoin, Copy: note})
	}
	return err
}

// hasRemovedPrimary reports whether this node has the second copy of a node that has left the cluster. Its link must
// end also if the copy cannot take over: the removed machine could still read and write the copy.
func (c *localCopy) hasRemovedPrimary(m *api.Mirror) bool {
	return m.Second.Node == c.Node && c.View().Nodes[m.Primary.Node] == nil
}

// tidyUp ends the mount of a former primary, and deletes a copy that is no longer needed.
func (c *localCopy) tidyUp(ctx context.Context, m *api.Mirror, note api.MirrorCopy) error {
	if err := c.stepDown(ctx, note); err != nil {
		return err
	}
	if !c.mustDelete(m, note) {
		return nil
	}
	if err := c.unmount(ctx, api.MirrorCopy{}); err != nil {
		return err
	}
	return c.Remove()
}

// mustDelete reports whether the leader has ordered the node's copy dropped, or two other copies are current.
func (c *localCopy) mustDelete(m *api.Mirror, note api.MirrorCopy) bool {
	drops := m.Order == api.MirrorDrop
	if m.Second.Node == c.Node {
		return drops
	}
	if note.ID == "" {
		return false
	}
	// A promotion raises Epoch, but both copies stay current. One of them may be this node's, under the machine's former ID.
	isStale := m.Current && note.Epoch < m.Since
	return drops || isStale
}
