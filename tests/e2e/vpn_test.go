package e2e

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// The uplink of n2 stands for a VPN, which deletes its device when it stops. Visitors use another card, and the
// service has tasks on both nodes.
func TestVPNRestarts(t *testing.T) {
	t.Parallel()
	const node, public, client = "n2", "203.0.113.1", "203.0.113.100"
	c := newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC, Lease: 5 * time.Minute})
	c.deploy(t, probes, "v1")
	c.settle(t)
	tasks := c.mustServe(t, "probe_echo")
	local := tasks[slices.IndexFunc(tasks, func(task api.TaskEntry) bool { return task.NodeName == node })]
	visitor := c.beside(t, node, public, client)
	var device *net.Interface // a VPN has no hardware address that could change
	mustDo(t, c.In(node, func() (err error) {
		device, err = net.InterfaceByName("eth0")
		return err
	}))
	stopVPN := func() { ipIn(t, c.NamespaceName(node), "link del eth0\n") }
	startVPN := func() {
		ipIn(t, c.NamespaceName("sw"), fmt.Sprintf("link add %s master sw up type veth peer name eth0 netns %s\n", node, c.NamespaceName(node)))
		ipIn(t, c.NamespaceName(node), fmt.Sprintf("link set eth0 address %s up\naddr add %s/24 dev eth0\n", device.HardwareAddr, c.find(node).Addr))
	}
	serves := func(what string, from vantage, addr string, replicas int) {
		t.Helper()
		took := await(t, patience, what, func() error {
			count, err := from.tally(func() (identity, error) { return from.whoami(addr) }, 40)
			if err == nil && len(count) < replicas {
				err = fmt.Errorf("only these tasks answer: %v", count)
			}
			return err
		})
		t.Logf("%s: after %.1f s", what, took.Seconds())
	}
	servesAlone := func(when string) {
		t.Helper()
		serves("visitors are served "+when, visitor, at(public, probePort), 1)
		c.callsOut(t, local, visitor, client)
	}
	recovers := func() {
		t.Helper()
		serves("visitors reach all tasks", visitor, at(public, probePort), len(tasks))
		serves("the other node reaches all tasks", c.outside(), c.addr("n1", probePort), len(tasks))
		c.stillServe(t, "probe_echo", tasks)
	}
	recovers()

	stopVPN()
	servesAlone("without the VPN")
	startVPN()
	await(t, patience, "the daemon ends, so that systemd restarts it", func() error {
		if status := c.Status(c.find(node)); status.State != lab.StateFailed {
			return fmt.Errorf("it is %s", status.State)
		}
		return nil
	})
	servesAlone("between two daemons")
	mustDo(t, c.Start(t.Context(), node))
	recovers()

	mustDo(t, c.StopDaemon(t.Context(), node))
	stopVPN()
	ipIn(t, c.NamespaceName("sw"), "link add "+node+" type bridge\n") // Start wants a port
	mustDo(t, c.Start(t.Context(), node))
	servesAlone("by a daemon that has started without the VPN")
	ipIn(t, c.NamespaceName("sw"), "link del "+node+"\n")
	startVPN()
	recovers() // may take 30 s: after two outages in a row, n1 avoids the path as one that flaps
}

// callsOut waits until a task reaches a server at an address of another machine.
func (c *cluster) callsOut(t *testing.T, task api.TaskEntry, machine vantage, addr string) {
	t.Helper()
	var server net.Listener // the kernel completes the handshakes
	mustDo(t, machine.in(func() (err error) {
		server, err = net.Listen("tcp", net.JoinHostPort(addr, "0"))
		return err
	}))
	defer server.Close()
	from := c.inside(t, task)
	await(t, patience, task.Name()+" reaches "+addr, func() error {
		conn, err := from.dialBriefly("tcp", server.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err
	})
}
