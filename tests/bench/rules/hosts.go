package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

const (
	pins = "/sys/fs/bpf"
	card = "eth0" // of every host
)

// mountPins gives this thread its own BPF file system.
func mountPins() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace, which needs root: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("bpf", pins, "bpf", 0, ""); err != nil {
		return fmt.Errorf("mount a BPF file system: %w", err)
	}
	return nil
}

// host is the descriptor of a network namespace. It stays open until the process ends.
type host int

// newHosts creates a namespace for each host.
func newHosts(hosts ...*host) error {
	for _, h := range hosts {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open a network namespace: %w", err)
		}
		*h = host(fd)
		for key, value := range map[string]string{
			"ipv6/conf/default/disable_ipv6": "1", "bridge/bridge-nf-call-iptables": "0", "ipv4/ip_forward": "1",
			"ipv4/conf/all/rp_filter": "0", "ipv4/conf/default/rp_filter": "0",
			"ipv4/conf/all/send_redirects": "0", "ipv4/conf/default/send_redirects": "0",
		} {
			if err := os.WriteFile("/proc/sys/net/"+key, []byte(value), 0); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// String returns the namespace's path.
func (h host) String() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), int(h)) }

// enter moves this thread to the host.
func (h host) enter() error {
	if err := unix.Setns(int(h), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	return nil
}

// output runs a command on the host.
func (h host) output(input string, command ...string) (string, error) {
	if err := h.enter(); err != nil {
		return "", err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %.500s", command[0], err, out)
	}
	return string(out), nil
}

// ip runs commands of ip(8), one in each line.
func (h host) ip(format string, args ...any) error {
	_, err := h.output(fmt.Sprintf(format, args...)+"\n", "ip", "-batch", "-")
	return err
}

// dropCounter returns the number of packets that a host has dropped by a rule.
type dropCounter func(api.NetRule) (uint64, error)

// startOrch loads a data plane with a plan.
func (h host) startOrch(mode dataplane.Mode, plan api.NetworkPlan) (*dataplane.Dataplane, error) {
	if err := h.enter(); err != nil {
		return nil, err
	}
	plane, err := dataplane.Open(dataplane.Config{PinDir: fmt.Sprintf("%s/%d", pins, int(h)), Uplink: card, Mode: mode})
	if err != nil {
		return nil, err
	}
	return plane, plane.Apply(context.Background(), plan)
}

func orchDrops(plane *dataplane.Dataplane) dropCounter {
	return func(rule api.NetRule) (uint64, error) {
		stats, err := plane.Stats()
		return stats.Drops[string(rule)].Packets, err
	}
}

// nft loads rules of nftables.
func (h host) nft(rules string) error {
	_, err := h.output(rules, "nft", "-f", "-")
	return err
}

// nftCounter returns the packets of a named counter in the table "bench".
func (h host) nftCounter(family, name string) (packets uint64, err error) {
	out, err := h.output("", "nft", "list", "counter", family, "bench", name)
	if err != nil {
		return 0, err
	}
	_, count, _ := strings.Cut(out, "packets ")
	if _, err := fmt.Sscan(count, &packets); err != nil {
		return 0, fmt.Errorf("read the counter in %q: %w", out, err)
	}
	return packets, nil
}
