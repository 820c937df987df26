// Package membership tells by gossip which nodes are alive, and spreads hints of dead
// endpoints. Its information may be wrong for a moment: it may take a backend out of service,
// but never put one in.
package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

// Config configures a member.
type Config struct {
	ID       api.NodeID
	BindAddr string // IPv4 address
	Port     int    // UDP and TCP; 0 selects a free one
	// Keys encrypt all gossip, 16, 24 or 32 bytes each: see Members.SetKeys.
	Keys [][]byte
	Log  *slog.Logger
}

const (
	// rejoinInterval is how often the node contacts missing peers, rejoinAtOnce how many of
	// them at a time.
	rejoinInterval = time.Second
	rejoinAtOnce   = 3
	// streamTimeout limits one contact over TCP.
	streamTimeout = time.Second

	// Each node probes another one every probeInterval. After probeTimeout without an answer,
	// other nodes probe it too. A silent node then has suspicionMult intervals to object, times
	// log10(nodes) in clusters of more than ten nodes. So a death is known to all after about a
	// second in a small cluster, and after two in one of 100 nodes. There it affects fewer
	// connections.
	probeInterval = 200 * time.Millisecond
	probeTimeout  = 100 * time.Millisecond
	suspicionMult = 3 // the least with which memberlist asks another node for confirmation
	// suspicionMax extends the time to object without a confirmation, as a factor.
	suspicionMax = 3
	// gossipInterval is how often news is passed on, to a few random nodes.
	gossipInterval = 100 * time.Millisecond
	// retransmitMult is how often each node passes on a message, times log10(nodes+1).
	retransmitMult = 4
	// worstHealth is memberlist's highest score of a node's own trouble. Each answered probe lowers the score.
	worstHealth = 7
)

// Members is this node's part in the gossip. All methods are safe for concurrent use.
type Members struct {
	cfg     Config
	hints   hints
	own     ownMeta
	reports chan []byte
	ring    *memberlist.Keyring
	list    atomic.Pointer[memberlist.Memberlist] // nil until Run listens
	left    atomic.Bool
	echoes  sync.Map // the channel of each running Echo, by its token

	transport memberlist.Transport // set by tests; nil: UDP and TCP

	announcing sync.Mutex // held from a change of own until memberlist has it

	ending sync.Mutex // orders Leave and the end of Run: memberlist panics if it leaves after its shutdown
	ended  bool

	mu      sync.Mutex
	peers   map[api.NodeID]peer // this node included; memberlist's records are not safe to read
	silent  map[string]bool     // see Unanswered
	changes wait.Signal
}

// peer is the latest information on a node.
type peer struct {
	alive bool
	addr  string // its gossip address, host:port
	meta
}

// New returns a member that does nothing until Run.
func New(cfg Config) (*Members, error) {
	if cfg.ID == "" {
		return nil, errors.New("gossip: no node ID")
	}
	bind, err := netip.ParseAddr(cfg.BindAddr)
	if err == nil && !bind.Is4() {
		err = fmt.Errorf("%s is not an IPv4 address", bind)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip: bind address: %w", err)
	}
	ring, err := newKeyring(cfg.Keys)
	if err != nil {
		return nil, err
	}
	m := &Members{cfg: cfg, ring: ring, peers: map[api.NodeID]peer{}, silent: map[string]bool{}}
	m.reports = make(chan []byte, reportsWaiting)
	m.own.Store(&meta{})
	m.hints.init(cfg.Log, m.size)
	return m, nil
}

// Run takes part in the gossip until ctx ends. It is called once. peers returns the gossip
// addresses (host:port) of all nodes; Run keeps contacting the missing ones, for example after
// a restart or a partition.
//
// Run does not announce its end, so that other nodes ignore a restart within a second. A node
// that leaves the cluster calls Leave first.
func (m *Members) Run(ctx context.Context, peers func() []string) error {
	list, err := m.listen()
	if err != nil {
		return err
	}

	tick := time.NewTicker(rejoinInterval)
	defer tick.Stop()
	for {
		m.rejoin(peers())
		select {
		case <-tick.C:
		case <-ctx.Done():
			m.ending.Lock()
			m.ended = true
			m.ending.Unlock()
			if err := list.Shutdown(); err != nil {
				return fmt.Errorf("stop gossip: %w", err)
			}
			return nil
		}
	}
}

func (m *Members) listen() (*memberlist.Memberlist, error) {
	m.announcing.Lock()
	defer m.announcing.Unlock()
	list, err := m.create()
	if err != nil {
		return nil, fmt.Errorf("gossip on %s port %d: %w", m.cfg.BindAddr, m.cfg.Port, err)
	}
	m.list.Store(list)
	return list, nil
}

func (m *Members) create() (*memberlist.Memberlist, error) {
	c := m.config()
	if c.Transport == nil {
		own, err := openSockets(netip.AddrPortFrom(netip.MustParseAddr(m.cfg.BindAddr), uint16(m.cfg.Port)), m.cfg.Log) // New has checked the address
		if err != nil {
			return nil, err
		}
		c.Transport = own
	}
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, errors.Join(err, c.Transport.Shutdown())
	}
	return list, nil
}

