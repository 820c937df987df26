package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/netdev"
)

// The machines of the network. This process is on that of the clients.
var (
	clientsAddr  = netip.MustParseAddr("192.0.2.1")
	proxiesAddr  = netip.MustParseAddr("192.0.2.2")
	upstreamAddr = netip.MustParseAddr("192.0.2.3")
)

// network has the network namespace of each machine, as a path. The namespaces end with this process.
type network map[netip.Addr]string

const ownNamespace = "/proc/self/ns/net"

// newNetwork connects the machines to a switch that segments.
func newNetwork() (network, error) {
	hub, err := newNamespace()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(ip(hub, "link add br0 up type bridge"), netdev.Do(hub, skipFirewall)); err != nil {
		return nil, err
	}
	n := network{clientsAddr: fmt.Sprintf("/proc/%d/ns/net", os.Getpid())}
	for i, addr := range []netip.Addr{clientsAddr, proxiesAddr, upstreamAddr} {
		if n[addr] == "" {
			if n[addr], err = newNamespace(); err != nil {
				return nil, err
			}
		}
		if err := plug(n[addr], addr, hub, fmt.Sprint("port", i)); err != nil {
			return nil, fmt.Errorf("connect %s: %w", addr, err)
		}
	}
	return n, nil
}

// skipFirewall keeps a bridge's packets from iptables, which a switch does not have.
func skipFirewall() error {
	err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte("0"), 0)
	if errors.Is(err, os.ErrNotExist) { // the module is not loaded
		return nil
	}
	return err
}

// newNamespace returns the path of a new network namespace.
func newNamespace() (path string, err error) {
	err = netdev.Do(ownNamespace, func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0) // stays open
		path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
		return err
	})
	return path, err
}

// plug gives a machine a card with an address, at a port of the switch.
func plug(machine string, addr netip.Addr, hub, port string) error {
	const card = "eth0"
	if err := ip(hub, fmt.Sprintf("link add %s up master br0 type veth peer name %s netns %s", port, card, machine)); err != nil {
		return err
	}
	if err := ip(machine, fmt.Sprintf("address add %s/24 dev %s", addr, card), "link set "+card+" up", "link set lo up"); err != nil {
		return err
	}
	return errors.Join(
		netdev.Do(hub, func() error { return netdev.SetSegmenting(port) }),
		netdev.Do(machine, func() error { return netdev.SetGRO(card, true) }))
}

// ip runs commands of ip(8) in a network namespace.
func ip(namespace string, commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	return netdev.Do(namespace, func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("ip %q: %w: %s", commands, err, out)
		}
		return nil
	})
}
