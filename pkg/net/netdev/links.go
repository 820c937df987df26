// Package netdev manages the node's part of the kernel's network: the interface of each task, and
// the addresses, routes and firewall rules that tasks need on the node.
//
//	links.go        set up the node: forwarding, routes, firewall rules
//	settings.go     the kernel settings that the node needs, at its start and after `sysctl --system`
//	attach.go       give a task its eth0, one end of a veth pair; task_routes.go, the node's routes to it
//	tables.go       our nftables rules: masquerading, and what must not pass
//	forward.go      iptables accepts tasks' packets after the admin's rules; firewalld.go, also firewalld
//	repair.go       restore what other programs removed; watch.go says when to look
//	connections.go  who uses a task's connections; pause.go, when nobody waits for a response
//	routes.go       the node's own addresses and routes; contacts.go, the machines that it talks to; mtu.go, its MTU
//	tracking.go     the fill and the failures of the connection tracking that masquerading needs
//	release06.go    remove what release 0.6.0 has left on the node
//
// eBPF programs on the host's end of each pair forward the packets between tasks. The kernel
// routes the others: between a task and its node, and from a task to the outside.
package netdev

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
)

// Config describes the node.
type Config struct {
	// Uplink is the device that leads to the other nodes and to the outside.
	Uplink string
	// Pool has the addresses of the cluster's tasks, and its virtual IPs.
	Pool netip.Prefix
	// Pool6 is the IPv6 prefix of tasks (api.Pool6). If it is unset, tasks get no IPv6 address.
	Pool6 netip.Prefix
	// OverlayPort is the UDP port of VXLAN; api.OverlayPort if 0.
	OverlayPort uint16
	// Owner distinguishes our interfaces from another cluster's in the same namespace;
	// "orch" if empty.
	Owner string
	// Sysctl changes a kernel setting of the node, by its path below /proc/sys. The default
	// does not remember the old value.
	Sysctl func(key, value string) error
}

// Links manages the task interfaces in the process's network namespace. All state is in the
// kernel, except the members and routes that Repair restores. Methods may be called concurrently for
// different tasks.
type Links struct {
	cfg     Config
	lastMTU atomic.Int64 // see uplinkMTU

	mu      sync.Mutex   // guards members, and the nftables table during repairs
	members []netip.Addr // last argument of GuardMembers; nil before

	endsMu sync.Mutex             // guards ends, and the routes to tasks
	ends   map[netip.Addr]hostEnd // by the task's IPv4 address
}

func New(cfg Config) *Links {
	cfg.Owner = cmp.Or(cfg.Owner, "orch")
	cfg.OverlayPort = cmp.Or(cfg.OverlayPort, api.OverlayPort)
	if cfg.Sysctl == nil {
		cfg.Sysctl = sysctl
	}
	return &Links{cfg: cfg, ends: make(map[netip.Addr]hostEnd)}
}

// Setup prepares the node for tasks. It is idempotent, and changes nothing that is already right.
func (l *Links) Setup() error {
	_, _ = l.uplinkMTU() // remembers it; Attach reports a missing uplink
	if err := removeAddressOf06(); err != nil {
		return fmt.Errorf("remove address %s: %w", nameServerOf06, err)
	}
	if _, err := applySettings(l.nodeSettings(), l.cfg.Sysctl); err != nil {
		return err
	}
	if _, err := l.addUnreachable(); err != nil {
		return fmt.Errorf("add unreachable routes: %w", err)
	}
	if err := l.placeTaskRules(); err != nil {
		return err
	}
	if err := l.setTables(); err != nil {
		return fmt.Errorf("set nftables rules for %s: %w", l.cfg.Pool, err)
	}
	if _, err := l.allowForwarding(); err != nil {
		return fmt.Errorf("allow %s in iptables: %w", l.cfg.Pool, err)
	}
	l.openZone()
	return nil
}

// Purge removes everything that Setup and Attach made, except kernel settings.
func (l *Links) Purge() error {
	links, err := dump(netlink.LinkList)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	var errs []error
	for _, link := range links {
		if _, ours := l.taskOf(link); !ours && !halfMade(link) {
			continue
		}
		if err := deleteLink(link); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", link.Attrs().Name, err))
		}
	}
	l.closeZone()
	for _, part := range []struct {
		name   string
		remove func() error
	}{
		{"the unreachable routes", removeUnreachable},
		{"the routing rules for tasks", removeTaskRules},
		{"nftables table " + tableName, removeTables},
		{"rules in iptables", l.removeAllowForwarding},
	} {
		if err := part.remove(); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", part.name, err))
		}
	}
	return errors.Join(errs...)
}

// List returns the interface index of the host's end of each task's pair.
func (l *Links) List() (map[api.TaskID]int, error) {
	links, err := dump(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	tasks := make(map[api.TaskID]int)
	for _, link := range links {
		if task, ours := l.taskOf(link); ours {
			tasks[task] = link.Attrs().Index
		}
	}
	return tasks, nil
}

// dump repeats a netlink dump that the kernel reports as inconsistent: entries may be missing
// if others came or went during the dump.
func dump[T any](list func() ([]T, error)) (entries []T, err error) {
	for range 20 {
		if entries, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return entries, err
}

// devicePrefix begins the name of the host's end of each pair.
const devicePrefix = "orc"

// DeviceName returns the name of the host's end of a task's pair. Linux limits it to 15 bytes,
// so it has the end of the task's ID. The interface's alias has the whole ID.
func DeviceName(task api.TaskID) string {
	id := string(task)
	if room := unix.IFNAMSIZ - 1 - len(devicePrefix); len(id) > room {
		id = id[len(id)-room:]
	}
	return devicePrefix + id
}

func (l *Links) alias(task api.TaskID) string {
	return "orch:" + l.cfg.Owner + ":" + string(task)
}

// taskOf returns the task of a link, if the link is ours.
func (l *Links) taskOf(link netlink.Link) (api.TaskID, bool) {
	if link.Type() != "veth" {
		return "", false
	}
	id, ours := strings.CutPrefix(link.Attrs().Alias, l.alias(""))
	return api.TaskID(id), ours
}

// halfMade reports whether a link is from an Attach that died before it set the alias.
func halfMade(link netlink.Link) bool {
	attrs := link.Attrs()
	return link.Type() == "veth" && attrs.Alias == "" &&
		strings.HasPrefix(attrs.Name, devicePrefix) && hardwareAddr(Gateway).String() == attrs.HardwareAddr.String()
}

func deleteLink(link netlink.Link) error {
	err := netlink.LinkDel(link)
	if errors.Is(err, unix.ENODEV) || isNotFound(err) {
		return nil // it went with the task's namespace
	}
	return err
}

func isNotFound(err error) bool { return errors.As(err, new(netlink.LinkNotFoundError)) }

// single returns the network that has only addr.
func single(addr netip.Addr) *net.IPNet {
	return &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}
}

func hardwareAddr(addr netip.Addr) net.HardwareAddr {
	mac := api.EndpointMAC(addr)
	return mac[:]
}
