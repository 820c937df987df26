package risk

import (
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// volumeKey returns the key of a volume in the file. If that does not give the volume its name, the entry needs one.
func (o override) volumeKey(name string) (key string, needsName bool) {
	key, hasUsualName := strings.CutPrefix(name, o.stack+"_")
	if hasUsualName && plainWord.MatchString(key) {
		return key, false
	}
	// The cluster does not know this volume's key. A second key with the same name means the same volume.
	return "safe-" + notInKey.ReplaceAllString(name, "-"), true
}

// replacesFiles reports whether a volume takes, or has taken, the place of a directory or an anonymous volume of the stack.
// Other files may still have the old mounts, so the override has all mounts of that volume.
func (o override) replacesFiles(name string) bool {
	v := volume.ImportFor(o.Snapshot, name)
	return v != nil && v.Stack == o.stack
}

// services returns the entries of the services with such volumes.
func (o override) services() (lines yamlLines) {
	for _, svc := range find.Services(o.Snapshot, o.stack) {
		if isTemporary(svc) || svc.Spec.PreStartStep != nil { // a step takes the mounts of its service
			continue
		}
		var mounts, entry yamlLines
		for _, m := range svc.Spec.Task.Mounts {
			if m.NamedVolume() && o.replacesFiles(m.Source) {
				mounts = append(mounts, "- "+o.mount(m))
			}
		}
		if len(mounts) > 0 {
			entry.nest("volumes", mounts)
			lines.nest(keyOf(svc), entry)
		}
	}
	return lines
}

// mount returns a mount of a named volume in the long syntax. It replaces an earlier file's mount with the same target.
func (o override) mount(m api.Mount) string {
	key, _ := o.volumeKey(m.Source)
	keys := yamlLines{"type: volume"}
	keys.set("source", key)
	keys.set("target", m.Target)
	if m.ReadOnly {
		keys = append(keys, "read_only: true")
	}
	var options yamlLines
	if m.Subpath != "" {
		options.set("subpath", m.Subpath)
	}
	if m.NoCopy {
		options = append(options, "nocopy: true")
	}
	if len(options) > 0 {
		keys = append(keys, "volume: "+options.inOneLine())
	}
	return keys.inOneLine()
}

// origin returns a comment on the files that a volume gets, or has got.
func (o override) origin(name string) (lines yamlLines) {
	if v := volume.ImportOf(o.Snapshot, name); v != nil {
		lines.comment("The deploy copies %s into this volume, and leaves the old files.", v.From())
	} else if v := volume.OriginOf(o.Snapshot, name); v != nil && len(v.Sources) > 0 {
		lines.comment("This volume has replaced %s.", v.From())
	}
	return lines
}
