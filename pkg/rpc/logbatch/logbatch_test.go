package logbatch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

type sender = func(*api.LogChunk) error

var batches = api.LogOptions{Batches: true}

// All chunks arrive as they were, also before an error, and also if the caller knows no batches.
func TestChunksSurvive(t *testing.T) {
	at := time.Unix(1700000000, 123456789)
	want := []api.LogChunk{
		{Task: "web.1", TaskID: "a", Node: "n1", At: at, Data: []byte("one\n")},
		{Task: "web.2", TaskID: "b", Node: "n2", At: at.Add(-1), Stderr: true, Filtered: true, Data: []byte("\xff\x00 part")},
		{Task: "web", Notice: true, Data: []byte("without a time\n")},
		{Task: "web.1", TaskID: "a", Node: "n1", At: at},
	}
	broken := errors.New("broken")
	for _, options := range []api.LogOptions{{}, batches} {
		var got []api.LogChunk
		err := Send(options, func(message *api.LogChunk) error {
			if isBatch := message.Batch != nil; isBatch != options.Batches {
				t.Errorf("%+v: got %+v", options, message)
			}
			return Unpack(message, func(chunk *api.LogChunk) error {
				got = append(got, *chunk)
				_ = append(chunk.Data, '!') // must not reach the next chunk
				return nil
			})
		}, func(add sender) error {
			for _, chunk := range want {
				_ = add(&chunk)
			}
			return broken
		})
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" || !errors.Is(err, broken) {
			t.Errorf("%+v: %v (-want +got):\n%s", options, err, diff)
		}
	}
}

// A new line leaves at once. The lines that arrive meanwhile share the next message, and a slow receiver stops the reader.
func TestNewLines(t *testing.T) {
	const fullChunks = fullBytes / headSize
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var sizes []int
		err := Send(batches, func(message *api.LogChunk) error {
			if len(sizes) == 0 && time.Since(start) > 0 {
				t.Errorf("the first line has waited for %v", time.Since(start))
			}
			sizes = append(sizes, len(message.Batch.Data)/headSize)
			time.Sleep(time.Second)
			return nil
		}, func(add sender) error {
			_ = add(&api.LogChunk{At: start})
			time.Sleep(time.Millisecond)
			for range 2*fullChunks + 5 {
				_ = add(&api.LogChunk{At: time.Now()})
			}
			return nil
		})
		if diff := cmp.Diff([]int{1, fullChunks, fullChunks, 5}, sizes); diff != "" || err != nil {
			t.Errorf("%v; chunks of each message (-want +got):\n%s", err, diff)
		}
	})
}

// Old lines share a message, but do not wait long for a later one, which may never come. A new line takes them along.
func TestOldLines(t *testing.T) {
	type message struct {
		After  time.Duration
		Chunks int
	}
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		old := &api.LogChunk{At: start.Add(-time.Hour)}
		var got []message
		err := Send(batches, func(m *api.LogChunk) error {
			got = append(got, message{time.Since(start), len(m.Batch.Data) / headSize})
			return nil
		}, func(add sender) error {
			_ = add(old)
			time.Sleep(patience / 2)
			_ = add(old)
			time.Sleep(time.Minute - patience/2)
			_ = add(old)
			_ = add(&api.LogChunk{At: time.Now()})
			time.Sleep(time.Minute)
			return nil
		})
		if diff := cmp.Diff([]message{{patience, 2}, {time.Minute, 2}}, got); diff != "" || err != nil {
			t.Errorf("%v; messages (-want +got):\n%s", err, diff)
		}
	})
}

func TestReaderLearnsThatTheReceiverIsGone(t *testing.T) {
	gone := errors.New("gone")
	err := Send(batches, func(*api.LogChunk) error { return gone }, func(add sender) error {
		for {
			if err := add(&api.LogChunk{Data: []byte("line\n")}); err != nil {
				return err
			}
		}
	})
	if !errors.Is(err, gone) {
		t.Error(err)
	}
}

func TestDamagedBatches(t *testing.T) {
	const at = "\x00\x00\x00\x00\x00\x00\x00\x00"
	for name, data := range map[string]string{
		"half a head":       "\x00\x00\x00\x00",
		"missing data":      "\x00\x00\x00\x00" + "\x00\x00\x00\x01" + at,
		"the largest size":  "\x00\x00\x00\x00" + "\xff\xff\xff\xff" + at,
		"an unknown source": "\x00\x00\x00\x01" + "\x00\x00\x00\x00" + at,
		"the largest index": "\xff\xff\xff\xff" + "\x00\x00\x00\x00" + at,
	} {
		message := &api.LogChunk{Batch: &api.LogBatch{Sources: []api.LogSource{{}}, Data: []byte(data)}}
		if err := Unpack(message, nil); !errors.Is(err, errDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
