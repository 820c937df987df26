package dataplane

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// Purposes of attachments. They name the pins, and users see them.
const (
	uplinkXDP = "uplink_xdp"
	uplinkTC  = "uplink_tc" // on the uplink and on all entrances
	loopback  = "loopback"
	taskTC    = "task"
	tunnelTC  = "tunnel"

	loopbackIndex = 1 // in every network namespace
)

// device is an interface that the plan has, with the purpose of its program: taskTC or
// tunnelTC.
type device struct {
	purpose string
	ifindex int
}

// program returns the program for a purpose, or nil if the purpose is unknown.
func (d *Dataplane) program(purpose string) *ebpf.Program {
	p := d.pins.Programs
	return map[string]*ebpf.Program{
		uplinkXDP: p.UplinkXdp, uplinkTC: p.UplinkTc, loopback: p.FromNode, taskTC: p.FromTask, tunnelTC: p.FromTunnel,
	}[purpose]
}

func (d *Dataplane) attach(purpose string, ifindex int) error {
	return d.links.Attach(purpose, ifindex, d.program(purpose))
}

// switchAttachments makes all interfaces run this version's programs.
func (d *Dataplane) switchAttachments() error {
	now, err := nowTicks()
	if err != nil {
		return err
	}
	return d.pins.Switch(now, func() error {
		err := d.attachAll()
		d.switched = err == nil
		if d.switched {
			d.keepMerging() // not earlier: the previous programs may not expect merged packets
		}
		return err
	})
}

// attachAll begins with the tasks, because only this version's program for them holds back
// replies while sessions are copied.
func (d *Dataplane) attachAll() error {
	attached, err := d.links.List()
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range attached {
		if a.Purpose == taskTC || a.Purpose == tunnelTC {
			errs = append(errs, d.attachDevice(device{a.Purpose, a.Ifindex}))
		}
	}
	if err := d.attach(uplinkTC, d.uplink); err != nil {
		return err
	}
	if err := d.attachXDP(); err != nil {
		return err
	}
	if err := d.attach(loopback, loopbackIndex); err != nil {
		return err
	}
	errs = append(errs, d.attachEntrances())
	for _, a := range attached {
		if a.Purpose == uplinkXDP && (a.Ifindex != d.uplink || !d.xdp) {
			errs = append(errs, d.links.Detach(a))
		}
	}
	return errors.Join(errs...)
}

// attachXDP attaches the XDP program if the user has selected it, and records why.
func (d *Dataplane) attachXDP() error {
	mode := d.cfg.Mode
	d.whyXDP = "selected by --datapath " + string(mode)
	switch mode {
	case ModeAuto:
		d.whyXDP = "XDP runs before the kernel merges packets, so streams cost more; use --datapath xdp to attach it anyway"
		return nil
	case ModeTC:
		return nil
	case ModeXDP:
	default:
		return fmt.Errorf("data path mode %q: want auto, xdp or tc", mode)
	}
	dev, err := netlink.LinkByIndex(d.uplink)
	if err != nil {
		return fmt.Errorf("look up uplink: %w", err)
	}
	if isBare(dev) {
		return fmt.Errorf("%s has no Ethernet headers, which XDP needs; use --datapath auto or tc", d.cfg.Uplink)
	}
	if err := d.attach(uplinkXDP, d.uplink); err != nil {
		return explainXDP(dev, err)
	}
	if price := priceOfXDP[driverOf(dev)]; price != "" {
		d.whyXDP += "; " + price
	}
	d.xdp = true
	return nil
}

// priceOfXDP has the drivers whose devices become slower for all programs on the machine with native
// XDP, and the reason.
var priceOfXDP = map[string]string{
	"veth":       "XDP turns off segmentation offload at the other end of a veth",
	"virtio_net": "XDP turns off the receive offloads of a virtio card, for the whole machine",
	"vmxnet3":    "XDP turns off the receive offload (LRO) of a vmxnet3 card, for the whole machine",
}

// attachDevices attaches the programs to the plan's devices. If one device fails, the
// others still get their programs.
func (d *Dataplane) attachDevices(want *state) error {
	var errs []error
	for dev := range want.devices() {
		if !d.attached[dev] {
			errs = append(errs, d.attachDevice(dev))
		}
	}
	return errors.Join(errs...)
}

