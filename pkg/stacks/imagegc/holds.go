package imagegc

import (
	"slices"
	"sync"
	"time"
)

// holdLimit is how long an image may wait for its deploy, such as during the builds of other services.
const holdLimit = time.Hour

// holds protects the images that a deploy is about to use, until the state names them.
type holds struct {
	mu  sync.Mutex
	all []*hold
}

type hold struct {
	keys  []string
	until time.Time
	build bool
}

// build holds a built image until the end of a deploy that uses it.
func (h *holds) build(id string, now time.Time) {
	h.add(&hold{keys: []string{id}, until: now.Add(holdLimit), build: true})
}

// deploy holds the images of a deploy until release is called.
func (h *holds) deploy(keys []string, now time.Time) (release func()) {
	own := &hold{keys: keys, until: now.Add(holdLimit)}
	h.add(own)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.all = slices.DeleteFunc(h.all, func(o *hold) bool { return o == own || o.build && slices.Contains(keys, o.keys[0]) })
	}
}

func (h *holds) add(next *hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all = append(h.all, next)
}

// keys returns the keys of the held images.
func (h *holds) keys(now time.Time) (keys []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all = slices.DeleteFunc(h.all, func(o *hold) bool { return now.After(o.until) })
	for _, o := range h.all {
		keys = append(keys, o.keys...)
	}
	return keys
}
