package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/orch-dev/orch/pkg/api"
)

// A question is its kind, a token, and the asker's gossip address. The answer is its kind and the token.
const (
	questionKind = 'q'
	answerKind   = 'e'
	tokenLength  = 16
)

// Echo sends datagrams to a node's gossip address until one is answered, or ctx ends. Unlike memberlist's Ping, it accepts an answer
// from any distance.
func (m *Members) Echo(ctx context.Context, id api.NodeID, addr netip.AddrPort) error {
	list := m.list.Load()
	if list == nil {
		return errors.New("gossip has not started")
	}
	token, answered := rand.Text()[:tokenLength], make(chan struct{})
	m.echoes.Store(token, answered)
	defer m.echoes.Delete(token)
	question := append([]byte{questionKind}, token+m.Addr()...)
	for again := time.Tick(probeTimeout); ; {
		if err := list.SendToAddress(memberlist.Address{Addr: addr.String(), Name: string(id)}, question); err != nil {
			return fmt.Errorf("ping %s: %w", addr, err)
		}
		select {
		case <-answered:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("ping %s: no response", addr)
		case <-again:
		}
	}
}

func isEcho(msg []byte) bool {
	return len(msg) > tokenLength && (msg[0] == questionKind || msg[0] == answerKind)
}

// takeEcho answers a question, or ends the Echo that awaits an answer.
func (m *Members) takeEcho(msg []byte) {
	token, rest := string(msg[1:1+tokenLength]), string(msg[1+tokenLength:])
	if msg[0] == answerKind {
		if answered, awaited := m.echoes.LoadAndDelete(token); awaited {
			close(answered.(chan struct{}))
		}
		return
	}
	list := m.list.Load()
	asker, err := netip.ParseAddrPort(rest)
	if list == nil || err != nil {
		return
	}
	if err := list.SendToAddress(memberlist.Address{Addr: asker.String()}, append([]byte{answerKind}, token...)); err != nil {
		m.cfg.Log.Debug("gossip: answer an echo", "addr", asker, "err", err)
	}
}
