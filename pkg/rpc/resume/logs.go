package resume

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

// maxPositions keeps a request below the size limit for viewers. The output of further tasks is sent again,
// and dropped here.
const maxPositions = 500

// Logs passes each chunk of a log to each exactly once, also if the stream breaks. open requests the log with the
// given options, and passes on its messages, each of which may be a batch.
// waiting is Policy.Waiting. Logs fails if the leader ignores options.Grep.
func Logs(ctx context.Context, options api.LogOptions, waiting func(error),
	open func(context.Context, api.LogOptions, func(*api.LogChunk) error) error, each func(*api.LogChunk) error) error {
	options.Batches = true
	read := make(positions)
	announced := make(map[string]bool) // each attempt repeats the notices that belong to no task
	var start time.Time
	return Follow(ctx, Policy{Endless: options.Follow, Waiting: waiting}, func(ctx context.Context, each func(*api.LogChunk) error) error {
		unpack := func(message *api.LogChunk) error { return logbatch.Unpack(message, each) }
		if start.IsZero() {
			start = time.Now()
			return open(ctx, options, unpack)
		}
		return open(ctx, read.rest(options, time.Since(start)), unpack)
	}, func(chunk *api.LogChunk) error {
		if options.Grep != "" && !chunk.Filtered && !chunk.Notice {
			return api.Errorf(api.CodeConflict, "--grep needs orch %s on the leader: upgrade it with `orch cluster upgrade`, or pipe the output to grep", api.ThisRelease)
		}
		if chunk.Notice && chunk.TaskID == "" {
			text := chunk.Task + " " + string(chunk.Data)
			if announced[text] {
				return nil
			}
			announced[text] = true
		}
		if read[chunk.TaskID] == nil {
			read[chunk.TaskID] = &Position{}
		}
		if !read[chunk.TaskID].Advance(chunk) {
			return nil
		}
		return each(chunk)
	})
}

// positions is how far the output of each task was read.
type positions map[api.TaskID]*Position

// rest rewinds all positions, and returns the options that ask for the rest of the log.
func (all positions) rest(options api.LogOptions, elapsed time.Duration) api.LogOptions {
	options.Resume = &api.LogResume{Tail: options.Tail, Since: options.Since, Elapsed: elapsed, Tasks: make(map[api.TaskID]time.Time)}
	newestFirst := func(a, b api.TaskID) int { return all[b].newest.Compare(all[a].newest) }
	for i, id := range slices.SortedFunc(maps.Keys(all), newestFirst) {
		from := all[id].Rewind()
		if from.IsZero() {
			break
		}
		if i < maxPositions {
			options.Resume.Tasks[id] = from
		}
	}
	return options
}
