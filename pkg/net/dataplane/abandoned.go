package dataplane

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

// If a client vanishes, the task's kernel gives up without a FIN or reset. The session and the flow would then stay
// as long as those of an idle connection. So the task's node sends the missing reset from the task's namespace. It
// takes the path of a reply, and ends both entries, also with direct server return.

// TaskSockets gives access to the sockets of this node's tasks.
type TaskSockets struct {
	// Enter calls do on a thread in the network namespace of a task. It may skip a task that does not run.
	Enter func(task netip.Addr, do func() error) error
	// Abandoned returns those connections to a server in the thread's namespace that certainly exist no more.
	Abandoned func(server netip.Addr, conns []api.ConnectionID) ([]api.ConnectionID, error)
}

// taskAddress is an address of a task.
type taskAddress struct{ task, server netip.Addr }

// idleSessions has a function for each connection that reports whether its session is still unused.
type idleSessions map[api.ConnectionID]func() bool

// ResetAbandoned ends the TCP connections whose socket in a task of this node is gone. It checks only the connections
// that have been idle for at least so long.
func (d *Dataplane) ResetAbandoned(idle time.Duration, sockets TaskSockets) error {
	all, err := d.idleSessions(idle)
	for at, sessions := range all {
		if failed := sockets.Enter(at.task, func() error { return sessions.resetAbandoned(at.server, sockets) }); failed != nil {
			err = errors.Join(err, fmt.Errorf("check the connections of %s: %w", at.server, failed))
		}
	}
	return err
}

func (d *Dataplane) idleSessions(idle time.Duration) (map[taskAddress]idleSessions, error) {
	s := d.ends()
	now, err := nowTicks()
	if s == nil || err != nil {
		return nil, err
	}
	all := make(map[taskAddress]idleSessions)
	add := func(k bpf.OrchSessionKey, v bpf.OrchSession, client netip.AddrPort, server netip.Addr, unused func() bool) {
		if k.Proto != unix.IPPROTO_TCP || isOver(v.Flags) || idleTicks(now, v.Seen) < ticksOf(idle) {
			return
		}
		at := taskAddress{addrOf(k.Backend), server}
		if all[at] == nil {
			all[at] = make(idleSessions)
		}
		all[at][api.ConnectionID{Client: client, Port: be16(k.BackendPort)}] = unused
	}
	v4, v6 := d.maps[bpf.OrchMapSessions], d.maps[bpf.OrchMapSessions6]
	err = errors.Join(
		each(v4, func(k bpf.OrchSessionKey, v bpf.OrchSession) {
			add(k, v, addrPort(k.Client, k.ClientPort), addrOf(k.Backend), func() bool {
				var again bpf.OrchSession
				return v4.Lookup(k, &again) == nil && again == v
			})
		}),
		each(v6, func(k bpf.OrchSession6Key, v bpf.OrchSession6) {
			server := bpf.OrchAddr6{W: [4]uint32{s.node.Pool6[0], s.node.Pool6[1], s.node.Pool6[2], k.K.Backend}}
			add(k.K, v.S, addrPort6(k.Client, k.K.ClientPort), addrPort6(server, 0).Addr(), func() bool {
				var again bpf.OrchSession6
				return v6.Lookup(k, &again) == nil && again == v
			})
		}))
	return all, err
}

// resetAbandoned runs in the task's namespace. The resets have the sequence number 0: see count_failure of flow.h.
func (sessions idleSessions) resetAbandoned(server netip.Addr, sockets TaskSockets) error {
	conns := make([]api.ConnectionID, 0, len(sessions))
	for c := range sessions {
		conns = append(conns, c)
	}
	abandoned, err := sockets.Abandoned(server, conns)
	if err != nil || len(abandoned) == 0 {
		return err
	}
	resets, err := openResets()
	if err != nil {
		return errors.Join(err, resets.close())
	}
	for _, c := range abandoned {
		if unused := sessions[c]; unused() { // the client may have connected again from the same port
			resets.send(netip.AddrPortFrom(server, c.Port), c.Client, 0)
			time.Sleep(resetPause)
		}
	}
	return resets.close()
}

// resetPause keeps many resets from overflowing a queue. A lost one leaves the ingress node's flow behind.
const resetPause = 100 * time.Microsecond
