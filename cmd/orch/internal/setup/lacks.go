package setup

import (
	"fmt"
	"slices"

	"github.com/orch-dev/orch/pkg/base/hostneeds"
)

// lookAtKernel is a part of lookScript. It prints what the kernel lacks. Without modprobe or the directory of
// modules, nothing is known about WireGuard.
const lookAtKernel = `grep -qw memory /sys/fs/cgroup/cgroup.controllers || [ -d /sys/fs/cgroup/memory ] || echo lacks ` + memoryController + `
if [ ! -d /sys/module/wireguard ] && [ -d "/lib/modules/$(uname -r)" ]; then
	modprobe -nq wireguard
	[ $? = 1 ] && echo lacks ` + wireGuard + `
fi
for device in /dev/fuse /dev/loop-control; do
	[ -e $device ] || echo lacks $device
done
for file in /boot/firmware/cmdline.txt /boot/cmdline.txt; do
	[ -e $file ] && echo cmdline $file && break
done`

// These are entries of facts.KernelLacks, beside the paths of devices.
const (
	memoryController = "memory-controller"
	wireGuard        = "wireguard"
)

func (f *facts) kernelLacks(what string) bool { return slices.Contains(f.KernelLacks, what) }

// noteLacks says what the new machines will lack after the set-up. Machines with the same lack share a note.
func (p *plan) noteLacks() {
	var all []string
	names := map[string][]string{}
	for _, c := range p.changes {
		if c.node != nil {
			continue
		}
		for _, lack := range c.facts.lacks() {
			if names[lack] == nil {
				all = append(all, lack)
			}
			names[lack] = append(names[lack], c.name)
		}
	}
	for _, lack := range all {
		p.note("%s will %s", commas(names[lack]), lack)
	}
}

// lacks returns what the machine will lack after the set-up, with the effect and the remedy. Each text continues "n1 will".
func (f *facts) lacks() []string {
	all := []string{f.resticLack(), f.rsyncLack(), f.sshLack(), f.mirrorLack(), f.memoryLack()}
	if f.kernelLacks(wireGuard) {
		all = append(all, "lack WireGuard, so tasks of encrypted networks cannot run there. Install a kernel with the module wireguard.")
	}
	return slices.DeleteFunc(all, func(lack string) bool { return lack == "" })
}

// staysMissing reports whether the machine lacks a program for backups or moves, and the set-up does not install it.
func (f *facts) staysMissing(program string) bool {
	_, lacking := f.missingPackages()
	return slices.Contains(lacking, program)
}

// howToInstall returns the advice for a package that the set-up does not install.
func (f *facts) howToInstall(rpm string) string {
	if f.has("dnf") {
		return "Run there as root: dnf install " + rpm
	}
	return "Install it with the system's package manager."
}

// oldPackages has the versions of programs in the releases that have an old one, by program and code name. apt may
// have no lists yet, so it cannot tell.
var oldPackages = map[string]map[string]string{
	"restic":              {"focal": "0.9.6", "bullseye": "0.11.0", "jammy": "0.12.1"},
	"rsync":               {"focal": "3.1.3"},
	"qemu-storage-daemon": {"bullseye": "5.2", "jammy": "6.2"},
}

// oldVersion returns the version of a program that the machine has or gets, if that is known and before oldest.
func (f *facts) oldVersion(program string, oldest hostneeds.Version) string {
	version := f.Versions[program]
	if !f.has(program) {
		version = oldPackages[program][f.Codename]
	}
	if !hostneeds.Parse(version).Before(oldest) {
		return ""
	}
	return version
}

func (f *facts) resticLack() string {
	if f.staysMissing("restic") {
		remedy := "Put a release from https://restic.net into /usr/local/bin there."
		if slices.Contains([]string{"almalinux", "rocky", "centos"}, f.Distribution) {
			remedy = "Run there as root: dnf install epel-release && dnf install restic"
		}
		return "lack restic, so volumes there get no backups. " + remedy
	}
	if version := f.oldVersion("restic", hostneeds.Restic); version != "" {
		return fmt.Sprintf("have restic %s, and backups need %s or newer. Afterwards, run there as root: restic self-update --output /usr/local/bin/restic", version, hostneeds.Restic)
	}
	return ""
}

func (f *facts) rsyncLack() string {
	if f.staysMissing("rsync") {
		return "lack rsync, so volumes cannot move to or from there. " + f.howToInstall("rsync")
	}
	if version := f.oldVersion("rsync", hostneeds.Rsync); version != "" {
		return fmt.Sprintf("have rsync %s, and moves of volumes need %s or newer. Upgrade the system, or install a newer rsync.", version, hostneeds.Rsync)
	}
	return ""
}

func (f *facts) sshLack() string {
	if !f.staysMissing("ssh") {
		return ""
	}
	return "lack ssh, so backups there cannot use an SFTP store. " + f.howToInstall("openssh-clients")
}

func (f *facts) mirrorLack() string {
	const none = "keep no mirrored volumes, "
	if !f.hasMirrorKernel() {
		return fmt.Sprintf(none+"because these need Linux %s, and the kernel is %s. Use backups instead, or install a newer kernel and then the programs for mirrors.",
			hostneeds.MirrorKernel, hostneeds.Parse(f.Kernel))
	}
	devices := slices.DeleteFunc(slices.Clone(hostneeds.MirrorDevices), func(device string) bool { return !f.kernelLacks(device) })
	if len(devices) > 0 {
		return none + "for lack of " + commas(devices) + ". Run there as root: modprobe -a fuse loop"
	}
	programs := slices.DeleteFunc(slices.Clone(hostneeds.MirrorPrograms), f.has)
	if len(programs) > len(f.mirrorPackages()) {
		return none + "for lack of " + commas(programs) + ". Install the system's packages of these programs."
	}
	if version := f.oldVersion("qemu-storage-daemon", hostneeds.TestedQEMU); version != "" {
		return fmt.Sprintf("have QEMU %s, and mirrored volumes are tested only with %s and newer. Upgrade the system before you rely on mirrors.", version, hostneeds.TestedQEMU)
	}
	return ""
}

func (f *facts) memoryLack() string {
	if !f.kernelLacks(memoryController) {
		return ""
	}
	const effect = "enforce no memory limits, because the kernel's memory controller is off. "
	if f.CmdlineFile != "" {
		return effect + "Add cgroup_enable=memory to the one line of " + f.CmdlineFile + ", and reboot."
	}
	return effect + "Remove cgroup_disable=memory from the kernel's command line, or install a kernel with CONFIG_MEMCG."
}
