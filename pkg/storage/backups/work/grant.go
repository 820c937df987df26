package work

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	grantLife    = time.Minute
	baselineLife = 24 * time.Hour
)

// grants is the sending side's memory of moves. A restart loses it: the leader then grants again, and the next copy
// may compare more files.
type grants struct {
	mu        sync.Mutex
	open      map[string]grant         // by token
	baselines map[string]tree.Baseline // of the last complete copy, by volume
}

type grant struct {
	api.VolumeGrant
	at, expires time.Time
}

func (g *grants) add(next grant, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open == nil {
		g.open, g.baselines = map[string]grant{}, map[string]tree.Baseline{}
	}
	maps.DeleteFunc(g.open, func(_ string, old grant) bool { return now.After(old.expires) })
	maps.DeleteFunc(g.baselines, func(_ string, old tree.Baseline) bool { return now.Sub(old.Since) > baselineLife })
	next.expires = now.Add(grantLife)
	g.open[next.Token] = next
}

// take uses up the grant that a caller names.
func (g *grants) take(named *api.VolumeGrant, caller api.NodeID, now time.Time) (grant, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	found, ok := g.open[named.Token]
	if !ok || found.To != caller || found.Volume != named.Volume || now.After(found.expires) {
		return grant{}, api.Errorf(api.CodeDenied, "the permission to read volume %s is unknown, used or expired; start the move again", named.Volume)
	}
	delete(g.open, named.Token)
	return found, nil
}

// baseline returns what is known about the copy that a grant continues.
func (g *grants) baseline(of grant) tree.Baseline {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.baselines[of.Volume]
	if last.Since.Before(of.Since) {
		last = tree.Baseline{}
	}
	if !last.Since.Equal(of.Since) { // an equal time also has the reading of the monotonic clock
		last.Since = of.Since
	}
	return last
}

func (g *grants) copied(of grant, next tree.Baseline) {
	g.mu.Lock()
	defer g.mu.Unlock()
	next.Since = of.at
	g.baselines[of.Volume] = next
}

func (w *Worker) grantVolume(ctx context.Context, req *api.VolumeGrant) (*api.Granted, error) {
	if req.To == "" || req.Token == "" {
		return nil, api.Errorf(api.CodeInvalid, "the permission to read volume %s lacks a node or a token", req.Volume)
	}
	dir, err := w.sourcePath(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := tree.CheckRsync(ctx); err != nil {
		return nil, fmt.Errorf("node %s: %w", w.Hostname, err)
	}
	granted := &api.Granted{At: req.Since} // the service is down during a final copy, so that one does not wait for a Flush
	if !req.Final {
		if granted.Bytes, err = tree.Usage(ctx, dir); err != nil {
			return nil, err
		}
		if granted.At, err = tree.Flush(dir); err != nil {
			return nil, err
		}
	}
	w.grants.add(grant{VolumeGrant: *req, at: granted.At}, time.Now())
	return granted, nil
}

// sourcePath returns the directory of a granted volume. For a final copy, no container may write to the volume.
func (w *Worker) sourcePath(ctx context.Context, g *api.VolumeGrant) (string, error) {
	dir, err := w.Engine.VolumePath(ctx, g.Volume)
	if err != nil || !g.Final {
		return dir, err
	}
	users, err := w.Engine.VolumeUsers(ctx, []string{g.Volume})
	for _, user := range users {
		if user.Writes {
			return "", api.Errorf(api.CodeConflict, "container %s on node %s can still write to volume %s; stop the container first", user.Container, w.Hostname, g.Volume)
		}
	}
	return dir, err
}

// readVolume sends a volume. Only the token and the volume's name are taken from the caller's request.
func (w *Worker) readVolume(ctx context.Context, req *api.VolumeGrant, stream *rpc.Duplex) error {
	g, err := w.grants.take(req, rpc.CallerOf(ctx).Node, time.Now())
	if err != nil {
		return err
	}
	dir, err := w.sourcePath(ctx, &g.VolumeGrant)
	if err != nil {
		return err
	}
	next, err := tree.Send(ctx, dir, w.grants.baseline(g), g.Final, stream.Reader(), stream.Writer(api.FrameData))
	if ctx.Err() != nil {
		return api.Errorf(api.CodeUnavailable, "the daemon of node %s has ended the copy", w.Hostname)
	}
	if err != nil && (g.Final || !errors.Is(err, tree.ErrIncomplete)) {
		return err
	}
	if !g.Final {
		w.grants.copied(g, next)
	} else if _, err := w.sourcePath(ctx, &g.VolumeGrant); err != nil { // a container has started meanwhile
		return err
	}
	return stream.Send(&rpc.Frame{Kind: api.FrameEnd})
}
