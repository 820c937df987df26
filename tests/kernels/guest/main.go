// Command guest is the first process of a virtual machine of tests/kernels. It loads
// modules, reports the kernel's features, runs the data plane's tests, and powers the
// machine off. Lines that start with "guest:" are for the host.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/wireguard"
	"github.com/orch-dev/orch/tests/linux"
)

// testsFailed is the exit code after failed tests. Any other code except 0 is a crash.
const testsFailed = 1

func main() {
	if err := run(); err != nil {
		fmt.Println("guest: failed", err)
	}
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
	select {} // the kernel panics if its first process exits
}

func run() error {
	if len(os.Args) == 1 {
		if err := mount(); err != nil {
			return err
		}
		// Start again: libraries check for these file systems before main.
		return unix.Exec(os.Args[0], []string{os.Args[0], "mounted"}, os.Environ())
	}
	fmt.Println("guest: started")
	if err := checkShape(); err != nil {
		return err
	}
	if err := linux.LoadModules(); err != nil {
		return err
	}
	for _, f := range dataplane.Features() {
		fmt.Printf("guest: feature %t %s\n", f.Have, f.Name)
	}
	setting := "ORCH_TEST_CARDS=yes"
	if exists("/user-mode") {
		if exists("/sys/kernel/btf/vmlinux") {
			return errors.New("this kernel has BTF, and the machine is there to test one without")
		}
		setting = "ORCH_TEST_USER_MODE=yes"
	} else {
		fmt.Printf("guest: feature %t WireGuard\n", wireguard.Lacks() == "")
	}
	pattern, err := os.ReadFile("/tests")
	if err != nil {
		return err
	}
	// -test.short skips floods, which starve everything else on an emulated CPU.
	cmd := exec.Command("/dataplane.test", "-test.v", "-test.short", "-test.timeout=0",
		"-test.skip=^TestDataplane$/.*/^flood$", "-test.run="+string(pattern))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout
	cmd.Env = []string{"PATH=/bin", "LD_LIBRARY_PATH=/lib/x86_64-linux-gnu", "HOME=/", setting}
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != testsFailed) {
		return err
	}
	fmt.Println("guest: finished")
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// checkShape compares the kernel's numbers of CPUs and its page size with those in /shape. For example, a kernel
// may ignore the CPUs that it does not start, and the tests would then pass for the wrong reason.
func checkShape() error {
	want, err := os.ReadFile("/shape")
	if err != nil {
		return err
	}
	possible, err := ebpf.PossibleCPU()
	if err != nil {
		return err
	}
	got := fmt.Sprint(runtime.NumCPU(), possible, os.Getpagesize())
	if got != string(want) {
		return fmt.Errorf("online CPUs, possible CPUs and page size: %s, want %s", got, want)
	}
	fmt.Println("guest: online CPUs, possible CPUs and page size:", got)
	return nil
}

func mount() error {
	for _, m := range []struct{ kind, target string }{
		{"devtmpfs", "/dev"}, {"proc", "/proc"}, {"sysfs", "/sys"}, {"tmpfs", "/run"}, {"tmpfs", "/tmp"}, {"bpf", "/sys/fs/bpf"},
	} {
		if err := unix.Mount(m.kind, m.target, m.kind, 0, ""); err != nil && !errors.Is(err, unix.EBUSY) {
			return fmt.Errorf("mount %s at %s: %w", m.kind, m.target, err)
		}
	}
	return nil
}
