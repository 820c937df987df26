package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/moby/moby/client"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The processes inside a machine are this program again.
const (
	stageInit   = "machine-init"
	stageEngine = "machine-engine"
)

var stages = map[string]func(dir string) error{stageInit: initMachine, stageEngine: execEngine}

// startLimit is how long an engine may take to answer on a busy machine.
const startLimit = 2 * time.Minute

// socket is the engine's default. /run is the machine's own.
const socket = "unix:///run/docker.sock"

// labsDir has the state of labs.
const labsDir = "/var/lib/orch-lab"

// tempDir is the command's TMPDIR. Tests name their temporary directories after a process ID, and remove those
// of processes that they do not see. So tests inside and outside of the machine cannot share /tmp.
const tempDir = "/run/tmp"

func readMachine(dir string) (m machine, err error) {
	text, err := os.ReadFile(filepath.Join(dir, description))
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(text, &m)
}

// initMachine is the machine's first process. It ends with the command.
func initMachine(dir string) error {
	m, err := readMachine(dir)
	if err != nil {
		return err
	}
	if err := mountMachine(dir); err != nil {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		return fmt.Errorf("set up the loopback device: %w", err)
	}
	log, err := os.Create(m.Log)
	if err != nil {
		return err
	}
	if err := os.WriteFile(settingsFile(dir), m.Settings, 0o600); err != nil {
		return err
	}
	args := []string{"engines", stageEngine, dir, "--data-root", filepath.Join(dir, "data"), "--host", socket, "--host", "unix://" + hostSocket(dir)}
	engine, err := os.StartProcess("/proc/self/exe", args, &os.ProcAttr{
		Env: os.Environ(), Files: []*os.File{nil, log, log}, Sys: &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS, Setsid: true},
	})
	if err != nil {
		return err
	}
	ended := make(chan exit)
	go reap(ended)
	if err := m.await(ended, engine.Pid); err != nil {
		return err
	}
	return m.serve(dir, ended, engine.Pid)
}

// exit is the end of a process.
type exit struct {
	pid    int
	status unix.WaitStatus
}

// reap waits for all processes, as the first one must.
func reap(ended chan<- exit) {
	for {
		var e exit
		var err error
		e.pid, err = unix.Wait4(-1, &e.status, 0, nil)
		switch {
		case err == nil:
			ended <- e
		case !errors.Is(err, unix.EINTR): // no process is left
			return
		}
	}
}

