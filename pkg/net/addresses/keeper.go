package addresses

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

const (
	tick = 100 * time.Millisecond // between steps, while there are addresses
	// reportsPerMessage keeps a message within one packet.
	reportsPerMessage = 4
	// handOverLimit bounds HandOver, which must fit into systemd's time for stopping the daemon.
	handOverLimit = 4 * time.Second

	notMember = "is not a member of the cluster"
)

// Gossip is the node's part in the gossip.
type Gossip interface {
	Alive() map[api.NodeID]bool
	Changed() <-chan struct{}
	SendReport([]byte)
	Reports() <-chan []byte
}

// Config is what the feature needs from its node.
type Config struct {
	Host
	Node   api.NodeID
	Gossip Gossip
	Flows  Flows
	// ServeAddress makes the published ports answer at an address for a time, even if the kernel lacks the address.
	ServeAddress func(netip.Addr, time.Duration) error
	// Serving returns the state that the data plane has, nil before the first, and a channel that is closed at the next.
	Serving func() (*api.Snapshot, <-chan struct{})
	// Removed reports whether the managers have removed this node.
	Removed func() bool
	// Uplink names the interface with the node's address. IsEntrance reports whether clients may use another one.
	Uplink     string
	IsEntrance func(name string) bool
	Log        *slog.Logger
}

// Keeper takes part in the election of holders, and keeps this node's addresses in the kernel.
type Keeper struct {
	conflicts conflicts
	cfg       Config
	orders    chan func()   // for the loop, which makes a step after each
	ended     chan struct{} // closed when the loop has returned

	// Used by the loop alone.
	election   *addressholder.Election
	kernel     *kernel
	view       *api.Snapshot
	setup      setup
	saved      saved
	sent       []addressholder.Report
	nextSend   time.Time
	drain      drain
	restarting bool
	going      string // why this node hands all addresses over

	mu      sync.Mutex
	known   map[netip.Addr]addressholder.Status
	changed chan struct{}
}

// NewKeeper returns a keeper that does nothing until its feature runs.
func NewKeeper(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, orders: make(chan func()), ended: make(chan struct{}), changed: make(chan struct{}),
		election: addressholder.New(cfg.Node), kernel: newKernel(cfg),
	}
}

// message is what the nodes send each other.
type message struct {
	From    api.NodeID             `json:"from"`
	Reports []addressholder.Report `json:"reports"`
}

// run is the loop. The addresses stay in the kernel when it ends, for the rest of their lifetime.
func (k *Keeper) run(ctx context.Context) error {
	defer close(k.ended)
	defer k.kernel.busy.Wait()
	defer k.kernel.takeovers.end()
	k.resume()
	for {
		members := k.cfg.Gossip.Changed()
		view, viewChanged := k.cfg.Serving()
		k.follow(view)
		k.step(k.cfg.Now())
		var next <-chan time.Time
		if len(k.setup.Addresses) > 0 {
			next = time.After(tick)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-next:
		case <-viewChanged:
		case <-k.kernel.takeovers.wake:
		case <-members:
			k.nextSend = time.Time{} // a new node must hear the holders
		case text := <-k.cfg.Gossip.Reports():
			k.hear(text)
			for range len(k.cfg.Gossip.Reports()) {
				k.hear(<-k.cfg.Gossip.Reports())
			}
		case p := <-k.kernel.probed:
			k.election.Probed(p.addr, p.answered, p.began)
		case order := <-k.orders:
			order()
		}
	}
}

// resume continues the claims of the previous daemon, if their addresses are still in the kernel.
func (k *Keeper) resume() {
	var err error
	if k.saved, err = load(k.cfg.Host, k.cfg.Node); err != nil {
		k.cfg.Log.Warn("cannot read the floating addresses of the previous daemon", "err", err)
	}
	k.setup = k.saved.Setup
	for _, a := range k.setup.Addresses {
		if claim := k.saved.Claims[a.Addr]; k.kernel.adopt(a.Addr) && claim.Term != 0 {
			k.election.Resume(a.Addr, claim, k.cfg.Now())
		}
	}
}

func (k *Keeper) follow(view *api.Snapshot) {
	if view == nil || view == k.view {
		return
	}
	k.view = view
	if next, err := setupOf(view, k.cfg.Node); err != nil {
		k.cfg.Log.Error("cannot read the floating addresses", "err", err)
	} else {
		k.setup = next
	}
}

func (k *Keeper) hear(text []byte) {
	var m message
	if err := json.Unmarshal(text, &m); err != nil {
		k.cfg.Log.Debug("unreadable report on floating addresses", "err", err)
		return
	}
	k.election.Hear(m.From, m.Reports, k.cfg.Now())
}

