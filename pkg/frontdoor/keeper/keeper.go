// Package keeper is the daemon's end of the socket to the front doors of its node: it sends them their plan
// and secrets, and learns when they have applied it.
package keeper

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

const (
	// writeTime limits a message to a front door. One that does not read is disconnected.
	writeTime = 10 * time.Second
	// secretsTime is how long a new front door waits for its secrets. It does not serve before, because
	// clients would get no certificate.
	secretsTime = 5 * time.Second
)

// Keeper serves the front doors of a node.
type Keeper struct {
	log      *slog.Logger
	listener net.Listener
	running  sync.WaitGroup
	ingress  atomic.Pointer[Ingress] // nil before SetIngress

	mu      sync.Mutex
	closed  bool
	plan    *api.DoorPlan // nil before the first one
	change  wire.Change   // from the plan before; its number counts the plans
	secrets *api.DoorSecrets
	paths   *wire.Paths // replaced whenever the front doors should get them; nil: none yet
	doors   map[api.TaskID]*door
	away    map[api.TaskID]bool // not awaited: it has ended, or did not apply a plan in time
	news    wait.Signal         // wakes when one of these, or of a door's fields, changes

	responses responseTotals
}

// door is a connected front door.
type door struct {
	conn      net.Conn
	ready     bool // has its secrets, and gets plans
	applied   uint64
	stats     *api.DoorStats // nil before the first report
	meter     requestMeter
	ejections outlier.Ejections
}

// Listen creates the socket. Its directory is mounted into the front doors' containers, which run as another
// user: so everybody may use the socket, and the directory's parent admits only root.
func Listen(path string, log *slog.Logger) (*Keeper, error) {
	dir := filepath.Dir(path)
	for _, d := range []struct {
		name string
		mode os.FileMode
	}{{filepath.Dir(dir), 0o700}, {dir, 0o755}} {
		if err := errors.Join(os.MkdirAll(d.name, d.mode), os.Chmod(d.name, d.mode)); err != nil {
			return nil, fmt.Errorf("directory of the front door's socket: %w", err)
		}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("socket of the front door: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("socket of the front door: %w", err)
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	k := &Keeper{log: log, listener: l, doors: make(map[api.TaskID]*door), away: make(map[api.TaskID]bool), responses: make(responseTotals)}
	k.running.Go(k.accept)
	return k, nil
}

func (k *Keeper) accept() {
	for {
		conn, err := k.listener.Accept()
		if err != nil {
			return // closed
		}
		k.running.Go(func() {
			if err := k.serve(conn); err != nil {
				k.log.Warn("lost a front door", "err", err)
			}
		})
	}
}

// serve reads what a front door says until it disconnects.
func (k *Keeper) serve(conn net.Conn) error {
	defer conn.Close()
	in := json.NewDecoder(conn)
	var hello wire.FromDoor
	if err := in.Decode(&hello); err != nil {
		return err
	}
	if hello.Task == "" {
		k.tellIngress(conn, hello.Ingress)
		return nil
	}
	d := &door{conn: conn, ready: hello.Serves && hello.Lists}
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return nil
	}
	if old := k.doors[hello.Task]; old != nil {
		old.conn.Close()
	}
	k.doors[hello.Task] = d
	k.news.Wake()
	k.mu.Unlock()
	k.running.Go(func() {
		if !hello.Lists { // it never becomes ready, so Apply does not wait for it
			k.log.Warn("a front door is too old for new routes, and keeps its last ones until the leader replaces it", "task", hello.Task)
			return
		}
		if err := k.send(d, hello.Task); err != nil {
			k.log.Warn("cannot tell a front door its routes", "task", hello.Task, "err", err)
		}
		conn.Close()
	})
	for {
		var m wire.FromDoor
		err := in.Decode(&m)
		k.mu.Lock()
		switch {
		case err != nil:
			if k.doors[hello.Task] == d {
				delete(k.doors, hello.Task)
				k.away[hello.Task] = true // it has ended, as far as anybody knows
			}
		case m.Stats != nil:
			d.stats = m.Stats
			d.meter.add(m.Stats, time.Now())
		case m.Responses != nil:
			k.responses.add(m.Responses, time.Now())
		case m.Ejections != nil:
			d.ejections = *m.Ejections
		case m.Applied != 0:
			d.applied = m.Applied
			if m.Applied == k.change.Number {
				delete(k.away, hello.Task)
			}
		}
		if err != nil || m.Applied != 0 {
			k.news.Wake()
		}
		k.mu.Unlock()
		if err != nil {
			return nil // it ended, or was replaced
		}
	}
}

// send sends a front door everything that it lacks, until it disconnects: first the secrets, so that it can
// serve as soon as it has a plan.
func (k *Keeper) send(d *door, task api.TaskID) error {
	sent, number, secrets := &api.DoorPlan{}, uint64(0), (*api.DoorSecrets)(nil)
	var paths *wire.Paths
	out := json.NewEncoder(d.conn)
	say := func(m wire.ToDoor) error {
		return errors.Join(d.conn.SetWriteDeadline(time.Now().Add(writeTime)), out.Encode(m))
	}
	patience := time.NewTimer(secretsTime)
	defer patience.Stop()
	for timeUp := false; ; {
		k.mu.Lock()
		d.ready = d.ready || timeUp || k.secrets != nil
		present, plan, change, nextSecrets, news := k.doors[task] == d, k.plan, k.change, k.secrets, k.news.Changed()
		ready, nextPaths := d.ready, k.paths
		k.mu.Unlock()
		if !present {
			return nil
		}
		if message := wire.SecretsSince(secrets, nextSecrets); message != nil {
			if err := say(wire.ToDoor{Secrets: message}); err != nil {
				return err
			}
			secrets = nextSecrets
		}
		if ready && change.Number != number {
			if next := change.Number; next != number+1 { // the front door is new, or late
				change = wire.Diff(sent, plan)
				change.Number = next
			}
			if err := say(wire.ToDoor{Plan: &change}); err != nil {
				return err
			}
			sent, number = plan, change.Number
		}
		if nextPaths != paths {
			if err := say(wire.ToDoor{Paths: nextPaths}); err != nil {
				return err
			}
			paths = nextPaths
		}
		select {
		case <-news:
		case <-patience.C:
			timeUp = true
		}
	}
}

// Apply sends a plan to all front doors. It waits until the given and the connected front doors have
// applied the plan. If ctx ends first, later calls skip the late front doors until those have caught up.
func (k *Keeper) Apply(ctx context.Context, plan *api.DoorPlan, doors []api.TaskID) error {
	k.mu.Lock()
	last := cmp.Or(k.plan, &api.DoorPlan{})
	if change := wire.Diff(last, plan); k.plan == nil || !change.Empty(last) {
		change.Number = k.change.Number + 1
		k.plan, k.change = plan, change
		k.news.Wake()
	}
	number := k.change.Number
	k.mu.Unlock()
	var late []api.TaskID
	applied := func(giveUp bool) bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		late = k.late(number, doors)
		for _, id := range late {
			k.away[id] = giveUp
		}
		return len(late) == 0
	}
	if wait.Until(ctx, k.news.Changed, func() bool { return applied(false) }) || applied(true) {
		return nil
	}
	return fmt.Errorf("no answer from the front door %v: %w", late, ctx.Err())
}

