package dataplane

import (
	"errors"
	"fmt"
	"os"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/rlimit"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/dataplane/pins"
)

// CheckKernel fails if this process cannot load and attach a small program with the helper functions that every
// packet needs. It takes milliseconds, and changes nothing.
func CheckKernel() error {
	_ = rlimit.RemoveMemlock() // if that matters, Explain says so
	program, err := newTCProgram("orch_probe",
		asm.Mov.Imm(asm.R1, 0), asm.Mov.Imm(asm.R2, 0), asm.FnRedirectPeer.Call(),
		asm.Mov.Imm(asm.R1, 0), asm.Mov.Imm(asm.R2, 0), asm.Mov.Imm(asm.R3, 0), asm.Mov.Imm(asm.R4, 0), asm.FnRedirectNeigh.Call(),
		asm.Return())
	if err != nil {
		return pins.Explain(err)
	}
	defer program.Close()
	if haveTCX() {
		return nil
	}
	return tryFilter(program)
}

// tryFilter attaches a program as kernels without TCX need it, in a network namespace of its own.
func tryFilter(program *ebpf.Program) error {
	return inNewNamespace(func(*os.File) error {
		err := pins.SetFilter(loopbackIndex, program)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
			return fmt.Errorf("the kernel cannot attach eBPF programs, because it lacks the module sch_ingress or cls_bpf: "+
				"install the running kernel's modules, or a kernel with CONFIG_NET_SCH_INGRESS and CONFIG_NET_CLS_BPF (%w)", err)
		}
		return err
	})
}

// TryPrograms is CheckKernel, followed by a load of all programs with small maps. It takes seconds on a slow machine.
// Nothing is pinned or stays in the kernel, so a daemon may run meanwhile.
func TryPrograms() error {
	if err := CheckKernel(); err != nil {
		return err
	}
	const few = 1024
	small := Config{MaxFlows: few, MaxSessions: few, MaxEndpoints: few, MaxFrontends: few, MaxBackends: few, MaxMembers: few}
	spec, err := prepareSpec(small.withDefaults(), loopbackIndex)
	if err != nil {
		return err
	}
	loaded, err := ebpf.NewCollection(spec)
	if err != nil {
		return pins.Explain(err)
	}
	loaded.Close()
	return nil
}
