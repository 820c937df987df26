package dataplane

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// neededSettings returns the kernel settings that must be 1, by their paths below /proc/sys. Forwarding on a device
// lets the programs look up routes from it: from the uplink to other nodes, and from the loopback device to clients.
// The other settings let the node's own processes receive replies from the node's addresses on the loopback device.
func neededSettings(uplink string) []string {
	return []string{
		"net/ipv4/conf/" + uplink + "/forwarding", "net/ipv4/conf/lo/forwarding", "net/ipv6/conf/lo/forwarding",
		"net/ipv4/conf/lo/route_localnet", "net/ipv4/conf/lo/accept_local",
	}
}

// applySettings turns on the needed settings that are off, and returns them as arguments of sysctl.
func applySettings(cfg Config) (written []string, err error) {
	for _, key := range neededSettings(cfg.Uplink) {
		now, err := os.ReadFile(filepath.Join("/proc/sys", key))
		if errors.Is(err, os.ErrNotExist) { // the kernel has no IPv6, or the uplink has gone
			continue
		}
		if strings.TrimSpace(string(now)) == "1" {
			continue
		}
		if err := cfg.Sysctl(key, "1"); err != nil {
			return written, fmt.Errorf("set %s: %w", key, err)
		}
		written = append(written, strings.NewReplacer("/", ".", ".", "/").Replace(key)+"=1")
	}
	return written, nil
}

// RestoreSettings restores the kernel settings of Open, as `sysctl --system` may undo them. It returns those that it
// has written, as KEY=VALUE, and writes nothing if all are right.
func (d *Dataplane) RestoreSettings() (restored []string, err error) { return applySettings(d.cfg) }
