package agent

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// The kernel knows no requests. It knows how much each side of a connection has sent, and when. A
// stopping task's connections are watched for a while, and their rhythm tells requests from heartbeats.
const (
	// quiet is the silence after which an answered connection is idle. It is also how long a connection
	// is watched before it can count as lasting, so that a short session of several requests can end.
	quiet = 5 * time.Second
	// flowing is the longest silence within a transfer that the other side acknowledges, as in HTTP/2.
	flowing = 500 * time.Millisecond
	// bulk is the least that such a transfer sends for each packet of the other side, in bytes.
	bulk = 4096
	// A one-way heartbeat stays below both limits in every second. A transfer exceeds at least one of them.
	beatBytes, beatPackets = 512, 3
	// An acknowledgement follows the server's message within ackDelay, and has at most ackBytes.
	ackDelay, ackBytes = 100 * time.Millisecond, 80
	// abandoned is the silence after which a proxy's connection is judged like any other. It may be left over from
	// a machine that has crashed.
	abandoned = 5 * time.Minute
)

// use is what a connection does. The values from useRecent on delay a stop.
type use int

const (
	useIdle      use = iota
	useKept          // one request after the other, and none is open now
	useHeartbeat     // also a replication stream: the client's last message expects no response
	useRecent
	useConnecting
	useTransfer
	useProxied // a proxy keeps it open, so a client uses it
	useRequest
)

var useTexts = map[use]string{
	useRecent:     "it was in use in the last " + quiet.String(),
	useConnecting: "the client is connecting",
	useTransfer:   "a transfer is running",
	useProxied:    "a WebSocket or a request is open",
	useRequest:    "the client waits for a response",
}

// watched is a connection and what earlier looks have shown.
type watched struct {
	api.Connection
	at    time.Time // of the last look
	first api.Connection
	since time.Time     // of the first look
	gap   time.Duration // the longest silence that a message has ended
	// run is the connection when the present speaker began to send alone, and runAt the time of that message.
	run     api.Connection
	runAt   time.Time
	proxied bool // the client is a proxy that keeps no unused connection
	lost    bool // the client was such a proxy, and has ended
}

// watch has the clients' connections to one task.
type watch map[api.ConnectionID]watched

// after returns the watch after another look at all connections.
func (w watch) after(conns []api.Connection, now time.Time) watch {
	next := make(watch, len(conns))
	for _, c := range conns {
		old, known := w[c.ID]
		spoke := now.Add(-silence(c))
		in, out := c.In.Bytes != old.In.Bytes, c.Out.Bytes != old.Out.Bytes
		if !known || c.In.Bytes < old.In.Bytes || c.Out.Bytes < old.Out.Bytes { // a client may use its port again
			next[c.ID] = watched{Connection: c, at: now, first: c, since: now, run: c, runAt: spoke}
			continue
		}
		if in || out {
			old.gap = max(old.gap, spoke.Sub(old.at.Add(-silence(old.Connection))))
			if in == out || in != clientLast(old.Connection) {
				old.run, old.runAt = c, spoke
			}
		}
		old.Connection, old.at = c, now
		next[c.ID] = old
	}
	return next
}

// noteProxies marks the connections from these addresses, and only these, as those of proxies.
func (w watch) noteProxies(addrs []netip.Addr) {
	for id, c := range w {
		was := c.proxied || c.lost
		c.proxied = slices.Contains(addrs, id.Client.Addr())
		c.lost = was && !c.proxied
		w[id] = c
	}
}

// forgetProxies has the connections of proxies judged like all others.
func (w watch) forgetProxies() {
	for id, c := range w {
		c.proxied = false
		w[id] = c
	}
}

// onlyProxied reports whether proxies have all connections that are in use, and there is at least one.
func (w watch) onlyProxied() (found bool) {
	for _, c := range w {
		use := c.use()
		if use != useProxied && use != useIdle {
			return false
		}
		found = found || use == useProxied
	}
	return found
}

