package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/orch-dev/orch/tests/debian"
	"github.com/orch-dev/orch/tests/linux"
)

// wantedModules lists modules that the tests need in addition to built-in ones.
var wantedModules = []string{
	"veth", "bridge", "sch_ingress", "cls_bpf", "wireguard", "tun", "vxlan", "virtio_pci", "virtio_net",
	"bonding", "8021q",
	"nf_tables", "nft_ct", "nft_chain_nat", "nft_nat", "nft_masq",
	"inet_diag", "tcp_diag", "nf_conntrack_netlink",
}

// guest has the files that the machines of one architecture share, by path.
type guest map[string]string

// buildGuest compiles the first process and the tests, and collects the programs that the
// tests need with their libraries.
func buildGuest(ctx context.Context, cache, work string, arch debian.Arch) (guest, error) {
	dir := filepath.Join(work, string(arch))
	g := guest{"init": filepath.Join(dir, "init"), "dataplane.test": filepath.Join(dir, "dataplane.test")}
	for _, args := range [][]string{
		{"build", "-trimpath", "-ldflags", "-s -w", "-o", g["init"], "./tests/kernels/guest"},
		{"test", "-c", "-trimpath", "-ldflags", "-s -w", "-o", g["dataplane.test"], "./pkg/net/dataplane"},
	} {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+string(arch))
		if _, err := debian.Output(cmd); err != nil {
			return nil, err
		}
	}
	if arch == debian.OwnArch {
		return g, g.addOwnPrograms(ctx)
	}
	return g, g.addForeignPrograms(ctx, cache, arch)
}

// writeInitramfs writes the initial file system of a machine.
func writeInitramfs(file string, g guest, m machine) error {
	files := map[string][]byte{"tests": []byte(m.tests), "shape": fmt.Append(nil, m.cpus, m.possible, m.flavour.PageSize)}
	for name, source := range g {
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		files[name] = content
	}
	if m.flavour == linux.UserMode {
		files["user-mode"] = nil
		return m.kernel.WriteInitramfs(file, files, userModeModules)
	}
	return m.kernel.WriteInitramfs(file, files, wantedModules)
}
