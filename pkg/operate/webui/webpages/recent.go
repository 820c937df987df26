package webpages

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// askTime limits a call in the background.
	askTime = 20 * time.Second
	// maxAsking limits the calls in the background, which continue when their visitor has left.
	maxAsking = 32
	// forgetAfter is how long an answer is still shown after its refresh was due.
	forgetAfter = 30 * time.Second
)

// recent keeps the answers of calls that ask all nodes or are large. A node that has just died
// delays such a call for seconds, and no view may wait for that. All visitors share the answers:
// a view checks the role before it asks for an answer that viewers may not see.
type recent struct {
	mu      sync.Mutex
	answers map[string]*recentAnswer // by procedure and request
	asking  int
}

type recentAnswer struct {
	first  chan struct{} // closed after the first call
	asking bool
	at     time.Time     // of the last answer
	fresh  time.Duration // how long an answer needs no refresh
	value  any
	err    error
}

// errPending stands for an answer that has not arrived yet.
var errPending = errors.New("the nodes have not answered yet")

// lately returns the last answer to a request, and asks again in the background if that is older
// than fresh. It waits for a first answer only until the visit's deadline. The result is never nil,
// and must not be changed.
func lately[Req, Res any](v *visit, procedure api.UnaryCall[Req, Res], req *Req, fresh time.Duration) (*Res, error) {
	return latelyIn(v.ctx, v, procedure, req, fresh)
}

// latelyIn is lately with the values of another context.
func latelyIn[Req, Res any](ctx context.Context, v *visit, procedure api.UnaryCall[Req, Res], req *Req, fresh time.Duration) (*Res, error) {
	encoded, err := json.Marshal(req)
	if err != nil {
		return new(Res), err
	}
	a := v.recent.refresh(procedure.Path+string(encoded), fresh, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTime)
		defer cancel()
		return rpc.Do(ctx, v.client, procedure, req)
	})
	select {
	case <-a.first:
	case <-time.After(time.Until(v.deadline)):
	}
	v.recent.mu.Lock()
	defer v.recent.mu.Unlock()
	switch {
	case a.at.IsZero():
		v.incomplete = true
		return new(Res), errPending
	case a.err != nil:
		return new(Res), a.err
	}
	return a.value.(*Res), nil
}

// refresh returns the entry of a key, and starts ask if that is due.
func (r *recent) refresh(key string, fresh time.Duration, ask func() (any, error)) *recentAnswer {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.answers, func(_ string, a *recentAnswer) bool { return !a.asking && time.Since(a.at) > a.fresh+forgetAfter })
	if r.answers == nil {
		r.answers = make(map[string]*recentAnswer)
	}
	a := r.answers[key]
	if a == nil {
		a = &recentAnswer{first: make(chan struct{}), fresh: fresh}
		r.answers[key] = a
	}
	if a.asking || time.Since(a.at) < fresh && (a.err == nil || time.Since(a.at) < slowAge) || r.asking == maxAsking {
		return a
	}
	a.asking = true
	r.asking++
	go func() {
		value, err := ask()
		r.mu.Lock()
		defer r.mu.Unlock()
		if a.at.IsZero() {
			close(a.first)
		}
		a.asking, a.at, a.value, a.err = false, time.Now(), value, err
		r.asking--
	}()
	return a
}
