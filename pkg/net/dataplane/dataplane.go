// Package dataplane puts a node's network plan into the kernel. It has four jobs:
//
//   - Apply makes the eBPF maps and the attached programs equal to the plan.
//   - Restrain keeps new flows away from backends that TakeEvidence has shown to be half broken.
//   - Run deletes the flows and sessions that have ended. ResetAbandoned ends those whose socket is gone.
//   - The methods in the inspect_*.go files read the maps for users and metrics.
//
// The package pins below it keeps maps and programs in the kernel while no daemon runs,
// and while versions change. So traffic never depends on the daemon.
//
// Open, Apply and Purge work on the network namespace of the calling thread. A caller
// that is not in the node's namespace locks its goroutine to a thread and enters it first.
package dataplane

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// Mode selects where the ingress program is attached to the uplink.
type Mode string

const (
	// ModeAuto uses what suits most work, which is TC alone: streams cost more with XDP.
	ModeAuto Mode = "auto"
	// ModeXDP uses native XDP, which suits floods of small packets. Without support by the driver, it fails.
	ModeXDP Mode = "xdp"
	// ModeTC uses TC alone.
	ModeTC Mode = "tc"
)

const (
	// DefaultPinDir is the pin directory of a node that is a whole machine.
	DefaultPinDir = "/sys/fs/bpf/orch"
	// DefaultUDPIdle is the time without a datagram after which a UDP flow ends.
	DefaultUDPIdle = 3 * time.Minute
	// DefaultMaxFlows is the number of established TCP flows that a node remembers.
	DefaultMaxFlows = 131072
)

// Config configures a data plane. A size of 0 selects the default. When a size changes,
// the entries of the map are kept.
type Config struct {
	// PinDir should be in a BPF file system. If not, Open mounts one: at /sys/fs/bpf for
	// a directory below that, else at PinDir itself.
	PinDir string
	// NamesFile keeps the frontends' services for the next daemon. It should last as long as the pins. Optional.
	NamesFile string

	Uplink string // device that connects the node to the other nodes
	Mode   Mode
	// Port is the UDP port of the overlay, the same on all nodes; default api.OverlayPort.
	Port uint16

	MaxFlows     uint32 // established TCP flows at the ingress node, default DefaultMaxFlows; half as many for UDP
	MaxSessions  uint32 // the same for sessions at the backend's node, default DefaultMaxFlows
	MaxEndpoints uint32 // tasks in the cluster, default api.MaxEndpoints
	MaxFrontends uint32 // published ports and virtual IPs, default api.MaxFrontends+1
	MaxBackends  uint32 // backends of all frontends, default api.MaxBackends+1
	MaxMembers   uint32 // nodes in the cluster, default api.MaxNodes

	UDPIdle time.Duration // default DefaultUDPIdle

	// Calls is the CallLog of another process. The default is a log in this process, which sees no lookups.
	Calls CallKeeper

	// Sysctl writes a kernel setting, given its path below /proc/sys. The default just writes
	// the file. A caller can use it to record the old value.
	Sysctl func(key, value string) error

	// LoadSpec reads the programs and maps. The default is those of this build; benchmarks compare them with others.
	LoadSpec func() (*ebpf.CollectionSpec, error)
}

func (c Config) withDefaults() Config {
	c.Mode = cmp.Or(c.Mode, ModeAuto)
	c.Port = cmp.Or(c.Port, api.OverlayPort)
	c.MaxFlows = cmp.Or(c.MaxFlows, DefaultMaxFlows)
	c.MaxSessions = cmp.Or(c.MaxSessions, DefaultMaxFlows)
	c.MaxEndpoints = cmp.Or(c.MaxEndpoints, api.MaxEndpoints)
	c.MaxFrontends = cmp.Or(c.MaxFrontends, api.MaxFrontends+1) // id 0 is not used
	c.MaxBackends = cmp.Or(c.MaxBackends, api.MaxBackends+1)
	c.MaxMembers = cmp.Or(c.MaxMembers, api.MaxNodes)
	c.UDPIdle = cmp.Or(c.UDPIdle, DefaultUDPIdle)
	if c.Sysctl == nil {
		c.Sysctl = func(key, value string) error { return os.WriteFile(filepath.Join("/proc/sys", key), []byte(value), 0) }
	}
	return c
}

