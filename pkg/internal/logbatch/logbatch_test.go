package logbatch

import (
	"encoding/json"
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
	at := time.Unix(1800000000, 123456789)
	want := []api.LogChunk{
		{Task: "web.1", TaskID: "a", Node: "n1", At: at, Data: []byte("one\n")},
		{Task: "web.2", TaskID: "b", Node: "n2", At: at.Add(-1), Stderr: true, Filtered: true, Data: []byte("\xff\x00 part")},
		{Task: "web", Notice: true, Data: []byte("without a time\n")},
		{Task: "web.1", TaskID: "a", Node: "n1", At: at},
	}
	broken := errors.New("broken")
	for options, wantMessages := range map[api.LogOptions]int{{}: len(want), batches: 1} {
		var got []api.LogChunk
		messages := 0
		err := Send(options, WhenFull, func(message *api.LogChunk) error {
			messages++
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
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" || !errors.Is(err, broken) || messages != wantMessages {
			t.Errorf("%+v: %v after %d messages (-want +got):\n%s", options, err, messages, diff)
		}
	}
}

// A line leaves at once. The lines that arrive meanwhile share the next message, and a slow receiver stops the reader.
func TestAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var sizes []int
		err := Send(batches, AtOnce, func(message *api.LogChunk) error {
			if len(sizes) == 0 && time.Since(start) > 0 {
				t.Errorf("the first line has waited for %v", time.Since(start))
			}
			sizes = append(sizes, len(message.Batch.Sizes))
			time.Sleep(time.Second)
			return nil
		}, func(add sender) error {
			_ = add(&api.LogChunk{})
			time.Sleep(time.Millisecond)
			for range 2*fullChunks + 5 {
				_ = add(&api.LogChunk{})
			}
			return nil
		})
		if diff := cmp.Diff([]int{1, fullChunks, fullChunks, 5}, sizes); diff != "" || err != nil {
			t.Errorf("%v; chunks of each message (-want +got):\n%s", err, diff)
		}
	})
}

func TestReaderLearnsThatTheReceiverIsGone(t *testing.T) {
	gone := errors.New("gone")
	for _, pace := range []Pace{AtOnce, WhenFull} {
		err := Send(batches, pace, func(*api.LogChunk) error { return gone }, func(add sender) error {
			for {
				if err := add(&api.LogChunk{Data: []byte("line\n")}); err != nil {
					return err
				}
			}
		})
		if !errors.Is(err, gone) {
			t.Errorf("pace %d: %v", pace, err)
		}
	}
}

func TestDamagedBatches(t *testing.T) {
	for _, text := range []string{
		`{"sources":[{}],"from":[0],"at":[0],"sizes":[1]}`,
		`{"sources":[{}],"from":[0],"at":[0],"sizes":[-1]}`,
		`{"sources":[{}],"from":[1],"at":[0],"sizes":[0]}`,
		`{"sources":[{}],"from":[-1],"at":[0],"sizes":[0]}`,
		`{"sources":[{}],"from":[],"at":[0],"sizes":[0]}`,
		`{"sources":[{}],"from":[0],"at":[],"sizes":[0]}`,
	} {
		var message api.LogChunk
		if err := json.Unmarshal([]byte(text), &message.Batch); err != nil {
			t.Fatal(err)
		}
		if err := Unpack(&message, nil); !errors.Is(err, errDamaged) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
