package api

import (
	"slices"
	"strings"
)

// VolumeCopy locates a slot's data of a volume that nodes do not share. Such a volume has a copy on
// each node where a task used it. Slots with tasks on one node share its copy.
type VolumeCopy struct {
	Volume   string `json:"volume"`
	Node     NodeID `json:"node"`               // has the copy
	Hostname string `json:"hostname,omitempty"` // identifies a removed node that joins again under a new ID
	Slot     int    `json:"slot"`
	// Used is the Meta.Created of the slot's last task with this copy. A slot's current copy is the
	// one with the highest value.
	Used Index `json:"used"`
	// Reported: the node has listed the volume. If the volume then disappears from the list, its data
	// is lost.
	Reported  bool `json:"reported,omitempty"`
	Abandoned bool `json:"abandoned,omitempty"` // tasks neither wait for the copy nor use it
}

// VolumeFate is the user's decision about volumes that exist only on the node to be removed.
type VolumeFate string

const (
	VolumesKept      VolumeFate = ""        // the removal is refused
	VolumesAbandoned VolumeFate = "abandon" // tasks start on other nodes with empty volumes
	VolumesAwaited   VolumeFate = "await"   // tasks wait until the node joins again or the volume is forgotten
)

// Valid reports whether f is a known fate.
func (f VolumeFate) Valid() bool {
	return f == VolumesKept || f == VolumesAbandoned || f == VolumesAwaited
}

// VolumesLost returns the error that refuses the loss of volumes' only copies.
func VolumesLost(only []VolumeCopy) error {
	var volumes, nodes []string
	for _, c := range only {
		volumes, nodes = append(volumes, c.Volume), append(nodes, c.Hostname)
	}
	slices.Sort(nodes)
	volumes, nodes = slices.Compact(volumes), slices.Compact(nodes)
	what, them := "volume "+volumes[0]+" exists", "it"
	if len(volumes) > 1 {
		what, them = "volumes "+strings.Join(volumes, ", ")+" exist", "them"
	}
	return Errorf(CodeDataLoss, "%s only on %s: move %s with `orch volume move` while the node runs. Otherwise give --abandon-volumes to start the tasks elsewhere with empty volumes, or --await-volumes to let them wait for `orch volume restore`, or until the node joins again",
		what, strings.Join(nodes, ", "), them)
}

// MirrorAdvice says what is left of a mirror that loses a node, and which commands go on with that.
type MirrorAdvice struct {
	Volume string `json:"volume"`
	Text   string `json:"text"` // sentences that name the volume, without the last full stop
}

// RefuseLoss is VolumesLost, but the mirrors among the volumes come first, each with its advice.
func RefuseLoss(only []VolumeCopy, mirrors []MirrorAdvice) error {
	var parts []string
	others := slices.Clone(only)
	for _, advice := range mirrors {
		isOfMirror := func(c VolumeCopy) bool { return c.Volume == advice.Volume }
		if slices.ContainsFunc(others, isOfMirror) {
			parts = append(parts, advice.Text)
			others = slices.DeleteFunc(others, isOfMirror)
		}
	}
	if len(others) > 0 {
		parts = append(parts, VolumesLost(others).Error())
	} else {
		parts = append(parts, "To begin, repeat this command with --await-volumes")
	}
	return Errorf(CodeDataLoss, "%s", strings.Join(parts, ".\n"))
}

// ForgetVolumeRequest stops tasks from waiting for a volume's data.
type ForgetVolumeRequest struct {
	Volume string `json:"volume"`
}

// ForgetVolumeResponse lists hostnames. If Left is empty, tasks start with an empty volume.
type ForgetVolumeResponse struct {
	Forgotten []string `json:"forgotten"`      // nodes whose copies are abandoned
	Left      []string `json:"left,omitempty"` // nodes whose copies tasks may use next
}

// VolumeNames asks a node for volumes by their names in specs.
type VolumeNames struct {
	Names []string `json:"names"`
}

// MadeVolumes are the requested volumes that exist in the node's engine.
type MadeVolumes struct {
	Volumes []MadeVolume `json:"volumes,omitempty"`
}

// MadeVolume is an existing volume. Its driver and options cannot change.
type MadeVolume struct {
	Name       string            `json:"name"`       // in specs
	EngineName string            `json:"engineName"` // differs in a lab, whose nodes share an engine
	Driver     string            `json:"driver"`
	Options    map[string]string `json:"options,omitempty"`
	Stack      string            `json:"stack,omitempty"` // of the task that created the volume; empty: not created by orch
	// Outsiders are the containers that orch does not manage and that have the volume open for writing.
	Outsiders []Outsider `json:"outsiders,omitempty"`
}

// Outsider is a container that orch does not manage.
type Outsider struct {
	Name    string `json:"name"`
	Project string `json:"project,omitempty"` // of docker compose
	Service string `json:"service,omitempty"` // of a Swarm
}

// networkFileSystems are the types that the engine's local driver mounts from a server.
var networkFileSystems = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs"}

// OnFileServer reports whether a volume with this driver and options has the same content on every
// node.
func OnFileServer(driver string, options map[string]string) bool {
	return (driver == "" || driver == "local") && slices.Contains(networkFileSystems, options["type"])
}

// NamedVolume reports whether the mount is a named volume.
func (m *Mount) NamedVolume() bool { return m.Type == MountVolume && m.Source != "" }

// NodePath returns the node's path that the mount shows, also as a volume of the local driver; "" if there is none.
func (m *Mount) NodePath() string {
	if m.Type == MountBind {
		return m.Source
	}
	device := m.DriverOptions["device"]
	if device == "" || (m.Driver != "" && DriverName(m.Driver) != "local") {
		return ""
	}
	options := strings.Split(m.DriverOptions["o"], ",")
	if slices.Contains(options, "bind") || slices.Contains(options, "rbind") {
		return device
	}
	return ""
}

// CacheLabel marks a volume whose data may be lost, if its value is "true".
const CacheLabel = "orch.cache"

// IsCache reports whether the mount's tasks would rather start with an empty volume than wait for the data. A tmpfs
// starts empty anyway.
func (m *Mount) IsCache() bool {
	return m.Labels[CacheLabel] == "true" || m.DriverOptions["type"] == "tmpfs"
}

// HasVolume reports whether the node lists the volume as existing only there.
func (i *NodeInfo) HasVolume(name string) bool { return slices.Contains(i.Volumes, name) }

// LacksVolume reports whether the volume certainly does not exist on the node. It is false while
// the engine or a volume driver does not answer.
func (i *NodeInfo) LacksVolume(name string) bool {
	return i.EngineVersion != "" && !i.MoreVolumes && !i.HasVolume(name)
}

// LacksLocalVolume is LacksVolume for a volume of the engine's own driver, which answers even if a plug-in does not.
func (i *NodeInfo) LacksLocalVolume(name string) bool {
	isCut := i.MoreVolumes && len(i.Volumes) == maxVolumes
	return i.EngineVersion != "" && !isCut && !i.HasVolume(name)
}

// DriverName returns the shortest name of a volume or log driver. The engine calls an installed
// plug-in NAME:TAG, and users leave out the tag "latest".
func DriverName(name string) string { return strings.TrimSuffix(name, ":latest") }
