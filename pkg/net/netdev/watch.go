package netdev

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
)

const (
	// settleTime is how long changes that belong together may take, for instance a device that
	// goes down and up, or a firewall that is loaded.
	settleTime = 200 * time.Millisecond
	// lookInterval is the longest time between two calls of look.
	lookInterval = time.Minute
	// legacyInterval is how often the rules of iptables-legacy are read, if the node has any.
	legacyInterval = 2 * time.Second
)

// Watch calls look at once, and after each change of addresses, routing rules, nftables, iptables, tc filters,
// forwarding or rp_filter in the node's namespace, and after the removal of one of our routes. It returns when ctx
// ends, or with look's error.
func Watch(ctx context.Context, look func() error) error {
	changed := make(chan struct{}, 1)
	for protocol, groups := range map[int][]uint{
		unix.NETLINK_ROUTE: {
			unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_TC,
			unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF, unix.RTNLGRP_IPV4_ROUTE,
		},
		unix.NETLINK_NETFILTER: {unix.NFNLGRP_NFTABLES},
	} {
		socket, err := nl.Subscribe(protocol, groups...)
		if err != nil {
			return fmt.Errorf("subscribe to changes of the network: %w", err)
		}
		defer socket.Close()
		go notify(socket, changed, relevant)
	}
	for {
		legacy := legacyRules() // before look, so that no change is missed
		if err := look(); err != nil {
			return err
		}
		awaitChange(ctx, changed, legacy)
		if !wait.Sleep(ctx, settleTime) {
			return nil
		}
	}
}

// awaitChange returns after a message on changed, or when legacyRules differs from legacy. It waits for lookInterval
// at most.
func awaitChange(ctx context.Context, changed <-chan struct{}, legacy string) {
	ctx, cancel := context.WithTimeout(ctx, lookInterval)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			return
		case <-time.After(legacyInterval):
			if legacyRules() != legacy {
				return
			}
		}
	}
}

// notify sends to changed after each relevant message, until the socket is closed. ENOBUFS means
// that messages were lost, which counts as a change.
func notify(socket *nl.NetlinkSocket, changed chan<- struct{}, relevant func(syscall.NetlinkMessage) bool) {
	for {
		messages, _, err := socket.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return
		}
		if err == nil && !slices.ContainsFunc(messages, relevant) {
			continue
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// relevant returns false for a change of a link-local address: each new container has one. It also returns false for
// a floating address, which is deprecated, has a prefix of full length, and is renewed every second.
func relevant(m syscall.NetlinkMessage) bool {
	if m.Header.Type == unix.RTM_NEWNETCONF || m.Header.Type == unix.RTM_DELNETCONF {
		return undoesSetting(m)
	}
	if m.Header.Type == unix.RTM_NEWROUTE || m.Header.Type == unix.RTM_DELROUTE {
		return removesOurRoute(m)
	}
	if m.Header.Type != unix.RTM_NEWADDR && m.Header.Type != unix.RTM_DELADDR || len(m.Data) < unix.SizeofIfAddrmsg {
		return true
	}
	a := nl.DeserializeIfAddrmsg(m.Data)
	single := a.Prefixlen == 128 || a.Family == unix.AF_INET && a.Prefixlen == 32
	return a.Scope != unix.RT_SCOPE_LINK && (!single || a.Flags&unix.IFA_F_DEPRECATED == 0)
}

// removesOurRoute reports whether a message may be about the removal of a route to a task, or of an unreachable route.
// The kernel sends none for the IPv4 routes of a deleted device.
func removesOurRoute(m syscall.NetlinkMessage) bool {
	if m.Header.Type != unix.RTM_DELROUTE || len(m.Data) < unix.SizeofRtMsg {
		return false
	}
	r := nl.DeserializeRtMsg(m.Data)
	toTask := r.Type == unix.RTN_UNICAST && r.Scope == unix.RT_SCOPE_LINK && r.Dst_len == 32
	return toTask || r.Type == unix.RTN_UNREACHABLE
}

// undoesSetting reports whether a message about a device's settings says that forwarding was turned off, or that
// rp_filter is no longer loose. A change has two attributes: the device and the setting. The message about a new
// device has all settings, and does not count.
func undoesSetting(m syscall.NetlinkMessage) bool {
	const header = 4                  // struct netconfmsg, with its padding
	const forwarding, rpFilter = 2, 3 // NETCONFA_FORWARDING and NETCONFA_RP_FILTER of linux/netconf.h
	attrs, err := nl.ParseRouteAttr(m.Data[min(header, len(m.Data)):])
	if err != nil || len(attrs) != 2 || len(attrs[1].Value) != 4 {
		return false
	}
	value := nl.NativeEndian().Uint32(attrs[1].Value)
	switch attrs[1].Attr.Type {
	case forwarding:
		return value == 0
	case rpFilter:
		return value != looseSource
	}
	return false
}
