package firewall

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/plan/ruleset"
)

// Read returns the rules of this network namespace. With an error, it still returns the rules that it could read.
// Without the program nft, it reads only those of iptables.
func Read(ctx context.Context) (*ruleset.Ruleset, error) {
	rules := &ruleset.Ruleset{}
	saved, saveErr := output(ctx, "sh", "-c", ruleset.SaveScript)
	if saveErr != nil {
		saveErr = fmt.Errorf("iptables-save: %w", saveErr)
	}
	rules.AddIPTables(string(saved), setMembers)
	if err := addNFT(ctx, rules); err != nil && !errors.Is(err, exec.ErrNotFound) {
		return rules, errors.Join(saveErr, fmt.Errorf("nft list ruleset: %w", err))
	}
	return rules, saveErr
}

func addNFT(ctx context.Context, rules *ruleset.Ruleset) error {
	asJSON, err := output(ctx, "nft", "-j", "list", "ruleset")
	if err != nil {
		return err
	}
	listing, err := output(ctx, "nft", "-a", "-s", "-t", "list", "ruleset")
	if err != nil {
		return err
	}
	return rules.AddNFT(asJSON, string(listing))
}

func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		return out, fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	return out, err
}

// setMembers implements ruleset.Sets for the sets that have only addresses.
func setMembers(name string) (members []netip.Prefix, ok bool) {
	set, err := netlink.IpsetList(name)
	if err != nil || set.TypeName != "hash:ip" && set.TypeName != "hash:net" {
		return nil, false
	}
	for _, e := range set.Entries {
		addr, valid := netip.AddrFromSlice(e.IP)
		bits := int(e.CIDR)
		if addr = addr.Unmap(); bits == 0 {
			bits = addr.BitLen()
		}
		if valid {
			members = append(members, netip.PrefixFrom(addr, bits))
		}
	}
	return members, true
}

// Devices describes the devices with these names, in their order. It leaves out the engine's bridges.
func Devices(names []string) (devices []ruleset.Device, _ error) {
	routes, err := netlink.RouteListFiltered(unix.AF_UNSPEC, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	for _, name := range names {
		known := slices.ContainsFunc(devices, func(d ruleset.Device) bool { return d.Name == name })
		ofEngine := len(devices) > 0 && (strings.HasPrefix(name, "docker") || strings.HasPrefix(name, "br-"))
		link, err := net.InterfaceByName(name)
		if known || ofEngine || err != nil { // the device may have gone
			continue
		}
		addrs, err := link.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", name, err)
		}
		d := ruleset.Device{Name: name}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				d.Addrs = append(d.Addrs, p.Addr())
			}
		}
		for _, r := range routes {
			p, err := netip.ParsePrefix(r.Dst.String())
			if err == nil && r.LinkIndex == link.Index && r.Type == unix.RTN_UNICAST && p.Addr().IsGlobalUnicast() {
				d.Routes = append(d.Routes, p)
			}
		}
		devices = append(devices, d)
	}
	return devices, nil
}
