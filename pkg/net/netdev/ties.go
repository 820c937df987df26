package netdev

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel's times are ticks of up to 10 ms. A response and the next request often share a tick, as do
// a request and a fast response. The state of TCP's delayed acknowledgements tells the two apart.
//
// A socket that responds quickly becomes interactive ("pingpong" in the kernel): it delays its
// acknowledgements, to send them with the next response. If no response follows a request within about
// 40 ms, the socket sends the acknowledgement alone and is no longer interactive.

// fullSegment is the least size of a packet that a longer message has filled, in bytes.
const fullSegment = 1000

// socketTables list the TCP sockets of each address family. Socket monitoring does not say which are interactive.
var socketTables = map[uint8]string{unix.AF_INET: "/proc/thread-self/net/tcp", unix.AF_INET6: "/proc/thread-self/net/tcp6"}

// tied reports whether both sides sent their last data in the same tick.
func (c connection) tied() bool {
	return c.state == tcpEstablished && c.inode != 0 && c.packetsIn > 0 && c.packetsOut > 0 && c.sent == c.heard
}

// askedLast reports whether the client of a tied connection sent the last data.
//
// A request of several packets is acknowledged at once, so the socket stays interactive. It looks like a
// response that the client has acknowledged at once. Such a tie counts as a request if the client has
// sent full packets, and more than it has received.
func (c connection) askedLast(interactive bool) bool {
	return !interactive || c.acked == c.heard && c.segment >= fullSegment && c.in > c.out
}

// breakTies makes the server's data a moment older in the tied connections whose client sent last.
// The connections must be of the thread's own network namespace.
func breakTies(conns []connection) error {
	for family, name := range socketTables {
		tied := func(c connection) bool { return c.family == family && c.tied() }
		if !slices.ContainsFunc(conns, tied) {
			continue
		}
		table, err := os.ReadFile(name)
		if err != nil {
			return fmt.Errorf("read the sockets' state: %w", err)
		}
		sockets := interactiveSockets(string(table))
		for i, c := range conns {
			if interactive, open := sockets[c.inode]; open && tied(c) && c.askedLast(interactive) {
				conns[i].sent += time.Microsecond
			}
		}
	}
	return nil
}

// interactiveSockets reads a socket table, and returns for each inode whether the socket is interactive.
// The format is in the kernel's Documentation/networking/proc_net_tcp.rst.
func interactiveSockets(table string) map[uint32]bool {
	const inodeField, ackField = 9, 14
	sockets := make(map[uint32]bool)
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) <= ackField {
			continue
		}
		inode, inodeErr := strconv.ParseUint(fields[inodeField], 10, 32)
		ack, ackErr := strconv.ParseUint(fields[ackField], 10, 32)
		if inodeErr == nil && ackErr == nil {
			sockets[uint32(inode)] = ack&1 != 0
		}
	}
	return sockets
}
