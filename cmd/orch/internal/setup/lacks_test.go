package setup

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/cmd/orch/internal/packages"
	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// notesOf returns the notes of a plan for three equal machines, which are offered a package of each format.
func notesOf(t *testing.T, version, more string) []string {
	t.Helper()
	s := situation{machines: []*machine{fresh(t, 1, more), fresh(t, 2, more), fresh(t, 3, more)}}
	for _, format := range []packages.Format{packages.Deb, packages.Tar} {
		s.offered = append(s.offered, packages.File{Format: format, Arch: "amd64", Version: version})
	}
	p, err := s.plan()
	if err != nil {
		return strings.Split(err.Error(), "\n")[:1]
	}
	return p.notes
}

func TestPlanSaysWhatMachinesLack(t *testing.T) {
	const (
		all     = "root@n1, root@n2, root@n3 will "
		engine  = "engine Docker version 28.0.1\nprogram apt-get\n"
		withDNF = engine + "program dnf /usr/bin/dnf\n"
	)
	for name, c := range map[string]struct {
		facts string
		want  []string
	}{
		"Debian 13": {facts: "codename trixie"},
		"Fedora":    {facts: withDNF + "distribution fedora Fedora Linux 42"},
		"Rocky 9": {withDNF + "distribution rocky Rocky Linux 9.6\nuname Linux 5.14.0-570.el9_6.x86_64 x86_64", []string{
			all + "lack restic, so volumes there get no backups. Run there as root: dnf install epel-release && dnf install restic",
			all + "lack rsync, so volumes cannot move to or from there. Run there as root: dnf install rsync",
			all + "keep no mirrored volumes, because these need Linux 6.1, and the kernel is 5.14. Use backups instead, or install a newer kernel and then the programs for mirrors.",
		}},
		"Rocky 9 without an engine": {"program apt-get\nprogram dnf /usr/bin/dnf\ndistribution rocky Rocky Linux 9.6", []string{
			"root@n1: it has no Docker Engine, and orch knows no package of Rocky Linux 9.6 for one: install the engine first, as https://docs.docker.com/engine/install/ describes",
		}},
		"another package manager": {engine + "program ssh\nprogram mkfs.xfs /sbin/mkfs.xfs", []string{
			all + "lack restic, so volumes there get no backups. Put a release from https://restic.net into /usr/local/bin there.",
			all + "lack rsync, so volumes cannot move to or from there. Install it with the system's package manager.",
			all + "lack ssh, so backups there cannot use an SFTP store. Install it with the system's package manager.",
			all + "keep no mirrored volumes, for lack of qemu-storage-daemon, nbdfuse. Install the system's packages of these programs.",
		}},
		"Raspberry Pi OS": {"lacks memory-controller\ncmdline /boot/firmware/cmdline.txt", []string{
			all + "enforce no memory limits, because the kernel's memory controller is off. Add cgroup_enable=memory to the one line of /boot/firmware/cmdline.txt, and reboot.",
		}},
		"a small kernel": {"lacks memory-controller\nlacks wireguard\nlacks /dev/fuse", []string{
			all + "keep no mirrored volumes, for lack of /dev/fuse. Run there as root: modprobe -a fuse loop",
			all + "enforce no memory limits, because the kernel's memory controller is off. Remove cgroup_disable=memory from the kernel's command line, or install a kernel with CONFIG_MEMCG.",
			all + "lack WireGuard, so tasks of encrypted networks cannot run there. Install a kernel with the module wireguard.",
		}},
		"old programs": {withEngine + "version rsync rsync version 3.1.3 protocol version 31\nversion qemu-storage-daemon qemu-storage-daemon version 6.2.0 (Debian 1:6.2)", []string{
			all + "have rsync 3.1.3, and moves of volumes need 3.2 or newer. Upgrade the system, or install a newer rsync.",
			all + "have QEMU 6.2.0, and mirrored volumes are tested only with 7.2 and newer. Upgrade the system before you rely on mirrors.",
		}},
	} {
		if diff := cmp.Diff(c.want, notesOf(t, "0.6.0", c.facts)); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

func TestOlderPackageIsRefused(t *testing.T) {
	want := "root@n1: orch 0.5 is too old to be set up over ssh: give a package of 0.6.0 or newer, after `orch cluster upgrade` if there is a cluster"
	if diff := cmp.Diff([]string{want}, notesOf(t, "0.5", "")); diff != "" {
		t.Error(diff)
	}
}

// The script must look for everything that the daemon asks for, and see this machine as it is.
func TestLookAtKernel(t *testing.T) {
	for _, name := range slices.Concat(hostneeds.MirrorPrograms, hostneeds.MirrorDevices) {
		if !strings.Contains(lookScript, " "+name) {
			t.Errorf("the set-up does not look for %s", name)
		}
	}
	out, err := exec.Command("sh", "-c", lookAtKernel+"\ntrue").Output()
	if err != nil {
		t.Fatal(err)
	}
	f, err := parseFacts(string(out), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for what, path := range map[string]string{"/dev/fuse": "/dev/fuse", "/dev/loop-control": "/dev/loop-control"} {
		if _, err := os.Stat(path); f.kernelLacks(what) != (err != nil) {
			t.Errorf("the script says that the kernel lacks %q, but looking at %s gives: %v", f.KernelLacks, path, err)
		}
	}
}
