package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/netdev"
)

// nodeCommand is the first argument of a process that runs a node's data plane. The second
// is a file with its nodeConfig.
const nodeCommand = "node"

type nodeConfig struct {
	PinDir string
	Mode   dataplane.Mode
	Plan   api.NetworkPlan
	Object object
}

// object selects the eBPF programs that today's loader puts into the kernel. The zero value is today's programs.
type object struct {
	File string // another bpf/orch_bpfel.o
	// KeepsMarks makes the programs do without the flag of Linux 7.3 that clears tunnel marks: see bpf/offload.h.
	KeepsMarks bool
}

func (o object) load() (*ebpf.CollectionSpec, error) {
	if o.File != "" {
		return ebpf.LoadCollectionSpec(o.File)
	}
	spec, err := bpf.LoadOrch()
	if err == nil && o.KeepsMarks {
		err = spec.Variables[bpf.OrchVarKeepsMarks].Set(true)
	}
	return spec, err
}

// orchNodes describes orch's data plane on every node, next to an engine's rules. The published ports
// have one backend, the workload on n2.
type orchNodes struct {
	mode    dataplane.Mode
	dsr     bool
	crowd   bool // with the services of a crowd
	virtual bool // the workload also has virtualIP
	object  object
}

var virtualIP = netip.MustParseAddr("10.128.1.1")

func (o orchNodes) start(ctx context.Context, f *fabric) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("get the nodes' program: %w", err)
	}
	for i := 1; i <= nodeCount; i++ {
		if err := inNetns(f.netns(workloadHost(i)), func() error { return netdev.SetTaskOffloads(uplink) }); err != nil {
			return err
		}
		if err := f.startNode(i, program, o); err != nil {
			return fmt.Errorf("data plane of n%d: %w", i, err)
		}
	}
	return nil
}

// startNode starts node i's data plane and waits until its plan is in the kernel.
func (f *fabric) startNode(i int, program string, o orchNodes) error {
	config, err := json.Marshal(nodeConfig{PinDir: filepath.Join(f.dir, "bpf-"+nodeHost(i)), Mode: o.mode, Plan: o.plan(i), Object: o.object})
	if err != nil {
		return fmt.Errorf("encode plan: %w", err)
	}
	path, err := f.file(nodeHost(i)+".json", string(config))
	if err != nil {
		return err
	}
	attached, err := f.startPart(nodeHost(i), program, nodeCommand, path)
	if err == nil {
		fmt.Fprintf(os.Stderr, "n%d: %s", i, attached)
	}
	return err
}

// plan returns the network plan of node i.
func (o orchNodes) plan(i int) api.NetworkPlan {
	p := api.NetworkPlan{Generation: 1, Node: api.NodeID(nodeHost(i)), Underlay: nodeAddr(i), Pool: pool}
	for _, port := range publishedPorts {
		p.Frontends = append(p.Frontends, api.Frontend{
			FrontendKey: api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: port.published, Protocol: port.protocol},
			Service:     "bench",
			DSR:         o.dsr,
			Backends:    []api.Backend{{Addr: workload.Addr(), Port: port.target, Weight: 1}},
		})
	}
	for j := 1; j <= nodeCount; j++ {
		p.Members = append(p.Members, api.Member{Node: api.NodeID(nodeHost(j)), Addr: nodeAddr(j)})
		p.Endpoints = append(p.Endpoints, api.PlanEndpoint{
			Addr: workloadAddr(j), Node: nodeAddr(j), Networks: []uint32{1}, Outside: true,
		})
	}
	if o.virtual {
		p.Frontends = append(p.Frontends, api.Frontend{
			FrontendKey: api.FrontendKey{Addr: virtualIP}, Service: "bench", Networks: []uint32{1},
			Backends: []api.Backend{{Addr: workload.Addr(), Weight: 1}},
		})
	}
	if o.crowd {
		return withCrowd(p)
	}
	return p
}

// runNode is the process that startNode starts. It loads the plan into the kernel, reports
// that, and waits until in is closed.
func runNode(configFile string, in io.Reader, out io.Writer) error {
	content, err := os.ReadFile(configFile)
	if err != nil {
		return fmt.Errorf("read plan: %w", err)
	}
	var config nodeConfig
	if err := json.Unmarshal(content, &config); err != nil {
		return fmt.Errorf("decode plan: %w", err)
	}
	device, err := net.InterfaceByName(taskDevice)
	if err != nil {
		return fmt.Errorf("look up workload's interface: %w", err)
	}
	for i, e := range config.Plan.Endpoints {
		if e.Node == config.Plan.Underlay && e.Outside { // not the tasks of a crowd, which have no device
			config.Plan.Endpoints[i].IfIndex = device.Index
		}
	}
	plane, err := dataplane.Open(dataplane.Config{PinDir: config.PinDir, Uplink: uplink, Mode: config.Mode, LoadSpec: config.Object.load})
	if err != nil {
		return fmt.Errorf("open data plane: %w", err)
	}
	defer plane.Close()
	if err := plane.Apply(context.Background(), config.Plan); err != nil {
		return fmt.Errorf("apply plan: %w", err)
	}
	if _, err := fmt.Fprintln(out, strings.ReplaceAll(plane.Describe(), "\n", " ")); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	_, err = io.Copy(io.Discard, in)
	return err
}

// readyForXDP prepares veth pairs for native XDP. A veth drops a frame from an XDP program
// unless its peer has an XDP program too, and nothing completes a checksum that was left to
// the device.
func readyForXDP(_ context.Context, f *fabric) error {
	pass, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "obench_pass", Type: ebpf.XDP, License: "Dual BSD/GPL",
		Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 2), asm.Return()}, // XDP_PASS
	})
	if err != nil {
		return fmt.Errorf("load XDP program: %w", err)
	}
	defer pass.Close() // the attachments hold references
	for i := 1; i <= nodeCount; i++ {
		if err := f.attachXDP(switchHost, nodeHost(i), pass); err != nil {
			return err
		}
		if err := inNetns(f.netns(nodeHost(i)), func() error { return netdev.SetTxChecksum(uplink, false) }); err != nil {
			return err
		}
	}
	return inNetns(f.netns(clientHost), func() error { return netdev.SetTxChecksum(uplink, false) })
}

// attachXDP attaches the program to a host's device until the fabric is closed.
func (f *fabric) attachXDP(host, device string, program *ebpf.Program) error {
	return inNetns(f.netns(host), func() error {
		d, err := net.InterfaceByName(device)
		if err != nil {
			return fmt.Errorf("look up %s: %w", device, err)
		}
		attached, err := link.AttachXDP(link.XDPOptions{Program: program, Interface: d.Index, Flags: link.XDPDriverMode})
		if err != nil {
			return fmt.Errorf("attach XDP to %s: %w", device, err)
		}
		f.closers = append(f.closers, attached.Close)
		return nil
	})
}
