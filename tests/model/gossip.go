package model

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// hintLife is how long a node believes that a task has died.
const hintLife = 15 * time.Second

// gossip is what a daemon has heard. It implements agent.Gossip.
type gossip struct {
	wait.Signal
	daemon   *daemon
	alive    map[api.NodeID]bool // of all nodes that it has ever heard of; replaced, never changed
	managers []string            // other ones that are alive
	died     map[api.TaskID]bool
	halting  map[api.TaskID]int // the number of announcements that have not expired
	reports  chan []byte
}

// spreadGossip tells each daemon which others it can hear, also through third ones.
func (w *world) spreadGossip() {
	for _, m := range w.machinesWhere((*machine).runs) {
		g := m.daemon.gossip
		alive, managers := map[api.NodeID]bool{}, []string(nil)
		for id := range g.alive {
			alive[id] = false
		}
		for _, other := range w.hears(m) {
			alive[other.identity.Node] = true
			if other != m && other.manages() {
				managers = append(managers, other.apiAddr())
			}
		}
		slices.Sort(managers)
		if !maps.Equal(alive, g.alive) || !slices.Equal(managers, g.managers) {
			g.alive, g.managers = alive, managers
			g.Wake()
		}
	}
}

// hears returns the machines whose gossip reaches m, with m.
func (w *world) hears(m *machine) []*machine {
	heard := []*machine{m}
	for i := 0; i < len(heard); i++ {
		heard = append(heard, w.machinesWhere(func(other *machine) bool {
			return other.runs() && heard[i].decrypts(other) && other.decrypts(heard[i]) && w.reaches(heard[i], other) && !slices.Contains(heard, other)
		})...)
	}
	return heard
}

// decrypts reports whether a machine has the key with which another one sends.
func (m *machine) decrypts(other *machine) bool {
	return slices.ContainsFunc(m.identity.gossipKeys, func(key []byte) bool { return bytes.Equal(key, other.identity.gossipKeys[0]) })
}

func (g *gossip) Alive() map[api.NodeID]bool {
	defer g.daemon.enter()()
	return g.alive
}

func (g *gossip) Managers() []string {
	defer g.daemon.enter()()
	return slices.Clone(g.managers)
}

func (g *gossip) Suspects() map[api.NodeID]bool {
	suspects := map[api.NodeID]bool{}
	for id, alive := range g.Alive() {
		if !alive {
			suspects[id] = true
		}
	}
	return suspects
}

func (g *gossip) Died() map[api.TaskID]bool {
	defer g.daemon.enter()()
	return maps.Clone(g.died)
}

func (g *gossip) Broadcast(task api.TaskID) {
	d := g.daemon
	defer d.enter()()
	if d.dead() {
		return
	}
	for _, m := range d.hears(d.machine) {
		other := m.daemon.gossip
		note := func(edit func()) func() { return func() { edit(); other.Wake() } }
		delay := d.delay(d.machine, m, "hint "+string(task)+m.name)
		d.after(delay, note(func() { other.died[task] = true }))
		d.after(delay+hintLife, note(func() { delete(other.died, task) }))
	}
}

func (g *gossip) Halting() map[api.TaskID]bool {
	defer g.daemon.enter()()
	tasks := map[api.TaskID]bool{}
	for id, count := range g.halting {
		if count > 0 {
			tasks[id] = true
		}
	}
	return tasks
}

// AnnounceHalt sends a packet to each node. No other node passes it on.
func (g *gossip) AnnounceHalt(task api.TaskID) {
	d := g.daemon
	defer d.enter()()
	for _, m := range d.machines {
		if d.dead() || !m.runs() || !d.reaches(d.machine, m) || !m.decrypts(d.machine) {
			continue
		}
		other := m.daemon.gossip
		count := func(more int) func() { return func() { other.halting[task] += more; other.Wake() } }
		delay := d.delay(d.machine, m, "halt "+string(task)+m.name)
		d.after(delay, count(1))
		d.after(delay+hintLife, count(-1))
	}
}

func (g *gossip) Reports() <-chan []byte { return g.reports }

// SendReport sends a packet to each node. No other node passes it on.
func (g *gossip) SendReport(report []byte) {
	d := g.daemon
	defer d.enter()()
	for _, m := range d.machines {
		if d.dead() || m == d.machine || !m.runs() || !d.reaches(d.machine, m) || !m.decrypts(d.machine) {
			continue
		}
		reports := m.daemon.gossip.reports
		time.AfterFunc(d.delay(d.machine, m, "report "+d.name+m.name), func() {
			select {
			case reports <- report:
			default:
			}
		})
	}
}

func (g *gossip) SetKeys(keys [][]byte) {
	d := g.daemon
	defer d.enter()()
	if !d.dead() && api.GossipRingID(keys) != api.GossipRingID(d.identity.gossipKeys) {
		d.identity.gossipKeys = keys
		d.agent.Changed()
		d.after(time.Second, d.spreadGossip)
	}
}