func (m *Members) config() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = string(m.cfg.ID)
	c.BindAddr, c.BindPort = m.cfg.BindAddr, m.cfg.Port
	c.AdvertiseAddr, c.AdvertisePort = m.cfg.BindAddr, m.cfg.Port
	c.Transport = m.transport
	c.Keyring = m.ring
	c.ProbeInterval, c.ProbeTimeout = probeInterval, probeTimeout
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = suspicionMult, suspicionMax
	c.GossipInterval, c.RetransmitMult = gossipInterval, retransmitMult
	c.TCPTimeout = streamTimeout
	c.AwarenessMaxMultiplier = worstHealth + 1
	c.EnableCompression = false // messages are small
	// A dead node may return with another address.
	c.DeadNodeReclaimTime = time.Second
	c.Logger = log.New(debugLog{m.cfg.Log}, "", 0)
	c.Events = events{m}
	c.Delegate = delegate{&m.hints, &m.own, m.reports, m.takeEcho}
	return c
}

// rejoin contacts some of the missing peers.
func (m *Members) rejoin(peers []string) {
	if m.left.Load() {
		return
	}
	here := map[string]bool{}
	m.mu.Lock()
	for _, peer := range m.peers {
		if peer.alive {
			here[peer.addr] = true
		}
	}
	maps.DeleteFunc(m.silent, func(addr string, _ bool) bool { return here[addr] || !slices.Contains(peers, addr) })
	m.mu.Unlock()
	missing := slices.DeleteFunc(slices.Clone(peers), func(addr string) bool { return here[addr] })
	rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
	var calls sync.WaitGroup
	for _, addr := range missing[:min(len(missing), rejoinAtOnce)] {
		calls.Go(func() {
			if _, err := m.list.Load().Join([]string{addr}); err != nil {
				m.cfg.Log.Debug("gossip: no answer", "addr", addr, "err", err)
				m.noteSilent(addr)
			}
		})
	}
	calls.Wait()
}

func (m *Members) noteSilent(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.silent[addr] {
		m.silent[addr] = true
		m.changes.Wake()
	}
}

// Unanswered returns the gossip addresses of missing peers that Run has tried in vain. Alive lacks a
// node that died before this one started, because nobody gossips about the dead. The caller owns the map.
func (m *Members) Unanswered() map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.silent)
}

// Leave announces that this node leaves the cluster. It waits until the message is sent, or for
// the timeout. It does nothing while Run does not run.
func (m *Members) Leave(timeout time.Duration) error {
	m.left.Store(true)
	m.ending.Lock()
	defer m.ending.Unlock()
	list := m.list.Load()
	if list == nil || m.ended {
		return nil
	}
	if err := list.Leave(timeout); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Addr returns the node's gossip address, or "" until Run listens.
func (m *Members) Addr() string {
	if list := m.list.Load(); list != nil {
		return list.LocalNode().Address()
	}
	return ""
}

// Alive returns the known nodes, this one included: true for nodes believed alive, false for
// nodes believed dead and nodes that left. A missing node is unknown: see Unanswered.
// The caller owns the map.
func (m *Members) Alive() map[api.NodeID]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	alive := make(map[api.NodeID]bool, len(m.peers))
	for id, peer := range m.peers {
		alive[id] = peer.alive
	}
	return alive
}

// Isolated reports whether this node's latest probes have all failed, also those through other nodes. Alive takes
// longer to show that, because it gives up one node after the other.
func (m *Members) Isolated() bool {
	list := m.list.Load()
	return list != nil && list.GetHealthScore() >= worstHealth
}

// Changed returns a channel that is closed when the results of Alive, Unanswered, Emptied or Managers change.
// Call it before them, to miss no change in between.
func (m *Members) Changed() <-chan struct{} { return m.changes.Changed() }

// size returns the approximate number of nodes.
func (m *Members) size() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.peers)
}

// note stores the latest information on a node.
func (m *Members) note(id string, now peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if was, known := m.peers[api.NodeID(id)]; known && was == now {
		return
	}
	m.peers[api.NodeID(id)] = now
	m.changes.Wake()
}

// events implements memberlist.EventDelegate.
type events struct{ *Members }

func (e events) NotifyJoin(n *memberlist.Node) {
	e.note(n.Name, peer{alive: true, addr: n.Address(), meta: decodeMeta(n.Meta)})
}
func (e events) NotifyUpdate(n *memberlist.Node) { e.NotifyJoin(n) }
func (e events) NotifyLeave(n *memberlist.Node)  { e.note(n.Name, peer{}) }

// delegate implements memberlist.Delegate.
type delegate struct {
	*hints
	*ownMeta
	reports  chan<- []byte
	takeEcho func(msg []byte)
}

// debugLog writes all of memberlist's messages at the debug level. Alive has the important ones.
type debugLog struct{ log *slog.Logger }

func (w debugLog) Write(p []byte) (int, error) {
	line := bytes.TrimSpace(p)
	if i := bytes.Index(line, []byte("memberlist: ")); i >= 0 {
		line = line[i+len("memberlist: "):]
	}
	w.log.Debug("gossip: " + string(line))
	return len(p), nil
}
