package membership

import (
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// meta is what a node says about itself, as memberlist's metadata. It arrives together with the news that the node is alive.
type meta struct {
	// manager is the API address of a manager, and invalid on a worker. Nodes use it when all managers known to them have
	// other addresses. They still check the manager's certificate.
	manager netip.AddrPort
	emptied bool // see SetEmptied
}

// emptiedSuffix follows the address.
const emptiedSuffix = " emptied"

func (m meta) encode() []byte {
	text, _ := m.manager.MarshalText() // empty for an invalid address
	if m.emptied {
		text = append(text, emptiedSuffix...)
	}
	return text
}

func decodeMeta(text []byte) meta {
	addr, emptied := strings.CutSuffix(string(text), emptiedSuffix)
	manager, _ := netip.ParseAddrPort(addr) // zero after an error
	return meta{manager, emptied}
}

// ownMeta has this node's meta.
type ownMeta struct{ atomic.Pointer[meta] }

// NodeMeta implements memberlist.Delegate.
func (o *ownMeta) NodeMeta(limit int) []byte {
	text := o.Load().encode()
	if len(text) > limit {
		return nil
	}
	return text
}

const (
	// announceTimeout limits how long announce waits. The announcement is sent in any case.
	announceTimeout = 100 * time.Millisecond
	// announceAttempts covers the updates that memberlist drops without an error, because it has just refuted this
	// node's death.
	announceAttempts = 8
)

// announce changes this node's meta, and tells the other nodes.
func (m *Members) announce(edit func(*meta)) {
	m.announcing.Lock()
	defer m.announcing.Unlock()
	next := *m.own.Load()
	edit(&next)
	m.own.Store(&next)
	list := m.list.Load()
	if list == nil || m.left.Load() {
		return
	}
	for range announceAttempts {
		if err := list.UpdateNode(announceTimeout); err != nil {
			m.cfg.Log.Debug("gossip: announce a change of this node", "err", err)
		}
		if m.announced() == next {
			return
		}
	}
}

// announced returns this node's meta, as memberlist has it.
func (m *Members) announced() meta {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peers[m.cfg.ID].meta
}

// SetManager announces that this node is a manager with its API at addr, or a worker if addr is
// the zero address.
func (m *Members) SetManager(addr netip.AddrPort) { m.announce(func(own *meta) { own.manager = addr }) }

// SetEmptied announces whether this node has lost all its tasks, as in a power cut, although the cluster's state may
// say that they run. After a call before Run, no node sees this one alive without that news.
func (m *Members) SetEmptied(emptied bool) { m.announce(func(own *meta) { own.emptied = emptied }) }

// Emptied returns the other live nodes that have lost their tasks: see SetEmptied.
func (m *Members) Emptied() (nodes []api.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, peer := range m.peers {
		if id != m.cfg.ID && peer.emptied {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// Managers returns the API addresses (IP:port) of the other live managers, sorted.
func (m *Members) Managers() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var addrs []string
	for id, peer := range m.peers {
		if id != m.cfg.ID && peer.manager.IsValid() {
			addrs = append(addrs, peer.manager.String())
		}
	}
	slices.Sort(addrs)
	return addrs
}
