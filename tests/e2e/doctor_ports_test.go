package e2e

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// TestDoctorOnPorts has a lab of its own, because a node loses its IPv6 addresses.
func TestDoctorOnPorts(t *testing.T) {
	t.Parallel()
	goThrough(t, lab.Options{Datapath: lab.DatapathTC}, []step{
		{"hidden listener", []string{probes}, testHiddenListener},
		{"a node without IPv6", []string{probes}, testNodeWithoutIPv6},
	})
}

// A program of a node cannot listen on a published port, unless the daemon is away. Doctor names the program then.
func testHiddenListener(t *testing.T, c *cluster) {
	listen := func() (program net.Listener, _ error) {
		err := c.In("n2", func() (err error) {
			program, err = net.Listen("tcp4", at("0.0.0.0", probePort))
			return err
		})
		return program, err
	}
	portIsHeld := func() error {
		program, err := listen()
		switch {
		case err == nil:
			program.Close()
			return errors.New("a program can listen on it")
		case errors.Is(err, syscall.EADDRINUSE):
			return nil
		}
		return err
	}
	if err := portIsHeld(); err != nil {
		t.Fatal(err)
	}
	c.awaitFaults(t, "n1", "listeners", "")

	if err := c.StopDaemon(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	program, err := listen()
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if err := c.Start(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	c.awaitFaults(t, "n1", "listeners", "", finding{node: "n2", level: doctor.Warn, found: "0.0.0.0:8081, but probe_echo", do: "ss -ltnp", see: "clients-get-no-answer"})
	program.Close()
	c.awaitFaults(t, "n1", "listeners", "")
	await(t, patience, "the daemon holds the port again", portIsHeld)
	c.settle(t)
}

// Doctor names the task that has started without IPv6, and its advice brings the task IPv6 clients.
func testNodeWithoutIPv6(t *testing.T, c *cluster) {
	task := c.mustServe(t, "probe_echo")[0]
	restartWith := func(settings ...string) {
		t.Helper()
		if out, err := c.Exec(t.Context(), task.NodeName, append([]string{"sysctl", "-w"}, settings...)...); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		c.run(t, "n1", "restart", task.Name())
		c.settle(t)
	}
	c.awaitFaults(t, "n1", "IPv6", "")
	restartWith("net.ipv6.conf.all.disable_ipv6=1", "net.ipv6.conf.default.disable_ipv6=1")
	c.awaitFaults(t, "n1", "IPv6", "", finding{node: task.NodeName, level: doctor.Warn, found: task.Name(), do: "disable_ipv6=0", see: "clients-get-no-answer"})
	restartWith("net.ipv6.conf.all.disable_ipv6=0")
	c.awaitFaults(t, "n1", "IPv6", "")
	addr := at(lab.Addr6(c.find(c.names(task.NodeName)[0]).Addr).String(), probePort)
	count, err := c.outside().tally(func() (identity, error) { return c.outside().whoami(addr) }, 100)
	if err != nil || len(count) != 3 {
		t.Errorf("IPv6 clients have reached %v: %v", count, err)
	}
}
