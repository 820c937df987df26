package agent

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// UseGossip lets the directory prefer the managers that are alive according to gossip, even at
// addresses that the cluster's state does not have. Their certificates prove their role.
func (d *Directory) UseGossip(live func() []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.live = live
}

// FollowGossip ends the stream from a manager and the report to it as soon as gossip takes the manager
// for dead, seconds before the connection fails. It runs until ctx ends. Changed returns a channel that
// closes on the next change.
func (d *Directory) FollowGossip(ctx context.Context, changed func() <-chan struct{}) error {
	wait.Until(ctx, changed, func() bool {
		if addr, died := d.currentDied(); died {
			d.leave(addr)
			d.endReport()
		}
		return false
	})
	return nil
}

func (d *Directory) endReport() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.giveUp != nil {
		d.giveUp()
	}
}

// currentDied reports whether the current manager was alive at the last call, and is not now.
func (d *Directory) currentDied() (addr string, died bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.lastLive
	d.lastLive = d.live()
	return d.current, slices.Contains(before, d.current) && !slices.Contains(d.lastLive, d.current)
}

// MoveOn implements Managers.
func (d *Directory) MoveOn() { d.leave(d.Addr()) }

// leave ends the stream from the manager at addr and selects the next, unless that has
// happened already.
func (d *Directory) leave(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != addr || len(d.addrs) == 0 {
		return
	}
	d.current = d.after(addr)
	if d.current != addr && d.drop != nil {
		d.drop()
	}
}

// after selects the manager to try after the one at addr. The live ones and this node come
// first. After each round of those, one of the others follows, because gossip may be wrong. A
// dead manager costs a timeout. The caller holds d.mu.
func (d *Directory) after(addr string) string {
	live := slices.Clone(d.live())
	if d.home != "" && len(live) > 0 {
		live = append(live, d.home)
	}
	others := slices.DeleteFunc(slices.Clone(d.addrs), func(known string) bool { return slices.Contains(live, known) })
	if d.liveTried < len(live) || len(others) == 0 {
		d.liveTried++
		if next := following(live, addr); next != addr || len(others) == 0 {
			return next
		}
	}
	d.liveTried = 0
	if len(live) == 0 {
		return following(others, addr)
	}
	d.fallback = following(others, d.fallback)
	return d.fallback
}

// following returns the element after one in a circular list, or the first if the list lacks it.
func following(list []string, one string) string {
	return list[(slices.Index(list, one)+1)%len(list)]
}
