package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"github.com/orch-dev/orch/pkg/api"
)

const localDriver = "local"

// differs describes how a volume differs from what a mount declares, "" if it does not. A
// volume from outside of the stack may have options that the file does not mention: people
// create volumes by hand, for the file to use.
func differs(m *api.Mount, v *api.MadeVolume, stack string) string {
	own := v.Stack != "" && v.Stack == stack
	want, have := driverName(m.Driver), driverName(v.Driver)
	if want != have && (own || m.Driver != "") {
		return fmt.Sprintf("its driver is %s, the file says %s", have, want)
	}
	if len(m.DriverOptions) == 0 && !own || have != localDriver && len(v.Options) == 0 { // engines do not report all plugins' options
		return ""
	}
	wanted, had := m.DriverOptions, v.Options
	if have == localDriver {
		wanted, had = localOptions(wanted), localOptions(had)
	}
	var parts []string
	keys := slices.Concat(api.SortedKeys(wanted), api.SortedKeys(had))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if wanted[key] != had[key] {
			parts = append(parts, difference(key, m.DriverOptions[key], v.Options[key]))
		}
	}
	return strings.Join(parts, "; ")
}

// difference describes how an option differs. Values that may contain a password are not
// shown.
func difference(key, want, have string) string {
	if !slices.Contains([]string{"type", "device", "size"}, key) {
		return "its option " + key + " differs"
	}
	return fmt.Sprintf("its %s is %s, the file says %s", key, cmp.Or(have, "not set"), cmp.Or(want, "nothing"))
}

func driverName(name string) string {
	return cmp.Or(api.DriverName(name), localDriver)
}

// localOptions normalises options of the local driver: options with the same effect become
// equal.
func localOptions(given map[string]string) map[string]string {
	o := map[string]string{}
	maps.Copy(o, given)
	mount := mountOptions(o["o"])
	switch {
	case mount["bind"] != "" || mount["rbind"] != "":
		o["type"], o["device"] = "none", path.Clean(o["device"]) // the kernel ignores the type
	case o["type"] == "tmpfs":
		o["device"] = "" // has no effect
	case strings.HasPrefix(o["type"], "nfs"):
		host, dir, _ := strings.Cut(o["device"], ":")
		o["device"] = cmp.Or(host, mount["addr"]) + ":" + path.Clean(dir)
	}
	o["o"], o["size"] = "", inBytes(o["size"])
	if len(mount) > 0 {
		o["o"] = fmt.Sprint(mount) // sorted by key
	}
	maps.DeleteFunc(o, func(_, value string) bool { return value == "" })
	return o
}

// defaults maps each default mount option to its opposite.
var defaults = map[string]string{
	"rw": "ro", "exec": "noexec", "suid": "nosuid", "dev": "nodev", "async": "sync", "atime": "noatime", "diratime": "nodiratime",
}

// mountOptions parses a list such as "addr=10.0.0.1,rw,soft", without defaults. Of repeated
// options the last one counts.
func mountOptions(list string) map[string]string {
	o := map[string]string{}
	for option := range strings.SplitSeq(list, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(option), "=")
		switch opposite, isDefault := defaults[key]; {
		case key == "" || key == "defaults":
		case isDefault:
			delete(o, opposite)
		case key == "size":
			o[key] = inBytes(value)
		default:
			o[key] = cmp.Or(value, "set")
		}
	}
	return o
}

// inBytes converts a size such as 64m or 1GiB to bytes. Other texts stay.
func inBytes(size string) string {
	if n, err := units.RAMInBytes(size); err == nil {
		return strconv.FormatInt(n, 10)
	}
	return size
}