// await waits until the engine answers.
func (m machine) await(ended <-chan exit, engine int) error {
	cli, err := client.New(client.WithHost(socket))
	if err != nil {
		return err
	}
	defer cli.Close()
	ctx, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	for {
		if _, err = cli.Ping(ctx, client.PingOptions{}); err == nil {
			return nil
		}
		select {
		case e := <-ended:
			if e.pid == engine {
				return fmt.Errorf("the engine did not start; %s", m.logEnd())
			}
		case <-ctx.Done():
			return fmt.Errorf("the engine does not answer: %w; %s", err, m.logEnd())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// serve runs the command and exits with its code. Without a command it serves until it is
// killed.
func (m machine) serve(dir string, ended <-chan exit, engine int) error {
	command := 0
	if len(m.Command) == 0 {
		fmt.Println("DOCKER_HOST=unix://" + hostSocket(dir))
	} else {
		script := fmt.Sprintf("#!/bin/sh\nexec unshare --mount --propagation unchanged /proc/1/exe %s '%s' \"$@\"\n", stageEngine, dir)
		bin := filepath.Join(dir, "bin")
		if err := errors.Join(os.Mkdir(bin, 0o755), os.WriteFile(filepath.Join(bin, "dockerd"), []byte(script), 0o755)); err != nil {
			return err
		}
		// The shell finds the program in PATH.
		p, err := os.StartProcess("/bin/sh", append([]string{"sh", "-c", `PATH=$0:$PATH; exec "$@"`, bin}, m.Command...), &os.ProcAttr{
			Env: append(os.Environ(), "DOCKER_HOST="+socket, "DOCKER_CONTEXT=", "TMPDIR="+tempDir), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
		})
		if err != nil {
			return err
		}
		command = p.Pid
	}
	for e := range ended {
		switch {
		case e.pid == engine:
			return fmt.Errorf("the engine ended; %s", m.logEnd())
		case e.pid != command:
		case e.status.Signaled():
			return fmt.Errorf("%s: %v", m.Command[0], e.status.Signal())
		default:
			os.Exit(e.status.ExitStatus())
		}
	}
	return errors.New("no process is left")
}

// hostSocket is the engine's socket for processes outside the machine.
func hostSocket(dir string) string { return filepath.Join(dir, "docker.sock") }

func settingsFile(dir string) string { return filepath.Join(dir, "daemon.json") }

// mountMachine gives the machine directories of its own.
func mountMachine(dir string) error {
	data, ownLabs, ownTemp := filepath.Join(dir, "data"), filepath.Join(dir, "labs"), filepath.Join(dir, "tmp")
	for _, dir := range []string{data, ownLabs, ownTemp} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return err
		}
	}
	err := mountAll([]mount{
		{target: "/", flags: unix.MS_PRIVATE | unix.MS_REC},
		{"proc", "/proc", "proc", 0, ""},
		{"run", "/run", "tmpfs", 0, "mode=755"},
		{"bpf", "/sys/fs/bpf", "bpf", 0, ""},
		{data, data, "", unix.MS_BIND, ""}, // containerd wants a mount point
	})
	if err != nil {
		return err
	}
	if err := os.Chmod(ownTemp, os.ModeSticky|0o777); err != nil {
		return err
	}
	if err := bindToNew(ownTemp, tempDir); err != nil {
		return err
	}
	if err := mountLabs(ownLabs); err != nil {
		return err
	}
	// The engine's mounts must be seen by the command, and those of the command by the engine.
	return mountAll([]mount{{target: "/", flags: unix.MS_SHARED | unix.MS_REC}})
}

// mountLabs puts a directory at labsDir. The host's labsDir cannot be the mount point: the host's last lab removes it,
// and the kernel then detaches what other namespaces have mounted on it. So the machine gets its own parent
// directory, with the host's other directories in it.
func mountLabs(own string) error {
	const ownParent = "/run/lib"
	parent, name := filepath.Split(labsDir)
	entries, err := os.ReadDir(parent)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !e.IsDir() || e.Name() == name {
			continue
		}
		if err := bindToNew(filepath.Join(parent, e.Name()), filepath.Join(ownParent, e.Name())); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := bindToNew(own, filepath.Join(ownParent, name)); err != nil {
		return err
	}
	return mountAll([]mount{{ownParent, parent, "", unix.MS_BIND | unix.MS_REC, ""}})
}

// bindToNew creates a directory, and mounts source on it.
func bindToNew(source, target string) error {
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	return mountAll([]mount{{source, target, "", unix.MS_BIND | unix.MS_REC, ""}})
}

// execEngine becomes an engine, with the flags that follow the directory. It has a mount namespace of its own, in which the
// directories with programs and libraries are the release's.
func execEngine(dir string) error {
	m, err := readMachine(dir)
	if err != nil {
		return err
	}
	// The root file system only receives mounts, so that the command keeps its programs.
	mounts := []mount{{target: "/", flags: unix.MS_SLAVE}, {target: "/", flags: unix.MS_SHARED}}
	for _, name := range []string{"/usr", "/bin", "/sbin", "/lib", "/lib64"} {
		if info, err := os.Lstat(name); err == nil && info.IsDir() { // most hosts have links into /usr
			mounts = append(mounts, mount{m.Root + name, name, "", unix.MS_BIND, ""})
		}
	}
	if m.Dockerd != "" {
		mounts = append(mounts, mount{m.Dockerd, "/usr/sbin/dockerd", "", unix.MS_BIND, ""})
	}
	if err := mountAll(mounts); err != nil {
		return err
	}
	env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "TMPDIR=" + filepath.Join(dir, "data")}
	if bus := os.Getenv("DBUS_SYSTEM_BUS_ADDRESS"); bus != "" { // of a test's firewalld
		env = append(env, "DBUS_SYSTEM_BUS_ADDRESS="+bus)
	}
	return unix.Exec("/usr/sbin/dockerd", slices.Concat([]string{"dockerd"}, os.Args[3:],
		[]string{"--config-file", settingsFile(dir), "--cgroup-parent", "/" + cgroupOf(dir)}), env)
}

type mount struct {
	source, target, fstype string
	flags                  uintptr
	data                   string
}

func mountAll(mounts []mount) error {
	for _, m := range mounts {
		if err := unix.Mount(m.source, m.target, m.fstype, m.flags, m.data); err != nil {
			return fmt.Errorf("mount %s on %s: %w", m.source, m.target, err)
		}
	}
	return nil
}
