package mirrors

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
)

const (
	// supplyPause separates two looks at the state.
	supplyPause = time.Second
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
	deliver  func(context.Context, *api.Node, feature.FetchImage) (lacks string, err error)
}

func (deliver DeliverImage) supply(ctx context.Context, m *feature.Manager) {
	s := &supplier{snapshot: m.Replica.Snapshot, changed: m.Replica.Changed, commit: m.Replica.CommitPlan}
	s.deliver = func(ctx context.Context, to *api.Node, image feature.FetchImage) (string, error) {
		return deliver(ctx, m, to, image)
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
		image := work.image.Load()
		lacks, err := s.deliver(ctx, image.node, feature.FetchImage{Image: image.spec.Image, Pin: image.spec.Pin, Auth: image.spec.RegistryAuth, Untagged: image.isOld})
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
