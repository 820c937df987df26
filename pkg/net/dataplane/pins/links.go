package pins

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
)

// Links is the directory with one entry for each attached program, named after its
// purpose and the interface's index: uplink_tc_2, task_17. A file is a pinned link. A
// directory marks a clsact filter, which the kernel keeps without a pin.
type Links string

// Attachment is a program that is attached to an interface.
type Attachment struct {
	Purpose  string
	Ifindex  int
	IsFilter bool // a clsact filter, which other programs can remove
}

// ErrNoDevice means that the interface does not exist, or not any more.
var ErrNoDevice = errors.New("no such interface")

// List returns all attachments, also those of interfaces that are gone.
func (l Links) List() ([]Attachment, error) {
	entries, err := os.ReadDir(string(l))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list attachments: %w", err)
	}
	var list []Attachment
	for _, e := range entries {
		cut := strings.LastIndexByte(e.Name(), '_')
		if ifindex, err := strconv.Atoi(e.Name()[cut+1:]); err == nil && cut >= 0 {
			list = append(list, Attachment{e.Name()[:cut], ifindex, e.IsDir()})
		}
	}
	return list, nil
}

func (l Links) path(purpose string, ifindex int) string {
	return filepath.Join(string(l), purpose+"_"+strconv.Itoa(ifindex))
}

// Attach runs the program on the interface. If another program is attached for the same
// purpose, the kernel replaces it without a gap. The error is ErrNoDevice if the interface
// is gone.
func (l Links) Attach(purpose string, ifindex int, prog *ebpf.Program) error {
	path := l.path(purpose, ifindex)
	err := attach(path, ifindex, prog)
	if err != nil && isGone(ifindex) {
		_ = os.Remove(path) // if an earlier attachment has left it
		err = ErrNoDevice
	}
	if err != nil {
		return fmt.Errorf("attach %s to interface %d: %w", purpose, ifindex, err)
	}
	return nil
}

func attach(path string, ifindex int, prog *ebpf.Program) error {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		return attachFilter(path, ifindex, prog)
	}
	if err == nil {
		pinned, err := link.LoadPinnedLink(path, nil)
		if err != nil {
			return fmt.Errorf("load pinned link: %w", err)
		}
		defer pinned.Close()
		if linkIndex(pinned) == ifindex {
			return pinned.Update(prog)
		}
		// The link's interface is gone, and another one has got its index.
		if err := os.Remove(path); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}

	var fresh link.Link
	if prog.Type() == ebpf.XDP {
		fresh, err = link.AttachXDP(link.XDPOptions{Program: prog, Interface: ifindex, Flags: link.XDPDriverMode})
	} else {
		fresh, err = link.AttachTCX(link.TCXOptions{Program: prog, Interface: ifindex, Attach: ebpf.AttachTCXIngress})
		if errors.Is(err, ebpf.ErrNotSupported) {
			return attachFilter(path, ifindex, prog)
		}
	}
	if err != nil {
		return err
	}
	defer fresh.Close()
	return fresh.Pin(path)
}

// Detach ends an attachment, even if another process has the link open. If the interface
// is gone, only the pin remains to be removed.
func (l Links) Detach(a Attachment) error {
	err := l.detach(a)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("detach %s from interface %d: %w", a.Purpose, a.Ifindex, err)
	}
	return nil
}

func (l Links) detach(a Attachment) error {
	path := l.path(a.Purpose, a.Ifindex)
	if a.IsFilter {
		return detachFilter(path, a.Ifindex)
	}
	pinned, err := link.LoadPinnedLink(path, nil)
	if err != nil {
		return fmt.Errorf("load pinned link: %w", err)
	}
	defer pinned.Close()
	if err := os.Remove(path); err != nil {
		return err
	}
	if linkIndex(pinned) == 0 {
		return nil
	}
	if err := pinned.Detach(); err != nil && !errors.Is(err, ebpf.ErrNotSupported) && !isGone(a.Ifindex) {
		return err
	}
	return nil
}

// linkIndex returns the interface of a link, or 0 if the interface is gone.
func linkIndex(l link.Link) int {
	info, err := l.Info()
	if err != nil {
		return 0
	}
	if tcx := info.TCX(); tcx != nil {
		return int(tcx.Ifindex)
	}
	if xdp := info.XDP(); xdp != nil {
		return int(xdp.Ifindex)
	}
	return 0
}

func isGone(ifindex int) bool {
	_, err := netlink.LinkByIndex(ifindex)
	return errors.As(err, new(netlink.LinkNotFoundError))
}
