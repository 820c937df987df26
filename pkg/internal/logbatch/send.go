package logbatch

import (
	"cmp"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// A batch is full with this much output, or with this many chunks. A stream holds two batches at most.
const (
	fullBytes  = 64 << 10
	fullChunks = 1024
)

// Pace says when a batch leaves. No pace has a timer.
type Pace int

const (
	// AtOnce sends all chunks that wait, as soon as the previous message has left.
	AtOnce Pace = iota
	// WhenFull sends only full batches, and the rest at the end. It suits a source that never pauses.
	WhenFull
)

// Send runs read, and sends its chunks in order: in batches if the options ask for them. It returns when all are sent,
// also if read fails. read may reuse a chunk, and has to wait while the receiver is slow.
func Send(options api.LogOptions, pace Pace, send func(*api.LogChunk) error, read func(add func(*api.LogChunk) error) error) error {
	if !options.Batches {
		return read(send)
	}
	q := &queue{pace: pace}
	q.changed.L = &q.mu
	sent := make(chan error)
	go func() { sent <- q.sendAll(send) }()
	err := read(q.add)
	q.close()
	return cmp.Or(err, <-sent)
}

// queue has the chunks that wait for the next message.
type queue struct {
	pace Pace

	mu      sync.Mutex
	changed sync.Cond
	waiting packer
	closed  bool
	err     error // why nothing more is sent
}

func (q *queue) isFull() bool {
	return len(q.waiting.batch.Data) >= fullBytes || len(q.waiting.batch.Sizes) >= fullChunks
}

func (q *queue) isDue() bool {
	if q.pace == WhenFull {
		return q.isFull()
	}
	return len(q.waiting.batch.Sizes) > 0
}

// add waits for room, and adds a chunk.
func (q *queue) add(chunk *api.LogChunk) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.err == nil && q.isFull() {
		q.changed.Wait()
	}
	if q.err != nil {
		return q.err
	}
	q.waiting.add(chunk)
	if q.isDue() {
		q.changed.Broadcast()
	}
	return nil
}

// take waits until a batch is due. It returns nil after the last one.
func (q *queue) take() *api.LogBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && !q.isDue() {
		q.changed.Wait()
	}
	batch := q.waiting.batch
	if len(batch.Sizes) == 0 {
		return nil
	}
	q.waiting = packer{batch: api.LogBatch{Data: make([]byte, 0, len(batch.Data))}} // the next batch is likely as large
	q.changed.Broadcast()
	return &batch
}

func (q *queue) sendAll(send func(*api.LogChunk) error) error {
	for batch := q.take(); batch != nil; batch = q.take() {
		if err := send(&api.LogChunk{Batch: batch}); err != nil {
			q.fail(err)
			return err
		}
	}
	return nil
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.changed.Broadcast()
}

func (q *queue) fail(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.err = err
	q.changed.Broadcast()
}
