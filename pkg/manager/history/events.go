package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// maxEventsSize limits each of the four files of events. A file has about 5,000 events.
const maxEventsSize = 1 << 20

// Events has past events as lines of JSON. Events of tasks have files of their own, so that a
// crash loop does not displace other events. A full file replaces its predecessor.
type Events struct {
	dir string
	mu  sync.Mutex
}

// NewEvents returns the events in a directory, which the first write creates.
func NewEvents(dir string) *Events { return &Events{dir: dir} }

const (
	taskEvents  = "task-events"
	otherEvents = "events"
	predecessor = ".old"
)

// Add records events, except those of tasks that start and end as planned.
func (l *Events) Add(events []api.ClusterEvent) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range events {
		file := otherEvents
		if e.Kind == api.KindTask {
			if state := api.TaskState(e.What); state == api.TaskRunning || state == api.TaskComplete || state == api.TaskShutdown {
				continue
			}
			file = taskEvents
		}
		line, err := json.Marshal(e)
		if err == nil {
			err = appendLine(filepath.Join(l.dir, file), line)
		}
		if err != nil {
			return fmt.Errorf("write past events: %w", err)
		}
	}
	return nil
}

// appendLine writes the line break first: a crash or a full disk may have left a part of a line.
func appendLine(path string, line []byte) error {
	line = append([]byte{'\n'}, line...)
	if len(line) > maxEventsSize {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.Size()+int64(len(line)) > maxEventsSize {
		if err := os.Rename(path, path+predecessor); err != nil {
			return err
		}
	}
	f, err := create(path, os.O_APPEND)
	if err != nil {
		return err
	}
	_, err = f.Write(line)
	return errors.Join(err, f.Close())
}

// Read returns the events of the last api.MaxHistory, oldest first. It skips damaged lines.
func (l *Events) Read(now time.Time) (events []api.ClusterEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, file := range []string{otherEvents + predecessor, otherEvents, taskEvents + predecessor, taskEvents} {
		for line := range bytes.Lines(readAtMost(filepath.Join(l.dir, file), maxEventsSize)) {
			var e api.ClusterEvent
			if json.Unmarshal(line, &e) == nil && !e.At.After(now) && now.Sub(e.At) <= api.MaxHistory {
				events = append(events, e)
			}
		}
	}
	slices.SortStableFunc(events, func(a, b api.ClusterEvent) int { return a.At.Compare(b.At) })
	return events
}
