package dataplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/features"
	"github.com/cilium/ebpf/link"
	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// Features tests which kernel features the data plane can use. The kernel's version does
// not matter, because distributions backport features.
func Features() []api.Feature {
	helper := func(f asm.BuiltinFunc) bool { return features.HaveProgramHelper(ebpf.SchedCLS, f) == nil }
	return []api.Feature{
		{Name: "eBPF at TC", Have: features.HaveProgramType(ebpf.SchedCLS) == nil, Required: true, Without: "nothing works"},
		{Name: "bpf_redirect_peer", Have: helper(asm.FnRedirectPeer), Required: true, Without: "no packet reaches a task (Linux 5.10)"},
		{Name: "bpf_redirect_neigh", Have: helper(asm.FnRedirectNeigh), Required: true, Without: "no packet leaves the node (Linux 5.10)"},
		{Name: "LRU maps", Have: features.HaveMapType(ebpf.LRUHash) == nil, Required: true, Without: "flows cannot be remembered"},
		{Name: "TCX", Have: haveTCX(), Without: "clsact filters are used, which others may remove (Linux 6.6)"},
		{Name: "XDP", Have: features.HaveProgramType(ebpf.XDP) == nil, Without: "--datapath xdp fails"},
		{Name: "XDP of several buffers", Have: xdpFrags(), Without: "no XDP at an MTU above about 3500 (Linux 5.18)"},
	}
}

func newTCProgram(name string, code ...asm.Instruction) (*ebpf.Program, error) {
	return ebpf.NewProgram(&ebpf.ProgramSpec{Name: name, Type: ebpf.SchedCLS, License: "Dual BSD/GPL", Instructions: code})
}

// haveTCX attaches a program to an interface that does not exist. A kernel with TCX answers
// that there is no such device, an older one that the attach type is unknown.
func haveTCX() bool {
	p, err := newTCProgram("orch_probe", asm.Mov.Imm(asm.R0, 0), asm.Return())
	if err != nil {
		return false
	}
	defer p.Close()
	const noDevice = 1<<31 - 1
	_, err = link.AttachTCX(link.TCXOptions{Interface: noDevice, Program: p, Attach: ebpf.AttachTCXIngress})
	return errors.Is(err, unix.ENODEV)
}

// Describe says in a few words how the programs are attached to the uplink. Attachments
// has all devices, and the reasons.
func (d *Dataplane) Describe() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	tc := "tcx"
	attached, _ := d.links.List() // without it, the description is only less certain
	if slices.ContainsFunc(attached, func(a pins.Attachment) bool { return a.Purpose == uplinkTC && a.Ifindex == d.uplink && a.IsFilter }) {
		tc = "clsact"
	}
	if d.xdp {
		return fmt.Sprintf("xdp native on %s + %s", d.cfg.Uplink, tc)
	}
	return fmt.Sprintf("%s on %s", tc, d.cfg.Uplink)
}

// Attachments lists the attached programs by device, with the reason for the kind of
// attachment. How is "none" for an XDP program that is not attached, and for a filter that
// another program has removed.
func (d *Dataplane) Attachments() ([]api.Attachment, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	attached, err := d.links.List()
	if err != nil {
		return nil, err
	}
	tcx := haveTCX()
	var list []api.Attachment
	for _, a := range attached {
		dev, err := netlink.LinkByIndex(a.Ifindex)
		if err != nil {
			continue // the device is gone, and its attachment with it
		}
		removed, err := a.IsRemoved()
		if err != nil {
			return nil, err
		}
		entry := api.Attachment{Device: dev.Attrs().Name, Program: a.Purpose}
		switch {
		case a.Purpose == uplinkXDP:
			entry.How, entry.Why = "xdp native", d.whyXDP
		case !a.IsFilter:
			entry.How, entry.Why = "tcx", "this kernel has it"
		case removed:
			entry.How, entry.Why = "none", "another program has removed the filter"
		case tcx:
			entry.How, entry.Why = "clsact", "kept from an earlier run"
		default:
			entry.How, entry.Why = "clsact", "this kernel has no TCX, which came with Linux 6.6"
		}
		list = append(list, entry)
	}
	if !d.xdp {
		list = append(list, api.Attachment{Device: d.cfg.Uplink, Program: uplinkXDP, How: "none", Why: d.whyXDP})
	}
	slices.SortFunc(list, func(a, b api.Attachment) int {
		return strings.Compare(a.Device+a.Program, b.Device+b.Program)
	})
	return list, nil
}

// driverOf returns the name of a device's driver, or the device's type if it has none.
func driverOf(dev netlink.Link) string {
	driver, err := ethtool.DriverName(dev.Attrs().Name)
	if err != nil {
		return dev.Type()
	}
	return driver
}

// InBPFFS reports whether a directory is in a BPF file system, where pins outlive the
// process.
func InBPFFS(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && fs.Type == unix.BPF_FS_MAGIC
}
