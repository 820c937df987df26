package compose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/orch-dev/orch/pkg/api"
)

const misplacedCopies = "copies is a setting of a named volume; write it in the top-level volumes: volumes: {NAME: {x-orch: {copies: 2, size: 20g}}}"

var mirrorRules = []rule{
	{"volumes.*.x-orch.copies", honoured, ""},
	{"volumes.*.x-orch.size", honoured, ""},
	{"volumes.*.x-orch.flush", honoured, ""},
	{"services.*.x-orch.copies", refused, misplacedCopies},
	{"x-orch.copies", refused, misplacedCopies},
}

// mirrors converts the keys copies, size and flush of the volumes that a service uses.
func (c *converter) mirrors() {
	byName := map[string]api.MirrorSpec{}
	for _, key := range api.SortedKeys(c.model.Volumes) {
		v, at := c.model.Volumes[key], "volumes."+key+".x-orch"
		given, _ := v.Extensions["x-orch"].(map[string]any)
		text := scalar(given["copies"])
		switch copies, err := strconv.Atoi(text); {
		case text == "" || copies == 1:
			if given["size"] != nil || given["flush"] != nil {
				c.warnAt(at, "size and flush are ignored, because they are settings of a mirrored volume", "add copies: 2")
			}
		case err != nil || copies != 2:
			c.failAt(at+".copies", fmt.Sprintf("a volume has 1 or 2 copies, not %q", text), "write copies: 2, and add x-orch.backup against the loss of both")
		default:
			spec := c.mirror(at, v, given)
			if other, twice := byName[v.Name]; twice && other != spec {
				c.failAt(at, "another volume of the file has the same name, "+v.Name+", and other settings", "remove one of the two")
			}
			if slices.ContainsFunc(c.project.Volumes, func(used VolumeSpec) bool { return used.Name == v.Name }) {
				byName[v.Name] = spec
			} else if len(c.model.DisabledServices) == 0 {
				c.warnAt(at, "nothing is mirrored, because no service mounts the volume", "")
			}
		}
	}
	c.project.Mirrors = append(c.project.Mirrors, api.Sorted(byName)...)
}

func (c *converter) mirror(at string, v types.VolumeConfig, given map[string]any) api.MirrorSpec {
	const mib = 1 << 20
	switch {
	case v.Driver != "" && v.Driver != "local" || len(v.DriverOpts) > 0:
		c.failAt(at+".copies", "a volume with a driver or with driver_opts cannot be mirrored", "use a plain volume")
	case strings.Contains(v.Name, "{{"):
		c.failAt(at+".copies", "a volume with a placeholder in its name cannot be mirrored", "give each database its own service and volume")
	}
	text := scalar(given["size"])
	size, err := ParseBytes(text)
	switch {
	case text == "":
		c.failAt(at+".copies", "a mirrored volume needs a size", "add for example size: 20g; both nodes reserve that much, and it can grow later")
	case err != nil || size < api.MinMirrorSize || size > api.MaxMirrorSize:
		c.failAt(at+".size", fmt.Sprintf("%q is not a size from 320m to 8t", text), "write for example 500m or 20g")
	}
	flush := scalar(given["flush"])
	if flush != "" && flush != "always" && flush != "self" {
		c.failAt(at+".flush", fmt.Sprintf("%q does not say who flushes", flush), "use always, or self for a database that flushes its own files")
	}
	if flush == "always" {
		c.project.AlwaysFlush = append(c.project.AlwaysFlush, v.Name)
	}
	return api.MirrorSpec{Volume: v.Name, Size: (size + mib - 1) / mib * mib, SelfFlush: flush == "self"}
}