// Dataplane is the data plane of a node. Its methods may be called from several
// goroutines, all in the node's network namespace.
type Dataplane struct {
	cfg      Config
	uplink   int // interface index
	spec     *ebpf.CollectionSpec
	pins     *pins.Set
	maps     map[string]*ebpf.Map // of pins
	links    pins.Links           // of pins
	resets   resetSocket
	calls    CallLog       // see Config.Calls
	orphaned chan struct{} // tells Run that backends or tasks are gone, or that rules or the silent nodes have changed

	mu        sync.Mutex
	mtu       int              // of the uplink, last known
	mtuLimit  int              // see LimitMTU; 0: none
	have      *state           // content of the maps; nil until it is read
	last      *api.NetworkPlan // the plan of have; nil if unknown
	services  serviceNames     // nil if unknown
	switched  bool             // this version's programs are attached
	attached  map[device]bool  // devices of the plan with their program attached
	entrances []api.Entrance   // see SetEntrances; nil until it is called
	silent    map[uint32]bool  // see SetSilent; replaced, never changed
	xdp       bool             // the uplink has the XDP program
	whyXDP    string           // why it has, or has not
	mergeErr  error            // why the merge device is missing; nil if it is there

	mergeFiltered bool // the merge device's filter has this version's program

	plan       *api.NetworkPlan   // the plan of have, also if a device could not be attached
	outcomes   []bpf.OrchOutcomes // at the last TakeEvidence, by backend id
	restraints restraints
	gaps       gaps
	censuses   map[string]census // by the name of the map
}

// Open loads the programs and attaches them, or switches existing attachments to them
// without a gap. First start, restart and upgrade are the same call. The state in the
// kernel is kept: see pins.Open. If the maps lack a part of the plan after an upgrade, the
// previous programs stay attached until the first Apply.
func Open(cfg Config) (*Dataplane, error) {
	cfg = cfg.withDefaults()
	uplink, err := findUplink(cfg.Uplink)
	if err != nil {
		return nil, err
	}
	if _, err := applySettings(cfg); err != nil {
		return nil, err
	}
	if err := fitOffloads(uplink.Index); err != nil {
		return nil, err
	}
	d := &Dataplane{cfg: cfg, uplink: uplink.Index, mtu: uplink.MTU, orphaned: make(chan struct{}, 1), attached: make(map[device]bool)}
	if d.spec, err = prepareSpec(cfg, uplink.Index); err != nil {
		return nil, err
	}
	if d.pins, err = pins.Open(cfg.PinDir, d.spec); err != nil {
		return nil, err
	}
	for _, program := range d.spec.Programs {
		program.Instructions = nil // the kernel has them now, and they take over a megabyte of the heap
	}
	d.maps, d.links = d.pins.Maps, d.pins.Links
	d.services = loadNames(cfg.NamesFile)
	d.calls.calls, d.calls.resolved = d.maps[bpf.OrchMapCalls], d.maps[bpf.OrchMapResolved]
	d.resets, err = openResets()
	if err == nil && d.pins.Ready {
		err = d.switchAttachments()
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// findUplink finds the uplink and checks that the programs can read its packets.
func findUplink(name string) (*netlink.LinkAttrs, error) {
	dev, err := netlink.LinkByName(name)
	if err != nil {
		return nil, fmt.Errorf("find uplink %q: %w", name, err)
	}
	if kind := dev.Attrs().EncapType; kind != "ether" && kind != "loopback" && !isBare(dev) {
		return nil, fmt.Errorf("orch cannot use the device %s, because it does not support its type (%s): choose another device's address with --advertise-addr", name, kind)
	}
	return dev.Attrs(), nil
}

// isBare reports whether a device's packets begin with the IP header, as on WireGuard and other VPN
// devices.
func isBare(dev netlink.Link) bool { return dev.Attrs().EncapType == "none" }

// Carried reports how the entries of maps were copied because their layout or size has
// changed since the previous run.
func (d *Dataplane) Carried() []Carried {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pins.Carried()
}

// Carried describes the copying of one map.
type Carried = pins.Carried

// Close leaves all programs attached and all maps in place.
func (d *Dataplane) Close() error { return errors.Join(d.resets.close(), d.pins.Close()) }

// Purge removes the merge device, and all attached programs and all maps that are pinned in pinDir.
// No daemon may use the directory.
func Purge(pinDir string) error { return errors.Join(RemoveMergeDevice(), pins.Purge(pinDir)) }
