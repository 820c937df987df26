package model

import (
	"errors"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// pingTime is how long a connection outlives its wire.
	pingTime = 3 * time.Second
	// dialTime is how long a new connection waits for a wire.
	dialTime = 4 * time.Second
)

// wires connect the machines. All traffic is TCP, so a wire that fails in one direction fails in both.
type wires struct {
	cut       map[pair]bool
	downSince map[pair]time.Time
	flaky     map[*machine]bool // its messages may come late, and its connections may be reset
	open      []*exchange
	changed   wait.Signal
}

// pair is two machines, in the order of their addresses.
type pair [2]*machine

func pairOf(a, b *machine) pair {
	if b.addr.Less(a.addr) {
		return pair{b, a}
	}
	return pair{a, b}
}

// reaches reports whether packets pass between two machines.
func (w *world) reaches(a, b *machine) bool {
	return a.powered && b.powered && !w.wires.cut[pairOf(a, b)]
}

// setCut cuts or mends the wires between two sets of machines.
func (w *world) setCut(some, others []*machine, cut bool) {
	if w.wires.cut == nil {
		w.wires.cut = map[pair]bool{}
	}
	for _, a := range some {
		for _, b := range others {
			if a != b {
				w.wires.cut[pairOf(a, b)] = cut
			}
		}
	}
	w.rewire()
}

// rewire draws the consequences of a change of wires, machines or daemons.
func (w *world) rewire() {
	before := w.wires.downSince
	w.wires.downSince = map[pair]time.Time{}
	all := append(slices.Clone(w.machines), w.laptop)
	for _, a := range all {
		for _, b := range all {
			p := pairOf(a, b)
			if since, was := before[p]; !w.reaches(a, b) && was {
				w.wires.downSince[p] = since
			} else if !w.reaches(a, b) {
				w.wires.downSince[p] = time.Now()
			}
		}
	}
	w.breakConnections()
	w.after(pingTime, w.breakConnections)
	w.wires.changed.Wake()
	w.after(w.dice.between("gossip", 700*time.Millisecond, 1300*time.Millisecond), w.spreadGossip)
	for _, m := range w.machines {
		if m.identity.raft != nil {
			m.identity.raft.group.disturb()
		}
	}
}

// lost reports whether the connections between two machines have timed out.
func (w *world) lost(a, b *machine) bool {
	since, down := w.wires.downSince[pairOf(a, b)]
	return down && time.Since(since) >= pingTime
}

var (
	errTimedOut = errors.New("http2: client connection lost")
	errReset    = errors.New("connection reset by peer")
)

func (w *world) breakConnections() {
	for _, x := range slices.Clone(w.wires.open) {
		switch {
		case w.lost(x.from, x.to.machine):
			x.fail(errTimedOut)
		case w.reaches(x.from, x.to.machine) && (x.listener.Err() != nil || x.sender != nil && x.sender.dead()):
			x.fail(errReset)
		}
	}
}

// delay draws the time that a message takes.
func (w *world) delay(from, to *machine, key string) time.Duration {
	switch {
	case from == to:
		return w.dice.between(key, 20*time.Microsecond, 200*time.Microsecond)
	case w.isFlaky(from, to) && w.dice.oneIn(key, 6):
		return w.dice.between(key, 50*time.Millisecond, pingTime)
	}
	return w.dice.between(key, 200*time.Microsecond, 2*time.Millisecond)
}

func (w *world) isFlaky(a, b *machine) bool { return a != b && (w.wires.flaky[a] || w.wires.flaky[b]) }
