package netdev

import (
	"slices"
	"strings"
	"testing"
)

// A slot's next task may get the address while the interface of its ended task still exists.
func TestNextTaskWithSameAddress(t *testing.T) {
	f := newFabric(t)
	f.attach(t, taskA, newNS(t), addrA)
	f.attach(t, taskB, newNS(t), addrA)
	for _, step := range []func() error{
		func() error {
			repaired, err := f.links.Repair()
			if slices.Contains(repaired, "routes to tasks") {
				t.Error("the repair has routed the address to the ended task")
			}
			return err
		},
		func() error { return f.links.Detach(taskA) },
	} {
		in(t, f.node, step)
		if route := ip(t, f.node, "route", "get", addrA.String()); !strings.Contains(route, DeviceName(taskB)) {
			t.Errorf("the route is %q, want one to %s", route, DeviceName(taskB))
		}
	}
}

// A task that an earlier version attached keeps its one address.
func TestAddressOfEarlierVersion(t *testing.T) {
	f := newFabric(t)
	task := newNS(t)
	f.attach(t, taskA, task, addrA)
	sh(t, task, "ip -4 address flush dev eth0; ip address add 10.128.0.5/32 dev eth0")
	f.attach(t, taskA, task, addrA)
	if got := ip(t, task, "-4", "-brief", "address", "show", "dev", "eth0"); strings.Count(got, "/") != 1 {
		t.Errorf("addresses: %s", got)
	}
}

// Version 0.6.0 has put its name server's address on the loopback device.
func TestSetupRemovesAddressOf06(t *testing.T) {
	f := newFabric(t)
	sh(t, f.node, "ip address add 169.254.20.53/32 scope host dev lo; ip address add 169.254.20.10/32 scope host dev lo")
	for range 2 {
		in(t, f.node, f.links.Setup)
		got := ip(t, f.node, "-4", "-brief", "address", "show", "dev", "lo")
		if strings.Contains(got, "169.254.20.53") || !strings.Contains(got, "169.254.20.10") {
			t.Errorf("the addresses are %q, want only that of orch removed", got)
		}
	}
}
