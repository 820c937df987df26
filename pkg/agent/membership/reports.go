package membership

import (
	"bytes"
	"maps"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/api"
)

const (
	reportKind     = 'a' // first byte of the message: a report on floating addresses
	reportsWaiting = 1024
)

// SendReport sends a message about floating addresses to every other live node, as one encrypted datagram each.
// Delivery is not guaranteed.
func (m *Members) SendReport(report []byte) { m.sendToAll(append([]byte{reportKind}, report...)) }

// Reports delivers the messages of other nodes' SendReport. A reader that is more than reportsWaiting behind misses
// some. All calls return the same channel.
func (m *Members) Reports() <-chan []byte { return m.reports }

func (m *Members) sendToAll(msg []byte) {
	list := m.list.Load()
	if list == nil {
		return
	}
	m.mu.Lock()
	peers := maps.Clone(m.peers)
	m.mu.Unlock()
	for id, peer := range peers {
		if !peer.alive || id == m.cfg.ID {
			continue
		}
		if err := list.SendToAddress(memberlist.Address{Addr: peer.addr, Name: string(id)}, msg); err != nil {
			m.cfg.Log.Debug("gossip: send a message", "node", id, "err", err)
		}
	}
}

// NotifyMsg implements memberlist.Delegate.
func (d delegate) NotifyMsg(msg []byte) {
	if len(msg) == 1+api.IDLength && msg[0] == reminderKind {
		d.deliver(d.out, api.TaskID(msg[1:]))
		return
	}
	if len(msg) == 1+api.IDLength && msg[0] == haltKind {
		d.deliver(d.halts, api.TaskID(msg[1:]))
		return
	}
	if isEcho(msg) {
		d.takeEcho(msg)
		return
	}
	if len(msg) == 0 || msg[0] != reportKind {
		d.hints.NotifyMsg(msg)
		return
	}
	select {
	case d.reports <- bytes.Clone(msg[1:]):
	default:
	}
}
