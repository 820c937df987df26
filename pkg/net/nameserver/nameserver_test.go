package nameserver

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
)

func TestAChangeIsServedWhenItReturns(t *testing.T) {
	n := newNode(t)
	for i := range 50 {
		db := fmt.Sprint("10.128.1.", i)
		n.daemon.Set(zoneWith(db))
		n.resolves(db)
	}
}

func TestANewDaemonKeepsZoneAndSockets(t *testing.T) {
	n := newNode(t)
	before := n.sockets()
	n.startDaemon(long)
	must(t, n.daemon.Check())
	n.resolves("10.128.0.1")
	must(t, n.daemon.Join("web", n.netns))
	if now := n.sockets(); before == "" || now != before {
		t.Errorf("a second Join has replaced the sockets:\n%s%s", before, now)
	}
}

func TestAHandOverLosesNoQuery(t *testing.T) {
	n := newNode(t)
	var answers atomic.Int64
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, network := range []string{"udp", "udp", "tcp"} {
		asking.Go(func() {
			for i := 0; ctx.Err() == nil && (network == "udp" || i < 10000); i++ { // each connection uses up a port
				if err := n.lookUp(network, "10.128.0.1"); err != nil {
					t.Error(err)
					stop()
				}
				answers.Add(1)
			}
		})
	}
	for range 10 {
		n.ends(n.startProcess(long), "exit status 0")
		before := answers.Load()
		await(t, "answers", func() bool { return answers.Load() > before+10 || ctx.Err() != nil })
	}
	t.Logf("%d queries", answers.Load())
}

// Version 0.6.0 also hands over the sockets at which it answers on the node. They must not stay open.
func TestSocketsWithoutATaskAreClosed(t *testing.T) {
	n := newNode(t)
	kill(n.process)
	old, err := Start(Config{Dir: n.dir, Patience: long, Log: slog.New(slog.DiscardHandler), Level: new(slog.LevelVar)})
	must(t, err)
	defer old.control.Close()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	streams, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	old.serveAt(place{}, dns.Sockets{Packets: packets, Streams: streams})
	handedOver := make(chan error, 1)
	go func() {
		conn, err := old.control.AcceptUnix()
		if err == nil {
			defer conn.Close()
			err = peer{conn, long}.receive(new(request))
		}
		if err == nil {
			err = old.handOver(peer{conn, long})
		}
		handedOver <- err
	}()
	n.startProcess(long)
	must(t, <-handedOver)
	old.Drain(t.Context())
	await(t, "the end of the node's sockets", func() bool {
		again, err := net.Listen("tcp", streams.Addr().String())
		return err == nil && again.Close() == nil
	})
	n.resolves("10.128.0.1")
}

func TestTheProcessOutlivesASuccessorThatDies(t *testing.T) {
	n := newNode(t)
	s, err := dial(n.dir, long)
	must(t, err)
	must(t, s.ask(opHandOver, new(inventory)))
	must(t, s.send(proceed{}))
	s.close()
	n.daemon.Set(zoneWith("10.128.0.2"))
	n.resolves("10.128.0.2")
}

func TestTheStateOutlivesTheProcess(t *testing.T) {
	n := newNode(t)
	kill(n.process)
	n.startProcess(long)
	n.resolves("10.128.0.1")
}

func TestTheDaemonKillsAProcessThatHangs(t *testing.T) {
	n := newNode(t)
	n.freezeProcess()
	n.startDaemon(short)
	n.daemon.Set(zoneWith("10.128.0.2"))
	n.ends(n.process, "signal: killed")
	if n.daemon.Check() == nil || n.daemon.Join("web", n.netns) == nil {
		t.Error("Check or Join succeeds without a process")
	}
	n.startProcess(long)
	n.resolves("10.128.0.2")
}

func TestASuccessorKillsAProcessThatHangs(t *testing.T) {
	n := newNode(t)
	n.freezeProcess()
	n.ends(n.startProcess(short), "signal: killed")
	n.resolves("10.128.0.1")
}

func TestLeaveClosesTheSockets(t *testing.T) {
	n := newNode(t)
	n.daemon.Leave("web")
	await(t, "the end of the sockets", func() bool { return n.sockets() == "" })
	must(t, n.daemon.Join("web", n.netns))
	n.resolves("10.128.0.1")
}

func TestADeadTaskLosesItsSocketsWithoutTheDaemon(t *testing.T) {
	n := newNode(t)
	ns, err := os.Open(n.netns)
	must(t, err)
	defer ns.Close()
	n.netns = fmt.Sprint("/proc/self/fd/", ns.Fd())
	kill(n.task)
	await(t, "the end of the sockets", func() bool { return n.sockets() == "" })
}

func TestATaskWithoutSocketsIsReported(t *testing.T) {
	n := newNode(t)
	if n.daemon.Join("odd", n.dir) == nil {
		t.Error("Join accepts a directory as a namespace")
	}
	if err := n.daemon.Check(); err == nil || !strings.HasPrefix(err.Error(), "task odd: ") {
		t.Errorf("Check: %v", err)
	}
	n.resolves("10.128.0.1")
	n.daemon.Leave("odd")
	must(t, n.daemon.Check())
}

func TestTheDaemonRestoresRemovedFiles(t *testing.T) {
	n := newNode(t)
	must(t, os.RemoveAll(n.dir))
	n.ends(n.process, "exit status 0")
	n.startProcess(long)
	must(t, n.daemon.Check())
	n.resolves("10.128.0.1")
}

func TestRemoveLeavesNothing(t *testing.T) {
	n := newNode(t)
	n.freezeProcess()
	must(t, Remove(n.dir))
	n.ends(n.process, "signal: killed")
	if _, err := os.Stat(n.dir); !os.IsNotExist(err) {
		t.Errorf("the directory: %v", err)
	}
}
