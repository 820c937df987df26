package e2e

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/orch-dev/orch/tests/debian"
)

// suiteVariable names the Debian release whose network managers are tested.
const suiteVariable = "ORCH_SUITE"

// unpackNetworkManagers returns a directory with Debian's programs. Installed, they would configure this machine's devices.
func unpackNetworkManagers(t *testing.T) string {
	t.Helper()
	suite := cmp.Or(os.Getenv(suiteVariable), "trixie")
	archive := debian.Archive{Suite: suite, Arch: debian.OwnArch, Dir: "/var/cache/orch-tests/network-managers/" + suite}
	mustDo(t, archive.UnpackOnce(t.Context(), "bash", "dash", "coreutils", "grep", "sed", "libc-bin", "hostname", "iproute2", "procps",
		"dbus", "systemd", "network-manager", "isc-dhcp-server", "isc-dhcp-client", "dhcpcd-base"))
	return archive.Root()
}

// hostSystem is a Debian system in the network namespace of a lab's member. It has its own files, processes, host name and
// D-Bus, and can change no kernel settings but those of its network.
type hostSystem struct{ pid int }

// bootHost does what the packages' scripts would do, in a copy of their files. With a read-only /sys, the programs do not wait for udev.
const bootHost = `mount --make-rprivate /; mkdir -p work root
mount -t overlay overlay -o lowerdir="$1",upperdir=upper,workdir=work root
cd root; mkdir -p proc sys dev run tmp old var/log var/lib/dhcp
mount -t proc proc proc; mount --bind proc/sys/net tmp; mount --bind -o ro proc/sys proc/sys; mount --move tmp proc/sys/net
mount -t sysfs -o ro sysfs sys; mount -t tmpfs tmpfs run; mount -t tmpfs tmpfs dev; cp -a /dev/null /dev/urandom /dev/random dev
pivot_root . old; cd /; umount -l old
rm -rf var/run usr/share/dbus-1/system-services; ln -s /run var/run; mkdir -p run/dbus run/systemd/netif
for user in root:0 messagebus:100 systemd-network:101 dhcpcd:102 netdev:103; do
	echo "${user%:*}:x:${user#*:}:${user#*:}::/tmp:/bin/sh" >>etc/passwd; echo "${user%:*}:x:${user#*:}:" >>etc/group
done
chown systemd-network: run/systemd/netif; touch etc/resolv.conf etc/fstab
dbus-uuidgen >etc/machine-id; dbus-daemon --system --fork
echo ready; read -r end`

// hostEnv is the whole environment of a system's programs.
var hostEnv = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "SYSTEMD_LOG_TARGET=console"}

// boot starts a system with the files of orch's package. Its processes end with the test.
func (c *cluster) boot(t *testing.T, member, programs string) hostSystem {
	t.Helper()
	cmd := exec.Command("sh", "-ec", bootHost, "sh", programs)
	cmd.Dir, cmd.Env, cmd.Stderr = t.TempDir(), hostEnv, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC}
	copyPackageFiles(t, filepath.Join(cmd.Dir, "upper"))
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	mustDo(t, errors.Join(errIn, errOut))
	mustDo(t, c.In(member, cmd.Start))
	t.Cleanup(func() {
		stdin.Close()
		_ = cmd.Wait() // read has failed
	})
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		t.Fatalf("start a system on %s: %q, %v", member, line, err)
	}
	h := hostSystem{cmd.Process.Pid}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := h.try("tail -n 30 /var/log/*.log")
			t.Logf("the logs of %s:\n%s", member, log)
		}
	})
	return h
}

// copyPackageFiles copies the files that orch's package has in /usr/lib.
func copyPackageFiles(t *testing.T, root string) {
	t.Helper()
	contents, err := os.ReadFile("../../packaging/nfpm.yaml")
	mustDo(t, err)
	for _, file := range regexp.MustCompile(`src: (packaging/\S+), dst: (/usr/lib/[^,}]+)`).FindAllStringSubmatch(string(contents), -1) {
		mustDo(t, exec.Command("install", "-D", "-m", "644", filepath.Join("../..", file[1]), filepath.Join(root, file[2])).Run())
	}
}

// hostFunctions stand in for systemd. `start NAME COMMAND...` runs a service, and `stop NAME [SIGNAL]` ends it.
const hostFunctions = `start() { name=$1; shift; ("$@" & echo $! >/run/$name.service; wait $! || :; rm /run/$name.service) >>/var/log/$name.log 2>&1 & }
stop() { kill -${2:-TERM} $(cat /run/$1.service); while [ -e /run/$1.service ]; do sleep 0.02; done; }
`

// try runs a script on the system, and returns its output.
func (h hostSystem) try(script string) (string, error) {
	cmd := exec.Command("nsenter", "--target", strconv.Itoa(h.pid), "--mount", "--net", "--pid", "--uts", "--ipc", "bash", "-ec", hostFunctions+script)
	cmd.Env = hostEnv
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func (h hostSystem) run(t *testing.T, script string) string {
	t.Helper()
	out, err := h.try(script)
	mustDo(t, err)
	return out
}

// await repeats a script until it succeeds.
func (h hostSystem) await(t *testing.T, what, script string) {
	t.Helper()
	await(t, patience, what, func() error {
		_, err := h.try(script)
		return err
	})
}
