package logbatch

import (
	"cmp"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A batch leaves when it is full, or has a new line. Older lines wait briefly for others, because the engine delivers a
// long log line by line.
const (
	fullBytes = 64 << 10 // a stream holds two batches at most
	newFor    = time.Second
	patience  = 10 * time.Millisecond
)

// Send runs read, and sends its chunks in order: in batches if the options ask for them. It returns when all are sent,
// also if read fails. read may reuse a chunk, and has to wait while the receiver is slow.
func Send(options api.LogOptions, send func(*api.LogChunk) error, read func(add func(*api.LogChunk) error) error) error {
	if !options.Batches {
		return read(send)
	}
	q := &queue{}
	q.changed.L = &q.mu
	q.timer = time.AfterFunc(patience, q.hurry)
	defer q.timer.Stop()
	sent := make(chan error)
	go func() { sent <- q.sendAll(send) }()
	err := read(q.add)
	q.close()
	return cmp.Or(err, <-sent)
}

// queue has the chunks that wait for the next message.
type queue struct {
	mu      sync.Mutex
	changed sync.Cond
	waiting packer
	isDue   bool        // waiting must leave now
	timer   *time.Timer // ends the patience with waiting
	closed  bool
	err     error // why nothing more is sent
}

func (q *queue) isEmpty() bool { return len(q.waiting.batch.Data) == 0 }

func (q *queue) isFull() bool { return len(q.waiting.batch.Data) >= fullBytes }

func isNew(chunk *api.LogChunk) bool { return chunk.At.IsZero() || time.Since(chunk.At) < newFor }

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
	if q.isEmpty() {
		q.timer.Reset(patience)
	}
	q.waiting.add(chunk)
	if q.isFull() || isNew(chunk) {
		q.isDue = true
		q.changed.Broadcast()
	}
	return nil
}

// hurry lets the waiting chunks leave.
func (q *queue) hurry() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isDue = !q.isEmpty()
	q.changed.Broadcast()
}

// take waits until a batch is due. It returns nil after the last one.
func (q *queue) take() *api.LogBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && !q.isDue {
		q.changed.Wait()
	}
	if q.isEmpty() {
		return nil
	}
	batch := q.waiting.batch
	q.isDue = false
	q.timer.Stop()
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