// hasNewcomers reports whether a connection that has just appeared would delay a stop.
func (w watch) hasNewcomers() bool {
	for _, c := range w {
		if c.use() >= useRecent && c.at.Sub(c.since) < closePatience {
			return true
		}
	}
	return false
}

func silence(c api.Connection) time.Duration { return min(c.In.Silent, c.Out.Silent) }

// clientLast reports whether the client has sent the last data. Its first request may be in the tick of the handshake.
func clientLast(c api.Connection) bool {
	return c.In.Packets > 0 && (c.Out.Packets == 0 || c.In.Silent < c.Out.Silent)
}

func (w watched) use() use {
	switch {
	case w.lost:
		return useIdle
	case w.Connecting:
		return useConnecting
	case w.proxied && !w.Closing && !w.Closed && silence(w.Connection) < abandoned:
		return useProxied
	case w.Out.Queued > bulk, w.Closing && w.Out.Queued > 0:
		return useTransfer
	case w.Closing && w.In.Queued == 0:
		return useIdle
	}
	if use, ok := w.lasting(); ok {
		return use
	}
	switch {
	case w.In.Queued > 0, clientLast(w.Connection):
		return useRequest
	case w.Out.Queued > 0:
		return useTransfer
	case silence(w.Connection) < quiet:
		return useRecent
	}
	return useIdle
}

// lasting returns the use of a connection that has gone on sending while it was watched. A connection that
// falls out of its rhythm is not lasting: its last message may be a slow request.
func (w watched) lasting() (_ use, ok bool) {
	silent := silence(w.Connection)
	if w.at.Sub(w.since) < quiet || w.gap == 0 || silent > w.gap*3/2 {
		return 0, false
	}
	in, out := grown(w.first.In, w.In), grown(w.first.Out, w.Out)
	both := in.Packets > 0 && out.Packets > 0
	alone := cmp.Or(grown(w.run.In, w.In), grown(w.run.Out, w.Out))
	span := w.at.Add(-silent).Sub(w.runAt)
	switch {
	case alone.Bytes > 0 && float64(alone.Bytes) <= beatBytes*span.Seconds() && float64(alone.Packets) <= beatPackets*span.Seconds():
		return useHeartbeat, true
	case alone.Bytes > 0 && (!both || span > flowing || silent < flowing):
		return useTransfer, silent < quiet
	case !both:
		return 0, false
	case silent < flowing && max(in.Bytes, out.Bytes) >= bulk*uint64(min(in.Packets, out.Packets)):
		return useTransfer, true
	case !clientLast(w.Connection):
		return useKept, true
	}
	return useHeartbeat, w.Out.Silent-w.In.Silent <= ackDelay && in.Bytes <= ackBytes*uint64(in.Packets)
}

// grown returns the bytes and packets between two looks at a flow.
func grown(from, to api.Flow) api.Flow {
	return api.Flow{Bytes: to.Bytes - from.Bytes, Packets: to.Packets - from.Packets}
}

// with returns the connections with a use from least to most: the highest use first, then the oldest.
func (w watch) with(least, most use) (ids []api.ConnectionID) {
	for id, c := range w {
		if use := c.use(); least <= use && use <= most {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b api.ConnectionID) int {
		return cmp.Or(cmp.Compare(w[b].use(), w[a].use()), w[a].since.Compare(w[b].since), a.Client.Compare(b.Client), cmp.Compare(a.Port, b.Port))
	})
	return ids
}

// awaited tells the user for which connection a stop waits. It returns "" if no connection delays the stop.
func (w watch) awaited() string {
	ids := w.with(useRecent, useRequest)
	if len(ids) == 0 {
		return ""
	}
	text := fmt.Sprintf("the connection from %s to port %d (%s)", ids[0].Client, ids[0].Port, useTexts[w[ids[0]].use()])
	if len(ids) > 1 {
		text += fmt.Sprintf(" and %d more", len(ids)-1)
	}
	return text
}
