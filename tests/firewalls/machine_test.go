// Package firewalls tests a node's network beside the real Docker Engine, ufw and firewalld. `make test-tools` runs it.
package firewalls

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/realswarm"
)

const (
	// programs has Debian's packages, which packaging/deps.sh has unpacked.
	programs = "/var/cache/orch-tests/roots/firewalls/root"
	patience = 3 * time.Minute
)

var (
	lan = netip.MustParseAddrPort("192.0.2.2:8000")
	far = netip.MustParseAddrPort("198.51.100.7:8000")
)

// machine is a node with one task. Its firewall's programs have files, processes and a bus of their own.
type machine struct {
	*testing.T
	dir        string
	pid        int // the first process of the machine
	node, task string
	links      *netdev.Links
	engine     *realswarm.Engine
}

// boot does what the packages' scripts would do, in a copy of their files.
const boot = `mkdir upper work root run
mount -t overlay overlay -o lowerdir=` + programs + `,upperdir=upper,workdir=work root
cd root; mkdir -p proc dev run tmp var/log ../run/dbus
mount -t proc proc proc; mount --rbind /dev dev; mount --bind ../run run
for name in iptables ip6tables; do for end in "" -save -restore; do ln -s xtables-nft-multi usr/sbin/$name$end; done; done
printf 'root:x:0:0::/:/bin/sh\nmessagebus:x:100:100::/:/bin/sh\n' >etc/passwd; printf 'root:x:0:\nmessagebus:x:100:\n' >etc/group
cp usr/share/ufw/iptables/*.rules usr/share/ufw/ufw.conf etc/ufw
rm -f usr/share/dbus-1/system-services/* usr/share/dbus-1/system.d/org.freedesktop.*
chroot . dbus-uuidgen --ensure; chroot . dbus-daemon --system --fork`

// hold runs a script in new namespaces, which last until the test ends. It returns the ID of their first process.
func hold(t *testing.T, dir, script string) int {
	t.Helper()
	cmd := exec.Command("sh", "-ec", "mount --make-rprivate /; ip link set lo up\n"+script+"\necho ready; read -r end")
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		_ = cmd.Wait() // read has failed
	})
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		t.Fatalf("start a machine: %q, %v", line, err)
	}
	return cmd.Process.Pid
}

func netns(pid int) string { return fmt.Sprintf("/proc/%d/ns/net", pid) }

func newMachine(t *testing.T) *machine {
	t.Helper()
	if os.Getenv("ORCH_TOOLS") == "" {
		t.Skip("make test-tools runs it")
	}
	need.Root(t)
	need.Program(t, "dockerd")
	_, err := os.Stat(programs)
	need.FromApt(t, "ufw and firewalld in "+programs, err == nil)
	m := &machine{T: t, dir: t.TempDir()}
	m.pid = hold(t, m.dir, boot)
	m.node, m.task = netns(m.pid), netns(hold(t, m.dir, ":"))
	m.connect(hold(t, m.dir, ":"))
	wrapper := "#!/bin/sh\nexec " + m.enter() + " firewall-cmd \"$@\"\n"
	m.must(os.WriteFile(filepath.Join(m.dir, "firewall-cmd"), []byte(wrapper), 0o700))
	t.Setenv("PATH", m.dir+":"+os.Getenv("PATH"))
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+m.dir+"/run/dbus/system_bus_socket")
	return m
}

// connect gives the node an uplink to a namespace with servers at lan and far.
func (m *machine) connect(outside int) {
	m.shell(m.node, fmt.Sprintf("ip link add up0 up type veth peer name eth0 netns %d; ip addr add 192.0.2.1/24 dev up0; ip route add default via 192.0.2.2", outside))
	m.shell(netns(outside), "ip link set eth0 up; ip addr add 192.0.2.2/24 dev eth0; ip addr add 198.51.100.7/32 dev lo")
	m.must(netdev.Do(netns(outside), func() error {
		listener, err := net.Listen("tcp", ":8000") // the kernel completes the handshakes
		if err == nil {
			m.Cleanup(func() { listener.Close() })
		}
		return err
	}))
}

func (m *machine) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// shell runs this machine's own programs in a network namespace.
func (m *machine) shell(ns, script string) string {
	m.Helper()
	out, err := exec.Command("nsenter", "--net="+ns, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		m.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// admin runs a script on the node, with the firewall's programs.
func (m *machine) admin(script string) {
	m.Helper()
	m.shell(m.node, fmt.Sprintf("%s sh -ec '%s'", m.enter(), strings.ReplaceAll(script, "'", `'\''`)))
}

// enter begins a command line that runs on the machine.
func (m *machine) enter() string {
	return fmt.Sprintf("nsenter -t %d -m -n -p env -u DBUS_SYSTEM_BUS_ADDRESS chroot %s/root", m.pid, m.dir)
}

// startEngine starts or restarts the Docker Engine on the node.
func (m *machine) startEngine() {
	m.Helper()
	if m.engine == nil {
		bus := os.Getenv("DBUS_SYSTEM_BUS_ADDRESS")
		m.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+m.dir+"/none") // its first start is in another namespace
		engine, err := realswarm.Start(m.Context())
		m.must(err)
		m.Cleanup(func() { m.must(engine.Close()) })
		m.Setenv("DBUS_SYSTEM_BUS_ADDRESS", bus)
		m.engine = engine
	}
	m.must(m.engine.Enter(m.Context(), m.node))
}

// startDaemon does what a daemon does with the network at its start.
func (m *machine) startDaemon() {
	m.Helper()
	m.links = netdev.New(netdev.Config{Uplink: "up0", Pool: netip.MustParsePrefix("10.128.0.0/10")})
	m.must(netdev.Do(m.node, func() error {
		if err := m.links.Setup(); err != nil {
			return err
		}
		_, err := m.links.Attach("task", m.task, netip.MustParseAddr("10.128.0.9"), false)
		return err
	}))
}

func (m *machine) call(to netip.AddrPort) error {
	return netdev.Do(m.task, func() error {
		conn, err := net.DialTimeout("tcp", to.String(), 2*time.Second)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// expect repairs as a daemon would, until the task reaches far, and the LAN answers or is refused.
func (m *machine) expect(when string, reachesLAN bool) {
	m.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		errRepair := netdev.Do(m.node, func() error { _, err := m.links.Repair(); return err })
		errFar, errLAN := m.call(far), m.call(lan)
		refused := errors.Is(errLAN, syscall.ECONNREFUSED) || errors.Is(errLAN, syscall.EHOSTUNREACH)
		if errRepair == nil && errFar == nil && (reachesLAN && errLAN == nil || !reachesLAN && refused) {
			return
		}
		if time.Now().After(end) {
			m.Fatalf("%s: repair: %v; far: %v; LAN: %v\n%s", when, errRepair, errFar, errLAN, m.shell(m.node, "iptables -S"))
		}
	}
}
