package e2e

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

const nearPort = 8082 // of the service with prefer: local

var (
	siteAddr  = netip.MustParseAddr("10.201.0.200")
	siteAddrs = []netip.Addr{siteAddr, lab.Addr6(siteAddr)}
)

// TestFloatingTraffic has clients of an IPv4 and an IPv6 address. The addresses move by command, by a drain,
// and after a power loss.
func TestFloatingTraffic(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Datapath: lab.DatapathTC})
	c.deploy(t, "floating", "v1")
	c.awaitNames(t, "app.internal")
	for _, addr := range siteAddrs {
		c.run(t, "n1", "address", "add", addr.String())
		c.moveAddress(t, addr, "n2")
	}
	t.Run("move", func(t *testing.T) { moveUnderLoad(t, c, "n1", "n3", "n2") })
	t.Run("drain", func(t *testing.T) { drainHolder(t, c, "n2") })
	t.Run("power loss", func(t *testing.T) { loseHolder(t, c, "n3") })
}

// moveUnderLoad opens connections without a pause. Each holder gives them to its own task, so no two choose alike.
func moveUnderLoad(t *testing.T, c *cluster, holders ...string) {
	const clientsOfAnAddress = 4
	ctx, cancel := context.WithCancel(t.Context())
	k := &askers{cancel: cancel}
	defer k.end()
	for _, addr := range siteAddrs {
		for range clientsOfAnAddress {
			v := c.byPort(netip.AddrPortFrom(addr, nearPort), false, k.countConnection)
			mustDo(t, v.ask(ctx, 0))
			k.workers.Go(func() { k.visit(ctx, v, addr.String(), 0) })
		}
	}
	start := time.Now()
	for _, holder := range holders {
		for _, addr := range siteAddrs {
			c.moveAddress(t, addr, holder)
		}
		pause(ctx, addressholder.Linger)
	}
	k.end()
	k.noFailures(t, "clients of the moving addresses", start)
}

func drainHolder(t *testing.T, c *cluster, holder string) {
	ctx, cancel := context.WithCancel(t.Context())
	k := &askers{byName: true, cancel: cancel}
	defer k.end()
	b := c.browser(t, "n1")
	for _, addr := range siteAddrs {
		b.addr = netip.AddrPortFrom(addr, 443).String()
		for _, keep := range []bool{false, true} {
			byName, err := byTCP([]string{"app.internal"}, false, keep)(b, k.countConnection)
			mustDo(t, err)
			for _, v := range []nameClient{byName, c.byPort(netip.AddrPortFrom(addr, probePort), keep, k.countConnection)} {
				mustDo(t, v.ask(ctx, 0))
				k.workers.Go(func() { k.visit(ctx, v, addr.String(), pollEach) })
			}
		}
	}
	start := time.Now()
	c.run(t, "n1", "node", "drain", holder)
	for _, addr := range siteAddrs {
		c.awaitHolder(t, addr, c.names(holder)...)
	}
	k.end()
	k.noFailures(t, "clients of the drained holder", start)
}

// byPort returns a client outside the cluster that calls a published port.
func (c *cluster) byPort(at netip.AddrPort, keep bool, opened func()) nameClient {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		opened()
		return c.outside().dial(ctx, network, addr)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: !keep, DialContext: dial}}
	return nameClient{leave: client.CloseIdleConnections, ask: func(ctx context.Context, _ int) error {
		return exchange(ctx, client, http.MethodGet, "http://"+at.String()+"/whoami", "", new(identity))
	}}
}

// loseHolder has idle connections and downloads to a task on n1. The service is scaled before the loss, so the
// tables no longer choose the tasks that they chose for these connections.
func loseHolder(t *testing.T, c *cluster, holder string) {
	survivors := map[string]bool{}
	for _, task := range c.mustServe(t, "floating_web") {
		survivors[replica(task)] = task.NodeName != holder
	}
	var idle live // not Go's HTTP client, which gives up a connection by itself on a busy machine
	var downloads []*stream
	for _, addr := range siteAddrs {
		c.moveAddress(t, addr, holder)
		for want := len(idle) + 20; len(idle) < want; {
			conn, err := c.outside().dial(t.Context(), "tcp", netip.AddrPortFrom(addr, probePort).String())
			mustDo(t, err)
			defer conn.Close()
			kept := &liveConn{Conn: conn, answers: bufio.NewReader(conn)}
			mustDo(t, kept.ask())
			if survivors[kept.replica] {
				idle = append(idle, kept)
			}
		}
		download, err := c.outside().startStream(netip.AddrPortFrom(addr, probePort).String(), func(name string) bool { return survivors[name] })
		mustDo(t, err)
		downloads = append(downloads, download)
	}
	c.run(t, "n1", "service", "scale", "floating_web=5")

	mustDo(t, c.Kill(t.Context(), holder))
	for _, addr := range siteAddrs {
		c.awaitHolder(t, addr, c.names(holder)...)
	}
	idle.mustAnswer(t, "after the holder's loss")
	for _, download := range downloads {
		stood := download.bytes.Load()
		await(t, patience, "a download goes on", func() error {
			select {
			case <-download.done:
				t.Fatal(download.end())
			default:
			}
			if download.bytes.Load() == stood {
				return fmt.Errorf("it stays at %d bytes", stood)
			}
			return nil
		})
		mustDo(t, download.end())
	}
}

// moveAddress gives a floating address to a node, as soon as the node can hold it.
func (c *cluster) moveAddress(t *testing.T, addr netip.Addr, node string) {
	t.Helper()
	await(t, patience, fmt.Sprint("move ", addr, " to ", node), func() error {
		_, err := c.Orch(t.Context(), "n1", "address", "move", addr.String(), "--node", node)
		return err
	})
	c.awaitHolder(t, addr, node)
}

// awaitHolder waits until the kernel of one of the nodes has an address.
func (c *cluster) awaitHolder(t *testing.T, addr netip.Addr, nodes ...string) {
	t.Helper()
	await(t, patience, fmt.Sprint(addr, " is on one of ", nodes), func() error {
		var all []net.Addr
		for _, node := range nodes {
			mustDo(t, c.In(node, func() error {
				own, err := net.InterfaceAddrs()
				all = append(all, own...)
				return err
			}))
		}
		if !slices.ContainsFunc(all, func(a net.Addr) bool { return netip.MustParsePrefix(a.String()).Addr() == addr }) {
			return fmt.Errorf("they have %v", all)
		}
		return nil
	})
}