func (k *Keeper) step(now time.Time) {
	in := addressholder.Input{Now: now, Nodes: k.setup.Nodes, Suspects: make(map[api.NodeID]bool), Restarting: k.restarting}
	for id, alive := range k.cfg.Gossip.Alive() {
		in.Suspects[id] = !alive
	}
	delayed := len(k.setup.Addresses) > 0 && k.drain.delays(k.view, k.cfg.Node, now)
	for _, a := range k.setup.Addresses {
		if _, held := k.kernel.held[a.Addr]; held && delayed && a.Unfit == isDrained {
			a.Unfit = ""
		}
		switch why := k.kernel.obstacle(a, now); {
		case why != "":
			a.Unfit, a.Unplugged = why, true
		case k.going != "":
			a.Unfit = k.going
		case k.cfg.Removed():
			a.Unfit = notMember
		}
		in.Addresses = append(in.Addresses, a)
	}
	out := k.election.Step(in)
	lifetime := addressholder.Lifetime
	if k.restarting {
		lifetime += addressholder.RestartGrace
	}
	k.kernel.apply(in.Addresses, out, lifetime, now)
	k.send(out.Reports, now)
	k.save(out.Reports)
	k.publish(k.election.Status())
}

// send sends the reports with each heartbeat. It sends changed ones at once, and again soon: a packet may be lost.
func (k *Keeper) send(reports []addressholder.Report, now time.Time) {
	switch {
	case !slices.Equal(reports, k.sent):
		k.sent, k.nextSend = reports, now.Add(tick)
	case now.Before(k.nextSend):
		return
	default:
		k.nextSend = now.Add(addressholder.Heartbeat - tick)
	}
	for part := range slices.Chunk(reports, reportsPerMessage) {
		if text, err := json.Marshal(message{k.cfg.Node, part}); err != nil {
			k.cfg.Log.Error("cannot encode the report on floating addresses", "err", err)
		} else {
			k.cfg.Gossip.SendReport(text)
		}
	}
}

func (k *Keeper) save(reports []addressholder.Report) {
	next := saved{Node: k.cfg.Node, Setup: k.setup, Claims: make(map[netip.Addr]addressholder.Claim)}
	for _, r := range reports {
		if r.Claim.Term != 0 {
			next.Claims[r.Addr] = r.Claim
		}
	}
	if reflect.DeepEqual(next, k.saved) {
		return
	}
	k.saved = next
	if err := next.write(k.cfg.Host); err != nil {
		k.cfg.Log.Warn("cannot save the floating addresses: they may move when the daemon restarts", "err", err)
	}
}

func (k *Keeper) publish(status map[netip.Addr]addressholder.Status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !reflect.DeepEqual(status, k.known) {
		close(k.changed)
		k.known, k.changed = status, make(chan struct{})
	}
}

// status returns what this node knows about the addresses, and a channel that is closed when that changes.
func (k *Keeper) status() (map[netip.Addr]addressholder.Status, <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known, k.changed
}

// do runs a function in the loop, followed by a step. It returns false if the loop has ended, or if ctx ends first.
func (k *Keeper) do(ctx context.Context, order func()) bool {
	done := make(chan struct{})
	select {
	case k.orders <- func() { order(); k.step(k.cfg.Now()); close(done) }:
		<-done
		return true
	case <-k.ended:
	case <-ctx.Done():
	}
	return false
}

// HasAddresses reports whether the cluster has floating addresses.
func (k *Keeper) HasAddresses() bool {
	status, _ := k.status()
	return len(status) > 0
}

// AnnounceRestart keeps this node's addresses for addressholder.RestartGrace after the daemon ends.
func (k *Keeper) AnnounceRestart(ctx context.Context) {
	k.do(ctx, func() { k.restarting = true })
}

// HandOver gives this node's addresses to other nodes, and removes them from the kernel. The node takes none
// afterwards. why completes a sentence that begins with the node's name.
func (k *Keeper) HandOver(ctx context.Context, why string) {
	deadline := k.cfg.Now().Add(handOverLimit)
	for holds := true; holds && k.cfg.Now().Before(deadline); {
		if !k.do(ctx, func() { k.going, holds = why, len(k.kernel.held)+len(k.kernel.lingering) > 0 }) {
			return
		}
		if holds {
			time.Sleep(tick)
		}
	}
	k.do(ctx, func() { k.kernel.closed = why })
}

// take answers a manager that moves an address to this node.
func (k *Keeper) take(ctx context.Context, req *api.AddressRequest) (*api.Empty, error) {
	refusal := "is stopping"
	k.do(ctx, func() { refusal = k.election.Take(req.Addr, k.cfg.Now()) })
	if refusal != "" {
		return nil, api.Errorf(api.CodeConflict, "the node %s", refusal)
	}
	return &api.Empty{}, nil
}
