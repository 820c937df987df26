package work

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/rpc"
)

const pullReportInterval = 500 * time.Millisecond

func (w *Worker) pullVolume(ctx context.Context, req *api.PullVolumeRequest, send func(*api.Progress) error) error {
	if !strings.HasPrefix(req.Scratch, api.ScratchPrefix) {
		return api.Errorf(api.CodeInvalid, "volume %s is not a scratch volume", req.Scratch)
	}
	view := w.View()
	if view == nil || view.Nodes[req.From] == nil {
		return api.Errorf(api.CodeUnavailable, "node %s does not know node %s; try again", w.Hostname, req.From)
	}
	from := view.Nodes[req.From]
	if err := tree.CheckRsync(ctx); err != nil {
		return fmt.Errorf("node %s: %w", w.Hostname, err)
	}
	_, release, err := w.claims.Start(ctx, req.Scratch)
	if err != nil {
		return err
	}
	defer release()
	dir, err := w.scratchWithRoom(ctx, req)
	if err != nil {
		return fmt.Errorf("node %s: %w", w.Hostname, err)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var received byteCounter
	result := make(chan error)
	go func() { result <- w.receiveVolume(ctx, from, &req.Grant, dir, &received) }()
	progress := api.Progress{Step: fmt.Sprintf("copying %s from %s", req.Grant.Volume, from.Hostname), Total: req.Bytes}
	ticker := time.NewTicker(pullReportInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if progress.Done = received.Load(); req.Bytes > 0 {
				progress.Done = min(progress.Done, req.Bytes)
			}
			if send(&progress) != nil {
				cancel()
			}
		case err := <-result:
			if ctx.Err() != nil {
				err = api.Errorf(api.CodeUnavailable, "the daemon of node %s has ended the copy", w.Hostname)
			}
			if err != nil {
				return fmt.Errorf("copy volume %s from node %s to node %s: %w", req.Grant.Volume, from.Hostname, w.Hostname, err)
			}
			if progress.Done = req.Bytes; req.Bytes == 0 {
				progress.Done = received.Load()
			}
			return send(&progress)
		}
	}
}

// scratchWithRoom returns the directory of the scratch volume, if the disk has room for the rest of the copy.
func (w *Worker) scratchWithRoom(ctx context.Context, req *api.PullVolumeRequest) (string, error) {
	dir, err := w.Engine.VolumePath(ctx, req.Scratch)
	if api.CodeOf(err) == api.CodeNotFound {
		if err := tree.CheckRoom(w.volumesDir(), req.Bytes); err != nil {
			return "", err
		}
		return w.Engine.CreateVolume(ctx, req.Scratch, "", nil)
	}
	if err != nil || tree.CheckRoom(dir, req.Bytes) == nil {
		return dir, err
	}
	present, err := tree.Usage(ctx, dir)
	if err != nil {
		return "", err
	}
	return dir, tree.CheckRoom(dir, req.Bytes-present)
}

func (w *Worker) receiveVolume(ctx context.Context, from *api.Node, g *api.VolumeGrant, dir string, received io.Writer) error {
	stream, err := rpc.Open(ctx, w.Peers.Node(from), api.CallReadVolume, g)
	if err != nil {
		return unlessAnswered(err)
	}
	defer stream.Close()
	finished := func() { _ = stream.Send(&rpc.Frame{Kind: api.FrameEnd}) } // the reader gets the stream's error
	err = tree.Receive(ctx, dir, g.Final, io.TeeReader(peerReader{stream.Reader()}, received), stream.Writer(api.FrameData), finished)
	if err != nil && (g.Final || !errors.Is(err, tree.ErrIncomplete)) {
		return err
	}
	// After a first copy this leaves little to sync while the service is down.
	return tree.Sync(dir)
}

// unlessAnswered gives an error of the connection the code that allows another attempt.
func unlessAnswered(err error) error {
	if _, answered := errors.AsType[*api.Error](err); answered || err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return api.Errorf(api.CodeUnavailable, "the connection between the nodes failed: %v", err)
}

type peerReader struct{ from io.Reader }

func (r peerReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	return n, unlessAnswered(err)
}

type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}
