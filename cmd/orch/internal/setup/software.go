package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/packages"
	"github.com/orch-dev/orch/pkg/base/hostneeds"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// enginePackages returns the distribution's packages for a Docker Engine, or nil if there are none.
func (f *facts) enginePackages() []string {
	switch {
	case f.has("apt-get") && f.AppArmor: // the engine then starts no container without apparmor_parser
		return []string{"docker.io", "ca-certificates", "apparmor"}
	case f.has("apt-get"):
		return []string{"docker.io", "ca-certificates"}
	case f.has("dnf") && f.Distribution == "fedora":
		return []string{"moby-engine"}
	case f.has("dnf") && f.Distribution == "amzn":
		return []string{"docker"}
	}
	return nil
}

// missingPackages returns the packages to install, and the programs for backups and moves that must stay missing.
func (f *facts) missingPackages() (install, lacking []string) {
	if f.Engine == "" {
		install = f.enginePackages()
	}
	for _, p := range []struct{ program, deb, fedora string }{
		{"restic", "restic", "restic"}, {"rsync", "rsync", "rsync"}, {"ssh", "openssh-client", "openssh-clients"},
	} {
		switch {
		case f.has(p.program):
		case f.has("apt-get"):
			install = append(install, p.deb)
		case f.has("dnf") && f.Distribution == "fedora":
			install = append(install, p.fedora)
		default:
			lacking = append(lacking, p.program)
		}
	}
	return install, lacking
}

// mirrorPackages returns the packages that the machine lacks for mirrored volumes. An old kernel cannot use them.
func (f *facts) mirrorPackages() (install []string) {
	qemu := "qemu-utils"
	if slices.Contains([]string{"focal", "bullseye", "jammy", "bookworm"}, f.Codename) {
		qemu = "qemu-system-common"
	}
	for _, p := range []struct{ program, deb, rpm string }{
		{"qemu-storage-daemon", qemu, "qemu-img"}, {"nbdfuse", "libnbd-bin", "nbdfuse"}, {"mkfs.xfs", "xfsprogs", "xfsprogs"},
	} {
		switch {
		case f.has(p.program) || !f.hasMirrorKernel():
		case f.has("apt-get"):
			install = append(install, p.deb)
		case f.has("dnf"):
			install = append(install, p.rpm)
		}
	}
	return install
}

func (f *facts) hasMirrorKernel() bool {
	return !hostneeds.Parse(f.Kernel).Before(hostneeds.MirrorKernel)
}

// updateLists waits for other runs of `apt-get update`, which are usual after a first boot. apt's own wait does not
// cover their lock. Other failures may concern an unrelated repository, so the installation decides.
const updateLists = `for attempt in $(seq 120); do
	said=$(` + packages.AptGet + ` update 2>&1) && break
	case $said in *"Could not get lock"*) sleep 5 ;; *) echo "$said"; break ;; esac
done
`

// separateCLI reads the record of docker.io, and prints the package of the docker command if that is another one,
// as since Debian 13. Ubuntu's docker.io provides that name itself.
const separateCLI = `sed -n 's/^Recommends:.* docker-cli\b.*/docker-cli/p'`

// installScript returns a script that installs packages of the distribution.
func (f *facts) installScript(names []string) string {
	list := strings.Join(names, " ")
	if !f.has("apt-get") {
		return "dnf install -y " + list
	}
	if slices.Contains(names, "docker.io") {
		list += " $(apt-cache show --no-all-versions docker.io | " + separateCLI + ")"
	}
	return updateLists + packages.AptGet + " install --no-install-recommends " + list
}

// startScript returns a script that starts a unit of systemd, now and at each boot.
func startScript(unit string) string {
	return fmt.Sprintf("systemctl enable --now %s || { journalctl --no-pager -o cat -n 8 -u %[1]s; exit 1; }", shell.Word(unit))
}

// choosePackage prefers the format of the machine's package manager. An installation from an archive stays one,
// because its program would hide a package's.
func (f *facts) choosePackage(offered []packages.File) (*packages.File, error) {
	formats := []packages.Format{packages.Tar}
	switch path := f.Programs["orch"]; {
	case path == "/usr/local/bin/orch":
	case f.has("apt-get"):
		formats = []packages.Format{packages.Deb, packages.Tar}
	case f.has("rpm"):
		formats = []packages.Format{packages.RPM, packages.Tar}
	}
	for _, format := range formats {
		if at := slices.IndexFunc(offered, func(p packages.File) bool { return p.Format == format && p.Arch == f.Arch }); at >= 0 {
			return &offered[at], nil
		}
	}
	return nil, fmt.Errorf("there is no .%s package of orch for %s: give --package a directory or URL that has one", formats[0], f.Arch)
}