// late returns the front doors to wait for. The caller holds the lock.
func (k *Keeper) late(number uint64, doors []api.TaskID) []api.TaskID {
	awaited := append(slices.Collect(maps.Keys(k.doors)), doors...)
	slices.Sort(awaited)
	maps.DeleteFunc(k.away, func(id api.TaskID, _ bool) bool { return !slices.Contains(awaited, id) })
	return slices.DeleteFunc(slices.Compact(awaited), func(id api.TaskID) bool {
		d := k.doors[id]
		return k.away[id] || d != nil && (d.applied >= number || !d.ready)
	})
}

// SetSecrets replaces or updates the certificates and passwords of the front doors.
func (k *Keeper) SetSecrets(s *api.DoorSecrets) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.secrets = cmp.Or(k.secrets, &api.DoorSecrets{}).With(s)
	k.news.Wake()
}

// Stats returns the last counters of each connected front door that has reported any.
func (k *Keeper) Stats() map[api.TaskID]api.DoorStats {
	k.mu.Lock()
	defer k.mu.Unlock()
	stats := make(map[api.TaskID]api.DoorStats, len(k.doors))
	for id, d := range k.doors {
		if d.stats != nil {
			stats[id] = *d.stats
		}
	}
	return stats
}

// Close closes the socket. The front doors go on with their last plan, and connect to the next Keeper.
func (k *Keeper) Close() error {
	err := k.listener.Close()
	k.mu.Lock()
	k.closed = true
	for id, d := range k.doors {
		d.conn.Close()
		delete(k.doors, id)
	}
	k.news.Wake()
	k.mu.Unlock()
	k.running.Wait()
	return err
}
