package dataplane

import (
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/features"
	"github.com/cilium/ebpf/rlimit"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// loadSpec reads the programs and maps of this build. Tests replace it.
var loadSpec = bpf.LoadOrch

// prepareSpec sets the sizes and constants of the programs and maps.
func prepareSpec(cfg Config, uplink int) (*ebpf.CollectionSpec, error) {
	load := cfg.LoadSpec
	if load == nil {
		load = loadSpec
	}
	spec, err := load()
	if err != nil {
		return nil, fmt.Errorf("read the built-in programs: %w", err)
	}
	cpus, err := countCPUs()
	if err != nil {
		return nil, err
	}
	setSizes(spec, cfg, cpus)
	if xdpFrags() {
		spec.Programs[bpf.OrchProgUplinkXdp].Flags |= unix.BPF_F_XDP_HAS_FRAGS
	}
	if features.HaveProgramHelper(ebpf.SchedCLS, asm.FnKtimeGetCoarseNs) != nil {
		useFineClock(spec)
	}
	constants := map[string]any{
		bpf.OrchVarUplinkIfindex: uint32(uplink),
		bpf.OrchVarOverlayPort:   be16(cfg.Port),
		bpf.OrchVarTicksUdpIdle:  ticksOf(cfg.UDPIdle),
		bpf.OrchVarUdpAllowance:  spec.Maps[bpf.OrchMapUdpSessions].MaxEntries / taskShare / max(1, ticksOf(cfg.UDPIdle)),
	}
	// Linux 5.12 lifted the limit, and also added this helper.
	if features.HaveProgramHelper(ebpf.SchedCLS, asm.FnCheckMtu) != nil {
		constants[bpf.OrchVarPeerKeepsMtu] = true
	}
	if !clearsMarks() {
		constants[bpf.OrchVarKeepsMarks] = true
	}
	if dev, err := netlink.LinkByIndex(uplink); err == nil && dev.Type() == "bridge" {
		constants[bpf.OrchVarUplinkIsBridge] = true
	} else if err == nil && isBare(dev) {
		constants[bpf.OrchVarUplinkIsBare] = true
	}
	for name, value := range constants {
		if err := spec.Variables[name].Set(value); err != nil {
			return nil, fmt.Errorf("set %s: %w", name, err)
		}
	}
	return spec, nil
}

// useFineClock replaces bpf_ktime_get_coarse_ns, which is cheaper but needs Linux 5.11, by
// bpf_ktime_get_ns.
func useFineClock(spec *ebpf.CollectionSpec) {
	for _, program := range spec.Programs {
		for i := range program.Instructions {
			if call := &program.Instructions[i]; call.IsBuiltinCall() && call.Constant == int64(asm.FnKtimeGetCoarseNs) {
				call.Constant = int64(asm.FnKtimeGetNs)
			}
		}
	}
}

// xdpFrags reports whether the kernel supports XDP programs for frames in several buffers
// (Linux 5.18). On a device with a large MTU, drivers accept no other programs.
func xdpFrags() bool {
	_ = rlimit.RemoveMemlock() // if it fails, so does loading
	const pass = 2             // XDP_PASS of linux/bpf.h
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "orch_probe", Type: ebpf.XDP, License: "Dual BSD/GPL", Flags: unix.BPF_F_XDP_HAS_FRAGS,
		Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, pass), asm.Return()},
	})
	if err != nil {
		return false
	}
	p.Close()
	return true
}
