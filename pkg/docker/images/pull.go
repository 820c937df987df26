package images

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// pullStall is how long a pull may show no progress before other nodes stop waiting for it.
const pullStall = 10 * time.Second

// pullSilence is how long all pulls of a node may show no progress before one is ended: an engine waits for ever for a
// download that hangs. The time grows for each image, because a caching proxy is silent until it has a whole layer.
var pullSilence = wait.Backoff{First: 30 * time.Second, Last: 15 * time.Minute, Factor: 2}

// pulls has the pulls that are under way.
type pulls struct {
	mu       sync.Mutex
	advanced map[*pull]time.Time
	last     time.Time      // the last progress of any pull, since an engine queues the layers of all
	stalls   map[string]int // how many pulls of an image have been ended in a row
}

type pull struct{ ref string }

// advancing reports whether a pull of NAME@DIGEST has made progress lately.
func (p *pulls) advancing(ref string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for other, last := range p.advanced {
		if other.ref == fullDigest(ref) && now.Sub(last) < pullStall {
			return true
		}
	}
	return false
}

// watch runs a pull, which calls advance at each progress. It ends one that stalls, with api.ErrPullStalled.
func (p *pulls) watch(ctx context.Context, ref string, run func(ctx context.Context, advance func()) error) error {
	this, began := &pull{fullDigest(ref)}, time.Now()
	limit := p.begin(this)
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() {
		if wait.Poll(ctx, time.Second, func() bool { return min(time.Since(began), p.silence()) >= limit }) {
			end(fmt.Errorf("%w for %v", api.ErrPullStalled, limit))
		}
	}()
	err := run(ctx, func() { p.advance(this) })
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, api.ErrPullStalled) {
		err = cause
	}
	p.end(this, errors.Is(err, api.ErrPullStalled))
	return err
}

// begin enters a pull, and returns how long it may be silent.
func (p *pulls) begin(this *pull) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.advanced == nil {
		p.advanced, p.stalls = map[*pull]time.Time{}, map[string]int{}
	}
	p.advanced[this] = time.Now()
	return pullSilence.After(p.stalls[this.ref] + 1)
}

func (p *pulls) advance(this *pull) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
	p.advanced[this] = p.last
}

func (p *pulls) silence() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.last)
}

func (p *pulls) end(this *pull, hasStalled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.advanced, this)
	if hasStalled {
		p.stalls[this.ref]++
	} else {
		delete(p.stalls, this.ref)
	}
}

// pull pulls an image from its registry.
func (i *Store) pull(ctx context.Context, ref string, credentials *api.RegistryAuth) error {
	err := i.pulls.watch(ctx, ref, func(ctx context.Context, advance func()) error {
		return withOrWithout(credentials, func(auth string) error { return i.pullAs(ctx, ref, auth, advance) })
	})
	return registryError("pull image "+ref, err, credentials)
}

// pullAs pulls an image with an encoded login, and calls advance at each progress.
func (i *Store) pullAs(ctx context.Context, ref, auth string, advance func()) error {
	res, err := i.cli().ImagePull(ctx, ref, client.ImagePullOptions{RegistryAuth: auth})
	if err != nil {
		return err
	}
	defer res.Close()
	type step struct {
		status string
		bytes  int64
	}
	layers := make(map[string]step) // with containerd's image store, a pull that hangs repeats its messages
	for m, err := range res.JSONMessages(ctx) {
		if err == nil && m.Error != nil {
			err = m.Error
		}
		if err != nil {
			return err
		}
		now := step{status: m.Status}
		if m.Progress != nil {
			now.bytes = m.Progress.Current
		}
		if layers[m.ID] != now {
			layers[m.ID] = now
			advance()
		}
	}
	return nil
}
