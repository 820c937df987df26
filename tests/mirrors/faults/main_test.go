package faults

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// scratchVariable names the directory for all files. It is set only inside the tests' namespaces.
const scratchVariable = "ORCH_MIRROR_FAULTS_SCRATCH"

func TestMain(m *testing.M) {
	var err error
	switch {
	case len(os.Args) == 4 && os.Args[1] == "run-mirror":
		err = runMirror(os.Args[2], os.Args[3])
	case lacks() != "":
		m.Run()
	case os.Getenv(scratchVariable) == "":
		err = runIsolated()
	default:
		flag.Set("test.parallel", "6") // the tests mostly wait
		if err = errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""), run("", "ip", "link", "set", "lo", "up")); err == nil {
			m.Run()
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runMirror(logPath, dir string) error {
	log, err := os.OpenFile(logPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	if err := unix.Dup3(int(log.Fd()), 2, 0); err != nil {
		return err
	}
	defer time.Sleep(50 * time.Millisecond) // on a busy machine, a process still answers while it ends
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	return blockdev.Run(ctx, dir)
}

// lacks names what the tests lack on this machine, or returns "".
func lacks() string {
	if os.Geteuid() != 0 {
		return "root"
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return program
		}
	}
	return blockdev.Lacks()
}

// runIsolated runs the tests in namespaces of their own. However the tests end, the kernel then removes their
// processes, mounts, loop devices and files.
func runIsolated() error {
	scratch, err := os.MkdirTemp("", "orch-faults-")
	if err != nil {
		return err
	}
	defer os.Remove(scratch)
	self, err := os.Executable()
	if err != nil {
		return err
	}
	// This thread leaves the mount namespace last. If nbdfuse did, it would wait for its own replies.
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""), unix.Mount("tmpfs", scratch, "tmpfs", 0, "mode=755")); err != nil {
		return err
	}
	defer unix.Unmount(scratch, unix.MNT_DETACH)
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT)
	defer stop()
	// After a panic, the tests' process cannot end while one of its threads waits for the volume.
	flag.Parse()
	if limit := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration); limit > 0 {
		defer time.AfterFunc(limit+5*time.Second, stop).Stop()
	}
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", `"$@"; exit $?`, "init", self}, os.Args[1:]...)...) // the shell reaps orphans
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), scratchVariable+"="+scratch), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET, Pdeathsig: unix.SIGKILL}
	return cmd.Run()
}
