package netdev

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
)

// setting is a kernel setting, by its path below /proc/sys, with the value that the node needs.
type setting struct{ key, value string }

// String returns the setting as an argument of sysctl, where a slash stands for a dot in a device's name.
func (s setting) String() string {
	return strings.NewReplacer("/", ".", ".", "/").Replace(s.key) + "=" + s.value
}

// nodeSettings returns the settings that Setup makes and RestoreSettings restores, in the order of their writes.
func (l *Links) nodeSettings() []setting {
	settings := []setting{{"net/ipv4/ip_forward", "1"}}
	if !l.hasIPv6() {
		return settings
	}
	// A kernel that forwards ignores router advertisements unless accept_ra is 2, and deletes the routes that it has
	// from them. So devices that accept them get that value first.
	paths, _ := filepath.Glob("/proc/sys/net/ipv6/conf/*/accept_ra") // the pattern is valid
	for _, path := range paths {
		key := strings.TrimPrefix(path, "/proc/sys/")
		if now, _ := readSysctl(key); now == "1" { // the device may have gone
			settings = append(settings, setting{key, "2"})
		}
	}
	return append(settings, setting{"net/ipv6/conf/all/forwarding", "1"})
}

// looseSource is the value of rp_filter with which a packet's source must be reachable, but by any device.
const looseSource = 2

// hostEndSettings returns the settings of the host's end of a task's pair. The kernel may have to route a reply whose
// source the eBPF program has already translated. A new device takes its forwarding from conf/default, which may be
// off although ip_forward is on.
func hostEndSettings(device string) []setting {
	dir := "net/ipv4/conf/" + device
	return []setting{{dir + "/rp_filter", fmt.Sprint(looseSource)}, {dir + "/forwarding", "1"}}
}

// RestoreSettings restores the kernel settings of Setup and Attach, as `sysctl --system` may undo them. It returns
// those that it has written, as KEY=VALUE, and writes nothing if all are right.
func (l *Links) RestoreSettings() (restored []string, err error) {
	restored, err = applySettings(l.nodeSettings(), l.cfg.Sysctl)
	links, listErr := dump(netlink.LinkList)
	if listErr != nil {
		return restored, errors.Join(err, fmt.Errorf("list links: %w", listErr))
	}
	var hostEnds []setting
	for _, link := range links {
		// Attach is not finished with a device that is down.
		if _, ours := l.taskOf(link); ours && link.Attrs().Flags&net.FlagUp != 0 {
			hostEnds = append(hostEnds, hostEndSettings(link.Attrs().Name)...)
		}
	}
	more, hostErr := applySettings(hostEnds, sysctl) // the old values need no record, because they go with the devices
	return append(restored, more...), errors.Join(err, hostErr)
}

// applySettings writes the settings that differ, and returns them. It skips those of devices that have gone, and
// stops at the first error, because a setting may rely on the ones before it.
func applySettings(settings []setting, write func(key, value string) error) (written []string, err error) {
	for _, s := range settings {
		if now, _ := readSysctl(s.key); now == s.value {
			continue
		}
		err := write(s.key, s.value)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return written, err
		}
		written = append(written, s.String())
	}
	return written, nil
}

func readSysctl(key string) (string, error) {
	value, err := os.ReadFile("/proc/sys/" + key)
	return strings.TrimSpace(string(value)), err
}

// sysctl changes a setting in the thread's network namespace. The key has slashes.
func sysctl(key, value string) error {
	if now, err := readSysctl(key); err == nil && now == value {
		return nil
	}
	if err := os.WriteFile("/proc/sys/"+key, []byte(value), 0); err != nil {
		return fmt.Errorf("set sysctl %s to %s: %w", strings.ReplaceAll(key, "/", "."), value, err)
	}
	return nil
}
