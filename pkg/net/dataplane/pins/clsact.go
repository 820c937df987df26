package pins

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Kernels before 6.6 have no TCX. There the programs are filters of the clsact queueing
// discipline. A filter is replaced by one with the same handle and priority.
const (
	filterPriority = 0x6f
	filterHandle   = 1
)

func filterOn(ifindex int) *netlink.BpfFilter {
	return &netlink.BpfFilter{FilterAttrs: netlink.FilterAttrs{
		LinkIndex: ifindex,
		Parent:    netlink.HANDLE_MIN_INGRESS,
		Handle:    filterHandle,
		Priority:  filterPriority,
		Protocol:  unix.ETH_P_ALL,
	}}
}

func clsactOn(ifindex int) *netlink.Clsact {
	return &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: ifindex,
		Handle:    netlink.MakeHandle(0xffff, 0),
		Parent:    netlink.HANDLE_CLSACT,
	}}
}

// SetFilter adds or replaces the filter of an interface. The filter has no entry in Links, and lasts
// as long as the interface.
func SetFilter(ifindex int, prog *ebpf.Program) error {
	if err := netlink.QdiscAdd(clsactOn(ifindex)); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add clsact: %w", err)
	}
	filter := filterOn(ifindex)
	filter.Fd = prog.FD()
	filter.Name = "orch"
	filter.DirectAction = true
	if err := netlink.FilterReplace(filter); err != nil {
		return fmt.Errorf("replace filter: %w", err)
	}
	return nil
}

// attachFilter sets the filter, and marks it by a directory.
func attachFilter(path string, ifindex int, prog *ebpf.Program) error {
	if err := SetFilter(ifindex, prog); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("mark filter: %w", err)
	}
	return nil
}

// detachFilter removes the filter, and the queueing discipline if it has no other filters.
// Both can vanish at any moment, with the interface or through another program.
func detachFilter(path string, ifindex int) error {
	err := netlink.FilterDel(filterOn(ifindex))
	if err == nil && !hasFilters(ifindex) {
		err = netlink.QdiscDel(clsactOn(ifindex))
	}
	gone := errors.Is(err, unix.ENODEV) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL)
	if err != nil && !gone {
		return fmt.Errorf("remove filter: %w", err)
	}
	return os.Remove(path)
}

// hasFilters reports whether the interface has filters of clsact, or may have some.
func hasFilters(ifindex int) bool {
	dev, err := netlink.LinkByIndex(ifindex)
	if err != nil {
		return true
	}
	for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
		filters, err := netlink.FilterList(dev, parent)
		if err != nil || len(filters) > 0 {
			return true
		}
	}
	return false
}

// IsRemoved reports whether another program has removed the filter from the interface.
func (a Attachment) IsRemoved() (bool, error) {
	if !a.IsFilter || isGone(a.Ifindex) {
		return false, nil
	}
	ours := filterOn(a.Ifindex)
	filters, err := netlink.FilterList(&netlink.GenericLink{LinkAttrs: netlink.LinkAttrs{Index: a.Ifindex}}, ours.Parent)
	if err != nil {
		return false, fmt.Errorf("list filters of interface %d: %w", a.Ifindex, err)
	}
	found := slices.ContainsFunc(filters, func(f netlink.Filter) bool {
		bpf, ok := f.(*netlink.BpfFilter)
		return ok && bpf.Priority == ours.Priority && bpf.Handle == ours.Handle
	})
	return !found && !isGone(a.Ifindex), nil
}
