// Package mounttable parses /etc/fstab and /proc/self/mounts, which have the same fields: see fstab(5).
package mounttable

import (
	"path"
	"strings"
)

// Mount is one line of a table.
type Mount struct {
	Point   string // clean, and without escapes
	Type    string
	Options []string
}

// ParseMounts returns the mounts of /proc/self/mounts, in the table's order.
func ParseMounts(table []byte) (mounts []Mount) {
	for line := range strings.SplitSeq(string(table), "\n") {
		mounts = appendMount(mounts, strings.Split(line, " ")) // the first field may be empty
	}
	return mounts
}

// ParseFstab returns the mounts of /etc/fstab, in the table's order.
func ParseFstab(table []byte) (mounts []Mount) {
	for line := range strings.Lines(string(table)) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			mounts = appendMount(mounts, strings.Fields(line))
		}
	}
	return mounts
}

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// appendMount skips a line without a source, a mount point and a type.
func appendMount(mounts []Mount, fields []string) []Mount {
	if len(fields) < 3 {
		return mounts
	}
	mount := Mount{Point: path.Clean(unescape.Replace(fields[1])), Type: fields[2]}
	if len(fields) > 3 {
		mount.Options = strings.Split(fields[3], ",")
	}
	return append(mounts, mount)
}
