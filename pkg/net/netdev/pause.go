package netdev

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// pausePoll is how often AwaitPause checks the connections.
	pausePoll = time.Millisecond
	// slowAnswer is the age from which breakTies knows the order of a request and a response in the
	// same tick of the kernel's clock. Until then, the client may be waiting.
	slowAnswer = 200 * time.Millisecond
	// answerPatience is how long AwaitPause waits for a response while no client waits for one.
	answerPatience = 2 * time.Second
)

// AwaitPause waits for the moment at which stopping the servers in the network namespace at path
// does least harm: right after a response, while no client waits for another one. It returns
// when ctx ends at the latest, and reports whether there was such a pause. The clients of
// heartbeats never wait.
func (l *Links) AwaitPause(ctx context.Context, path string, heartbeats []api.ConnectionID) (paused bool, err error) {
	err = Do(path, func() error {
		conns, err := connectionsHere(unix.IPPROTO_TCP, openStates|1<<tcpListen)
		if err != nil {
			return err
		}
		turns := make([]turn, 0, len(conns))
		for _, c := range ofClients(conns) {
			turns = append(turns, firstTurn(c))
		}
		waits := func(t turn) bool { return t.waits() && !slices.Contains(heartbeats, t.name()) }
		for began, answered := time.Now(), len(turns) == 0; ; {
			paused = !slices.ContainsFunc(turns, waits)
			if paused && (answered || time.Since(began) >= answerPatience) {
				return nil
			}
			if !wait.Sleep(ctx, pausePoll) {
				return nil
			}
			if turns, answered, err = update(turns); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return false, fmt.Errorf("wait for a pause of the connections in %s: %w", path, err)
	}
	return paused, nil
}

// update returns the present turns of the open connections, and whether a server has sent a
// response or closed a connection since.
func update(turns []turn) (now []turn, answered bool, err error) {
	for _, t := range turns {
		c, open, err := t.again()
		if err != nil {
			return nil, false, err
		}
		if open {
			look := []connection{c}
			if t.guess && c.heard >= slowAnswer {
				if err := breakTies(look); err != nil {
					return nil, false, err
				}
			}
			now = append(now, t.next(look[0]))
		}
		answered = answered || !open || c.out != t.out
	}
	return now, answered, nil
}

// turn is a connection and the side that sent last. The kernel's times are ticks of up to 4 ms, in
// which both sides may have sent.
type turn struct {
	connection
	client bool // the client sent last
	guess  bool // both sides sent in one tick, and the order was not seen
}

func firstTurn(c connection) turn {
	if c.packetsIn > 0 && c.out == 0 { // the first request, perhaps in the tick of the handshake
		return turn{c, true, false}
	}
	guess := c.heard == c.sent && c.heard < slowAnswer
	return turn{c, c.in > 0 && (c.heard < c.sent || guess), guess}
}

// next returns the turn after the connection has changed to now. If both sides sent in one tick, the
// byte counters decide. If both counters grew, the same side as before sent last.
func (t turn) next(now connection) turn {
	in, out := now.in != t.in, now.out != t.out
	switch {
	case now.heard != now.sent:
		return firstTurn(now)
	case in != out:
		return turn{now, in, false}
	case t.guess && now.heard >= slowAnswer:
		return firstTurn(now)
	}
	return turn{now, t.client, t.guess}
}

// waits reports whether the client waits for a response, or the rest of one.
func (t turn) waits() bool {
	return t.client || t.state == tcpSynReceived || t.unread > 0 || t.unack > 0
}
