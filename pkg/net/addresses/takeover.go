package addresses

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

// Flows brings the open connections of an address to this node: see package flows.
type Flows interface {
	FollowHolder(ctx context.Context, req *api.FollowHolderRequest) (*api.OpenFlows, error)
	Before(ctx context.Context, addr netip.Addr)
	Await(addr netip.Addr)
	After(ctx context.Context, addr netip.Addr)
}

// takeovers brings the connections of the addresses that this node claims. The work runs beside the keeper's loop,
// which must go on sending reports.
type takeovers struct {
	flows Flows
	of    map[netip.Addr]takeover
	wake  chan struct{} // a takeover is ready
	busy  sync.WaitGroup
}

// takeover lasts exactly as long as one claim. After the claim, it would take the connections from the next holder.
type takeover struct {
	ready  context.Context // done when the node may answer for the address
	again  chan struct{}
	cancel context.CancelFunc
}

func newTakeovers(flows Flows) *takeovers {
	return &takeovers{flows: flows, of: make(map[netip.Addr]takeover), wake: make(chan struct{}, 1)}
}

// follow starts, repeats and ends takeovers.
func (ts *takeovers) follow(out addressholder.Output) {
	for addr, t := range ts.of {
		if !slices.Contains(out.Claimed, addr) {
			t.cancel()
			delete(ts.of, addr)
		} else if slices.Contains(out.Contested, addr) {
			signal(t.again)
		}
	}
	for _, addr := range out.Claimed {
		if _, started := ts.of[addr]; !started {
			ts.start(addr, slices.Contains(out.Shared, addr))
		}
	}
}

// start begins a takeover. If the old holder is alive, clients still open connections through it, so this node waits
// to learn them. If it is dead, this node does not wait, and clients hear at once that their connections are lost.
func (ts *takeovers) start(addr netip.Addr, fromLiveHolder bool) {
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := context.WithCancel(ctx)
	again := make(chan struct{}, 1)
	ts.of[addr] = takeover{ready, again, cancel}
	ts.busy.Go(func() {
		ts.flows.Before(ctx, addr)
		if fromLiveHolder {
			ts.flows.Await(addr)
		}
		done()
		signal(ts.wake)
		for ctx.Err() == nil {
			ts.flows.After(ctx, addr)
			select {
			case <-ctx.Done():
			case <-again:
			}
		}
	})
}

// isReady reports whether the kernel may get an address.
func (ts *takeovers) isReady(addr netip.Addr) bool {
	t, started := ts.of[addr]
	return started && t.ready.Err() != nil
}

// end ends all takeovers, and waits for them.
func (ts *takeovers) end() {
	ts.follow(addressholder.Output{})
	ts.busy.Wait()
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
