package dataplane

import (
	"os"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/bpf"
)

// tests/kernels sets the variable in User-mode Linux.
func init() {
	if os.Getenv("ORCH_TEST_USER_MODE") != "" {
		loadSpec = loadForUserMode
	}
}

// loadForUserMode makes up for two traits of User-mode Linux that neither amd64 nor arm64 has.
func loadForUserMode() (*ebpf.CollectionSpec, error) {
	spec, err := bpf.LoadOrch()
	if err != nil {
		return nil, err
	}
	// Its verifier refuses unaligned accesses to packets, unless a program asks for them.
	for _, program := range spec.Programs {
		program.Flags |= unix.BPF_F_ANY_ALIGNMENT
	}
	// It cannot interrupt itself to refill the reserve of a growing map, so a batch of new entries fails.
	for _, m := range spec.Maps {
		if m.Type == ebpf.Hash || m.Type == ebpf.PerCPUHash {
			m.Flags &^= unix.BPF_F_NO_PREALLOC
		}
	}
	return spec, nil
}