// attachDevice ignores a device that is gone: its container has ended.
func (d *Dataplane) attachDevice(dev device) error {
	err := d.attach(dev.purpose, dev.ifindex)
	if errors.Is(err, pins.ErrNoDevice) {
		return nil
	}
	if err == nil {
		d.attached[dev] = true
	}
	return err
}

// detachDevices detaches the programs from devices that the plan does not have.
func (d *Dataplane) detachDevices(want *state) error {
	attached, err := d.links.List()
	wanted := want.devices()
	for _, a := range attached {
		dev := device{a.Purpose, a.Ifindex}
		if (a.Purpose == taskTC || a.Purpose == tunnelTC) && !wanted[dev] {
			err = errors.Join(err, d.links.Detach(a))
			delete(d.attached, dev)
		}
	}
	return err
}

// SetEntrances sets the devices besides the uplink where packets for tasks arrive. Replies follow the
// routing table. Until the first call, the entrances of the previous daemon stay.
func (d *Dataplane) SetEntrances(entrances []api.Entrance) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.entrances
	if before != nil && slices.Equal(before, entrances) {
		return nil
	}
	d.entrances = append([]api.Entrance{}, entrances...) // not nil
	if !d.switched {
		return nil // attachAll will attach them
	}
	err := d.attachEntrances()
	if err != nil {
		d.entrances = before // so that the next call tries again
	}
	return err
}

// attachEntrances attaches the uplink's program to all entrances, and detaches it from all
// other devices.
func (d *Dataplane) attachEntrances() error {
	attached, err := d.links.List()
	if err != nil {
		return err
	}
	wanted := make(map[int]bool)
	var errs []error
	for _, e := range d.entrances {
		wanted[e.IfIndex] = true
		errs = append(errs, d.describeEntrance(e))
	}
	for _, a := range attached {
		switch {
		case a.Purpose != uplinkTC || a.Ifindex == d.uplink:
		case d.entrances == nil:
			wanted[a.Ifindex] = true
		case !wanted[a.Ifindex]:
			errs = append(errs, d.links.Detach(a), deleteKeys(d.maps[bpf.OrchMapEntrances], []uint32{uint32(a.Ifindex)}))
		}
	}
	for ifindex := range wanted {
		err := errors.Join(fitOffloads(ifindex), d.attach(uplinkTC, ifindex))
		if !errors.Is(err, pins.ErrNoDevice) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// describeEntrance writes to the map of entrances what arrives on a device.
func (d *Dataplane) describeEntrance(e api.Entrance) error {
	flags := flag(e.Clients, bpf.OrchEntranceFlagsENTRANCE_CLIENTS) | flag(e.Nodes, bpf.OrchEntranceFlagsENTRANCE_NODES) |
		flag(e.Bare, bpf.OrchEntranceFlagsENTRANCE_BARE)
	if err := d.maps[bpf.OrchMapEntrances].Put(uint32(e.IfIndex), flags); err != nil {
		return fmt.Errorf("update entrances: %w", err)
	}
	return nil
}

// Repair restores the merge device and the filters that other programs have removed, and returns
// the names of the devices. Only clsact filters can be removed by others, not links of TCX and XDP.
// Repair also turns harmful offloads off again.
func (d *Dataplane) Repair() (devices []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.switched {
		return nil, nil // the filters have the previous programs
	}
	if d.keepMerging() {
		devices = append(devices, mergeDevice)
	}
	attached, err := d.links.List()
	for _, a := range attached {
		if a.Purpose == uplinkTC {
			if fitErr := fitOffloads(a.Ifindex); !errors.As(fitErr, &netlink.LinkNotFoundError{}) {
				err = errors.Join(err, fitErr)
			}
		}
		removed, checkErr := a.IsRemoved()
		if checkErr != nil || !removed || d.program(a.Purpose) == nil {
			err = errors.Join(err, checkErr)
			continue
		}
		err = errors.Join(err, d.attach(a.Purpose, a.Ifindex))
		if dev, lookErr := net.InterfaceByIndex(a.Ifindex); lookErr == nil {
			devices = append(devices, dev.Name)
		}
	}
	return devices, err
}
