package docker

import (
	"context"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// Watch calls notify with the task whose containers were started, exited, were removed, ran
// out of memory, changed health, or got or lost their volumes' files. The first call has an empty ID and comes when the event
// stream is open: the caller must then read the current state with Tasks, and misses
// nothing later. Watch returns when ctx ends or the stream breaks, always with an error.
// notify must not block.
func (e *Engine) Watch(ctx context.Context, notify func(api.TaskID)) error {
	const op = "watch docker events"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Continue after the last event of the previous stream. Later events may include an "oom", which
	// the list of containers does not show.
	began := time.Now()
	if last := e.lastEvent.Load(); last != 0 && last < began.UnixNano() {
		began = time.Unix(0, last)
	}
	events := e.events(ctx, began, e.cfg.filter().Add("type", "container").
		Add("event", "start", "die", "destroy", "oom", "health_status"))
	select {
	case err := <-events.Err:
		return dockerd.Wrap(op, err)
	default:
	}
	e.run.Store(&engineRun{})
	defer e.run.Store(nil)
	notify("")
	looks := time.NewTicker(lookInterval)
	defer looks.Stop()
	for {
		select {
		case <-looks.C:
			e.files.lookAgain(notify)
		case ev := <-events.Messages:
			e.lastEvent.Store(ev.TimeNano)
			switch ev.Action {
			case "oom":
				e.outOfMemory.Store(ev.Actor.ID, true)
			case "destroy":
				e.outOfMemory.Delete(ev.Actor.ID)
			}
			if id := ev.Actor.Attributes[LabelTask]; id != "" && !isGuard(ev.Actor.Attributes) {
				notify(api.TaskID(id))
			}
		case err := <-events.Err:
			return dockerd.Wrap(op, err)
		}
	}
}

// WatchVolumes calls changed when the event stream is open, and after each creation or removal
// of a volume, by anyone. It returns when ctx ends or the stream breaks, always with an error.
func (e *Engine) WatchVolumes(ctx context.Context, changed func()) error {
	const op = "watch docker volumes"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := e.events(ctx, time.Now(), client.Filters{}.Add("type", "volume").Add("event", "create", "destroy"))
	for {
		changed()
		select {
		case event := <-events.Messages:
			if event.Action == "destroy" {
				e.removals.note(event.Actor.ID)
			}
		case err := <-events.Err:
			return dockerd.Wrap(op, err)
		}
	}
}

// events opens a stream of the engine's events since a time. It returns when the response's header has
// arrived, or with an error in the channel. The engine sends the header before it subscribes the stream
// to new events. To miss none, since must not be later than the call.
func (e *Engine) events(ctx context.Context, since time.Time, filters client.Filters) client.EventsResult {
	return e.cli().Events(ctx, client.EventsListOptions{Since: since.UTC().Format(time.RFC3339Nano), Filters: filters})
}
