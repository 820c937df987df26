package netdev

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

const stallStates = 1<<tcpListen | 1<<tcpEstablished | 1<<tcpCloseWait

// Stalls returns the TCP ports on which the network namespace at path accepts other machines and
// tasks, with the connections that make no progress. It sends no packet.
func Stalls(path string) ([]api.PortFacts, error) {
	conns, err := connectionsIn(path, unix.IPPROTO_TCP, stallStates)
	return stalls(conns, api.StallTime), err
}

// stalls counts the connections that have made no progress for the time limit.
func stalls(conns []connection, limit time.Duration) []api.PortFacts {
	ports, queued := make(map[uint16]*api.PortFacts), make(map[uint16]bool)
	for _, c := range conns {
		if c.state != tcpListen || c.addr.IsLoopback() {
			continue
		}
		if ports[c.port] == nil { // a port can have several listeners
			ports[c.port] = &api.PortFacts{Port: c.port}
		}
		ports[c.port].Full = ports[c.port].Full || c.unread > c.unack
		queued[c.port] = queued[c.port] || c.unread > 0
	}
	count := func(s *api.Stalled, age time.Duration) {
		if age >= limit {
			s.Count, s.Longest = s.Count+1, max(s.Longest, age)
		}
	}
	for _, c := range ofClients(conns) {
		switch p := ports[c.port]; {
		case p == nil:
		case c.inode == 0 && queued[c.port], c.out == 0 && c.hasData() && uint64(c.unread) >= c.in:
			count(&p.Unread, c.sent) // the connection's age, since nothing was sent
		case c.out > 0 && c.sent < limit:
			p.Sends = true
		case !c.hasData() || c.out > 0 && c.sent <= c.heard: // idle
		case c.state == tcpCloseWait:
			count(&p.Abandoned, c.heard)
		default:
			count(&p.Waiting, c.heard)
		}
	}
	var list []api.PortFacts
	for _, port := range api.SortedKeys(ports) {
		list = append(list, *ports[port])
	}
	return list
}

// hasData reports whether the client has sent data. The kernel counts a FIN as one byte.
func (c connection) hasData() bool {
	return c.in > 1 || c.in == 1 && c.state != tcpCloseWait
}
