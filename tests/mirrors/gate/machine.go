package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/debian"
	"github.com/orch-dev/orch/tests/linux"
	"github.com/orch-dev/orch/tests/mirrors/gate/wire"
)

// machine is an emulated machine with one CPU, 384 MiB of memory and no swap.
type machine struct {
	number    int // 1 or 2
	kernel    linux.Kernel
	initramfs string
	disk      string   // the root; two empty disks are beside it
	console   string   // file
	forgotten int      // bytes of the console
	cable     *os.File // tap device

	// These belong to one boot.
	*agent
	keyboard io.Writer // of the console
	process  *os.Process
	ended    chan struct{}
}

// kernelArguments sends systemd's log to the console, and spares the emulated CPU work as tests/hosts does.
const kernelArguments = "console=ttyS0 loglevel=5 panic=-1 sysrq_always_enabled printk.devkmsg=on " +
	"systemd.log_target=kmsg systemd.show_status=0 norandmaps mitigations=off init_on_alloc=0 tsc=reliable no_timer_check"

// clockArgument tells the kernel the rate of the CPU's clock, which is half the host's BogoMIPS.
// On a busy host the kernel fails to measure it, and falls back to a clock that is slow to read.
func clockArgument() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	_, rest, _ := strings.Cut(string(info), "bogomips\t:")
	var bogomips float64
	if _, err := fmt.Sscan(rest, &bogomips); err != nil {
		return ""
	}
	return fmt.Sprintf(" tsc_early_khz=%.0f", bogomips*1000/2)
}

func (m *machine) String() string  { return fmt.Sprint("n", m.number) }
func (m *machine) address() string { return fmt.Sprint("10.0.0.", m.number) }
func (m *machine) mac() string     { return fmt.Sprint("02:00:00:00:00:0", m.number) }

// disks returns the files of vda, the root; of vdb, a spare; and of vdc, which gets a copy for its checks.
func (m *machine) disks() []string { return []string{m.disk, m.disk + ".spare", m.exportDisk()} }

func (m *machine) exportDisk() string { return m.disk + ".export" }

// install gives the machine fresh disks and an empty console.
func (m *machine) install(ctx context.Context, root string) error {
	_, err := debian.Output(exec.CommandContext(ctx, "cp", "--sparse=always", root, m.disk))
	for file, size := range map[string]int64{m.disks()[1]: 1 << 30, m.exportDisk(): wire.VolumeSize, m.console: 0} {
		err = errors.Join(err, os.WriteFile(file, nil, 0o644), os.Truncate(file, size))
	}
	return err
}

func (m *machine) command() *exec.Cmd {
	cmd := exec.Command("nice", "-n", "10", "qemu-system-x86_64", "-nodefaults", "-display", "none", "-no-reboot",
		"-accel", "tcg", "-cpu", "max,-la57,-erms,-fsrm", "-smp", "1", "-m", "384",
		"-kernel", m.kernel.Image, "-initrd", m.initramfs, "-append", kernelArguments+clockArgument(),
		"-chardev", "stdio,id=console,mux=on", "-serial", "chardev:console",
		"-netdev", "tap,id=net,fd=3", "-device", "virtio-net-pci,netdev=net,romfile=,mac="+m.mac(),
		"-chardev", "socket,id=agent,fd=4", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=agent")
	for _, disk := range m.disks() {
		cmd.Args = append(cmd.Args, "-drive", "if=virtio,format=raw,cache=unsafe,file="+disk)
	}
	return cmd
}

// boot switches the machine on and waits for its agent. A reboot ends the emulator, like a shutdown.
func (m *machine) boot(ctx context.Context) error {
	console, err := os.OpenFile(m.console, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer console.Close()
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	cmd := m.command()
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = console, console, []*os.File{m.cable, theirs}
	if m.keyboard, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	theirs.Close()
	if err != nil {
		return errors.Join(err, ours.Close())
	}
	ended := make(chan struct{})
	m.process, m.ended = cmd.Process, ended
	go func() {
		_ = cmd.Wait() // the console says why it ended
		close(ended)
	}()
	if m.agent, err = awaitAgent(ctx, ours); err != nil {
		return fmt.Errorf("boot %s: %w", m, err)
	}
	return m.do(ctx, "echo 7 >/proc/sys/kernel/printk; ip address add %s/24 dev eth0", m.address())
}

// off cuts the power.
func (m *machine) off() {
	if m.process != nil {
		_ = m.process.Kill() // it may have ended already
		<-m.ended
	}
}

// dumpStacks makes the kernel print its memory and its blocked tasks, without the help of any process.
func (m *machine) dumpStacks(ctx context.Context) {
	const serialBreak = "\x01b" // in QEMU's multiplexer
	for _, key := range []string{serialBreak, "m", serialBreak, "w"} {
		if m.keyboard != nil {
			_, _ = io.WriteString(m.keyboard, key) // the machine may be off
			wait.Sleep(ctx, 2*time.Second)
		}
	}
}

// forgetLog makes log start here.
func (m *machine) forgetLog() { m.forgotten += len(m.log()) }

// log returns what the machine has printed.
func (m *machine) log() string {
	content, _ := os.ReadFile(m.console) // install has created it
	return string(content[min(m.forgotten, len(content)):])
}

func socketPair() (a, b *os.File, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}
