package webpages

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// Limits for the page on managers. Anyone who reaches its port can connect and try codes, and the
// page calls the manager by the local socket, which has no limits.
const (
	maxConnections          = 256
	maxConnectionsPerSource = 64
	// maxStreams limits the requests in progress of one connection, maxViews the open views of one user.
	maxStreams = 32
	maxViews   = 64
	// Codes that this manager does not know are checked with the leader, at a limited rate: a burst
	// of unknownCodes, then one per unknownCodeEvery.
	unknownCodes     = 10
	unknownCodeEvery = time.Second
)

// counts counts what is in use, by its owner. The zero value is empty.
type counts struct {
	mu   sync.Mutex
	used map[string]int
}

// add changes an owner's count, and returns the result.
func (c *counts) add(owner string, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used == nil {
		c.used = make(map[string]int)
	}
	if c.used[owner] += n; c.used[owner] == 0 {
		delete(c.used, owner)
	}
	return c.used[owner]
}

// limitSources returns an http.Server.ConnState that keeps one machine from taking all connections.
func limitSources() func(net.Conn, http.ConnState) {
	var open counts
	return func(conn net.Conn, state http.ConnState) {
		source, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
		if state == http.StateClosed {
			open.add(source, -1)
		} else if state == http.StateNew && open.add(source, 1) > maxConnectionsPerSource {
			_ = conn.Close()
		}
	}
}
