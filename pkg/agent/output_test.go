package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/logfilter"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

// talkative is the output of a task with this many lines of 110 bytes.
type talkative int

func (lines talkative) Logs(_ context.Context, _ api.TaskID, _ api.LogOptions, stdout, _ io.Writer) error {
	for n := range lines {
		if _, err := fmt.Fprintf(stdout, "2020-01-01T00:00:00.000000000Z %0109d\n", n); err != nil {
			return err
		}
	}
	return nil
}

// The cost of a log is in its messages. A leader of 0.6.0 asks for no batches.
func TestMessagesOfALog(t *testing.T) {
	const lines = 10_000
	mux := rpc.NewMux()
	ServeOutput(mux, talkative(lines), logfilter.Filter{}, nil)
	for options, most := range map[api.LogOptions]int{{Batches: true}: lines / 20, {}: lines} {
		messages, chunks := 0, 0
		err := rpc.Follow(t.Context(), rpc.NewHandlerClient(mux), api.CallTaskLogs, &api.TaskLogsRequest{Options: options}, func(message *api.LogChunk) error {
			if messages++; message.Batch != nil && !options.Batches {
				return errors.New("got a batch")
			}
			return logbatch.Unpack(message, func(chunk *api.LogChunk) error {
				if want := fmt.Sprintf("%0109d\n", chunks); string(chunk.Data) != want || chunk.At.Year() != 2020 {
					return fmt.Errorf("got %q at %v, want %q", chunk.Data, chunk.At, want)
				}
				chunks++
				return nil
			})
		})
		if err != nil || chunks != lines || messages > most {
			t.Errorf("%+v: %d lines in %d messages, %v; want %d in at most %d", options, chunks, messages, err, lines, most)
		}
	}
}
