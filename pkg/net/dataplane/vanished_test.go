package dataplane_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

// A container can end after the agent has seen its interface and before the plan with it is
// applied. The rest of the plan is applied.
func TestTaskInterfaceVanishes(t *testing.T) {
	c := newCluster(t, dataplane.ModeTC)
	n := c.nodes[0]
	n.ip("link del orc-caller\n")
	n.apply(c.plan(n, c.backends(1)...))
	if name, _, err := c.client.who(n.published()); err != nil || name != "web1" {
		t.Errorf("%q: %v; verdicts %v", name, err, nonZero(n))
	}
	// The task returns with a new interface.
	plan := c.plan(n, c.backends(1)...)
	i := slices.IndexFunc(plan.Endpoints, func(e api.PlanEndpoint) bool { return e.Addr == c.caller.addr })
	n.ip("link add orc-caller type veth peer name x\n")
	plan.Endpoints[i].IfIndex = c.index(n.space, "orc-caller")
	n.apply(plan)
	if got := n.attached("task", "orc-caller"); got.How != byTC().How {
		t.Errorf("the new interface: %+v", got)
	}
}

// manyVanish creates many interfaces of tasks and calls each repeatedly while they are deleted
// one by one. So some vanish in the middle of the call.
func (n *node) manyVanish(prepare func(devices []net.Interface), each func() error) {
	n.t.Helper()
	const many = 100
	var begin, end strings.Builder
	for i := range many {
		fmt.Fprintf(&begin, "link add v%d type veth peer name p%d\n", i, i)
		fmt.Fprintf(&end, "link del v%d\n", i)
	}
	n.ip(begin.String())
	var devices []net.Interface
	n.must(func() (err error) {
		devices, err = net.Interfaces()
		return err
	})
	devices = slices.DeleteFunc(devices, func(dev net.Interface) bool { return dev.Name[0] != 'v' })
	if len(devices) != many {
		n.t.Fatalf("%d interfaces", len(devices))
	}
	prepare(devices)
	ended := make(chan error, 1)
	go func() {
		cmd := exec.Command("ip", "-n", n.name, "-batch", "-")
		cmd.Stdin = strings.NewReader(end.String())
		ended <- cmd.Run()
	}()
	n.must(func() error {
		for {
			if err := each(); err != nil {
				return errors.Join(err, <-ended)
			}
			select {
			case err := <-ended:
				return err
			default:
			}
		}
	})
}

// newLoneNode returns a node without other nodes.
func newLoneNode(t *testing.T, name string) *node {
	needFabric(t)
	f := &fabric{t: t, prefix: fmt.Sprintf("%s-%d", name, os.Getpid())}
	n := &node{space: f.space("node"), addr: underlay.Addr().Next(), mode: dataplane.ModeTC, pins: "/sys/fs/bpf/" + f.prefix}
	n.ip("link add eth0 type veth peer name switch\n")
	n.open()
	t.Cleanup(n.purge)
	return n
}

// Containers can end while a daemon starts.
func TestTaskInterfacesVanishAtStart(t *testing.T) {
	n := newLoneNode(t, "dpw")
	for range 3 {
		n.manyVanish(func(devices []net.Interface) {
			plan, addr := api.NetworkPlan{Node: "n", Underlay: n.addr, Pool: pool}, pool.Addr()
			for _, dev := range devices {
				addr = addr.Next()
				plan.Endpoints = append(plan.Endpoints, api.PlanEndpoint{Addr: addr, Node: n.addr, IfIndex: dev.Index})
			}
			n.apply(plan)
		}, n.dp.SwitchAttachments)
	}
}

// If a container ends, its filter does not count as removed by another program.
func TestFiltersVanishDuringRepair(t *testing.T) {
	n := newLoneNode(t, "dpx")
	for range 3 {
		n.manyVanish(func(devices []net.Interface) {
			var filters strings.Builder
			for _, dev := range devices {
				fmt.Fprintf(&filters, "qdisc add dev %s clsact\n", dev.Name)
				fmt.Fprintf(&filters, "filter add dev %s ingress protocol all pref 111 handle 1 bpf bytecode \"1,6 0 0 0\" flowid 1:1\n", dev.Name)
				if err := os.Mkdir(filepath.Join(n.pins, "links", fmt.Sprint("task_", dev.Index)), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command("tc", "-n", n.name, "-batch", "-")
			cmd.Stdin = strings.NewReader(filters.String())
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("tc: %v\n%s", err, out)
			}
		}, func() error {
			if repaired, err := n.dp.Repair(); err != nil || len(repaired) > 0 {
				return fmt.Errorf("repaired %v: %w", repaired, err)
			}
			return nil
		})
	}
}
