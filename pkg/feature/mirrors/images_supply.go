package mirrors

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/wait"
)

const (
	// supplyPause separates two looks at the state, and two questions about another node's pull.
	supplyPause = time.Second
	// supplyTimeout limits one attempt. The next attempt keeps the layers that have arrived.
	supplyTimeout = 15 * time.Minute
	// supplyAgain is how soon a node gets an image back that a user has removed.
	supplyAgain = time.Minute
	// toleratedFailures in a row are no problem: after a deploy, no other node may have the image yet.
	toleratedFailures = 2
)

var supplyRetries = wait.Backoff{First: 2 * time.Second, Last: supplyAgain, Factor: 2}

// supplier is the leader's part of NewImages.
type supplier struct {
	snapshot func() *api.Snapshot
	changed  func() <-chan struct{}
	commit   func(context.Context, func(*api.Snapshot) ([]api.Change, error)) (api.Index, error)
	sources  func(ctx context.Context, to *api.Node, spec *api.TaskSpec, pullFailed bool) *api.ImageSources
	fetch    func(context.Context, *api.Node, *fetchRequest) (*fetchResponse, error)
}

func supplyImages(ctx context.Context, m *feature.Manager) {
	s := &supplier{snapshot: m.Replica.Snapshot, changed: m.Replica.Changed, commit: m.Replica.CommitPlan, sources: m.ImageSources}
	s.fetch = func(ctx context.Context, n *api.Node, req *fetchRequest) (*fetchResponse, error) {
		return rpc.Do(ctx, m.Peers.Node(n), callFetchImage, req)
	}
	s.run(ctx)
}

// supply is the work for one wanted image.
type supply struct {
	image atomic.Pointer[wantedImage] // credentials and addresses may change
	end   context.CancelFunc
}

// run keeps one goroutine for each wanted image, until ctx ends. So a pull that hangs delays no other.
func (s *supplier) run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	supplies := map[string]*supply{}
	wait.Until(ctx, s.changed, func() bool {
		wanted := wantedImages(s.snapshot())
		for id, old := range supplies {
			if _, has := wanted[id]; !has {
				old.end()
				delete(supplies, id)
			}
		}
		for id, image := range wanted {
			if old := supplies[id]; old != nil {
				old.image.Store(&image)
				continue
			}
			working, end := context.WithCancel(ctx)
			next := &supply{end: end}
			next.image.Store(&image)
			supplies[id] = next
			loops.Go(func() { s.keep(working, id, next) })
		}
		return !wait.Sleep(ctx, supplyPause)
	})
}

// keep sees to it that a node has an image, and keeps the record of its fault up to date, until ctx ends.
func (s *supplier) keep(ctx context.Context, id string, work *supply) {
	for failures := 0; ; {
		lacks, err := s.attempt(ctx, work.image.Load())
		pause := supplyAgain
		switch {
		case err != nil: // the node or its engine is away, which is a problem of its own
			pause = supplyRetries.First
		case lacks == "":
			failures = 0
			s.record(ctx, id, "")
		default:
			failures++
			pause = supplyRetries.After(failures)
			if failures > toleratedFailures {
				s.record(ctx, id, lacks)
			}
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// record stores why a node lacks an image, or deletes the record. After an error, the next attempt does that.
func (s *supplier) record(ctx context.Context, id, lacks string) {
	if lacks == "" && imageFaults.Encoded(s.snapshot())[id] == nil {
		return
	}
	_, _ = s.commit(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if lacks == "" {
			return imageFaults.Delete(snap, id), nil
		}
		return imageFaults.Put(snap, id, &imageFault{Why: lacks})
	})
}

// attempt returns why a node lacks an image after one try; "" if it has the image. It fails if the node does not answer.
func (s *supplier) attempt(ctx context.Context, image *wantedImage) (lacks string, _ error) {
	limited, cancel := context.WithTimeout(ctx, supplyTimeout)
	defer cancel()
	lacks, err := s.deliver(limited, image)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Sprintf("it has not arrived within %v", supplyTimeout), nil
	}
	return lacks, err
}

// deliver takes the steps of a task's node: a copy from a trusted node, a pull, and then a copy from any node.
// The node gets the credentials only for the pull.
func (s *supplier) deliver(ctx context.Context, image *wantedImage) (lacks string, err error) {
	spec := &image.spec
	ask := func(req fetchRequest) (done bool) {
		req.Image, req.Pin, req.Untagged = spec.Image, spec.Pin, image.isOld
		var res *fetchResponse
		if res, err = s.fetch(ctx, image.node, &req); err != nil {
			return true
		}
		lacks = res.Lacks
		return lacks == ""
	}
	if ask(fetchRequest{}) {
		return lacks, err
	}
	if spec.Pin.Digest != "" {
		if from := s.awaitPuller(ctx, image); len(from.Nodes) > 0 && ask(fetchRequest{From: from}) {
			return lacks, err
		}
	}
	why := "no node that is up has it"
	if isBuilt := spec.Pin.ID != "" && spec.Pin.Digest == ""; !isBuilt {
		if ask(fetchRequest{Pull: true, Auth: spec.RegistryAuth}) {
			return lacks, err
		}
		why = lacks
	}
	from := s.sources(ctx, image.node, spec, true)
	if len(from.Nodes) == 0 {
		return why, nil
	}
	ask(fetchRequest{From: from})
	return lacks, err
}

// awaitPuller returns the trusted sources of a registry's image, as soon as no other node has the turn to pull it.
func (s *supplier) awaitPuller(ctx context.Context, image *wantedImage) (from *api.ImageSources) {
	wait.Poll(ctx, supplyPause, func() bool {
		from = s.sources(ctx, image.node, &image.spec, false)
		return from.Puller == ""
	})
	return from
}
