package database

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// Only a named volume keeps a task on its node. A database whose files are in a node's path, or in an anonymous
// volume beside its named one, would start on other data elsewhere. So the leader records the node on which such a
// database was last ready, and the next task waits for that node. The user ends the wait by choosing another node.

// Home is the node with the files of a database that no named volume has.
type Home struct {
	Node     api.NodeID `json:"node"`
	Hostname string     `json:"hostname"`
	// Path is the node's path, or the mount point of the anonymous volume.
	Path string `json:"path"`
	// Owner and Slot are set for an anonymous volume, which belongs to them. A path outlives its service.
	Owner api.ServiceID `json:"owner,omitempty"`
	Slot  int           `json:"slot,omitempty"`
	// Abandoned is set once the user has given the files up with their node.
	Abandoned bool `json:"abandoned,omitempty"`

	// homesOf sets these fields.
	service *api.Service
	snap    *api.Snapshot
}

// homeRecords has the homes by the names of their services.
var homeRecords = api.RecordKind[[]Home]{Name: "database home"}

func storedHomes(snap *api.Snapshot, service string) []Home {
	homes, _ := homeRecords.Get(snap, service) // the next ready task replaces an unreadable record
	if homes == nil {
		return nil
	}
	return *homes
}

// HomeOf returns the home that a slot's next task waits for, or nil.
func HomeOf(snap *api.Snapshot, svc *api.Service, slot int) *Home {
	for _, h := range homesOf(snap, svc) {
		if h.Slot == 0 || h.Slot == slot {
			return h
		}
	}
	return nil
}

// homesOf returns the homes for which a service's tasks wait.
func homesOf(snap *api.Snapshot, svc *api.Service) (homes []*Home) {
	stored := storedHomes(snap, svc.Spec.Name)
	if stored == nil {
		stored = inheritedHome(snap, svc)
	}
	for _, h := range stored {
		h.service, h.snap = svc, snap
		if h.binds() {
			homes = append(homes, &h)
		}
	}
	return homes
}

// inheritedHome returns the home that a removed service has left in a service's path, as after a new name. It returns
// none on a node that does not suit the service.
func inheritedHome(snap *api.Snapshot, svc *api.Service) []Home {
	records := homeRecords.Encoded(snap)
	if len(records) == 0 {
		return nil
	}
	path := ownPath(snap, svc)
	if path == "" {
		return nil
	}
	for _, name := range api.SortedKeys(records) {
		for _, h := range storedHomes(snap, name) {
			node := snap.Nodes[h.Node]
			if h.Owner != "" || h.Path != path || node == nil {
				continue
			}
			if _, unmet := svc.Spec.Placement.Unmet(node); !unmet && snap.ServiceByName(name) == nil {
				return []Home{h}
			}
		}
	}
	return nil
}

// binds reports whether the service, as it is now, needs the files.
func (h *Home) binds() bool {
	svc := h.service
	if h.Abandoned || h.isLeft() {
		return false
	}
	if h.Owner == "" {
		return ownPath(h.snap, svc) != ""
	}
	return h.Owner == svc.ID && !mountsOver(&svc.Spec.Task, h.Path)
}

// isLeft reports whether the user has chosen another node: the constraints name it, or their label has moved to it.
// It is no choice if a node only remains, as after the removal or the demotion of the home, or only has the home's name.
func (h *Home) isLeft() bool {
	placement := h.service.Spec.Placement
	suitable := (&State{snap: h.snap}).suitable(&h.service.Spec)
	if len(suitable) != 1 || suitable[0] == h.Node {
		return false
	}
	if slices.ContainsFunc(placement.Constraints, h.namesAnother) {
		return true
	}
	home := h.snap.Nodes[h.Node]
	if home == nil {
		return false
	}
	unmet, _ := placement.Unmet(home)
	return strings.HasPrefix(unmet.Key, "node.labels.")
}

// namesAnother reports whether a constraint that the chosen node satisfies tells that node from the home.
func (h *Home) namesAnother(c api.Constraint) bool {
	isOtherName := c.Key == "node.hostname" && !strings.EqualFold(c.Value, h.Hostname)
	return c.Op == api.OpEqual && (isOtherName || c.Key == "node.id")
}

// choice returns the constraint by which a user chooses a node, and the words for that node. A node that has taken the
// name of a removed home is probably the same machine, and only its ID chooses it.
func (h *Home) choice() (constraint, node string) {
	for _, n := range api.Sorted(h.snap.Nodes) {
		if h.snap.Nodes[h.Node] == nil && strings.EqualFold(n.Hostname, h.Hostname) {
			return "node.id==" + string(n.ID), "the new node " + n.Hostname
		}
	}
	return "node.hostname==NODE", "NODE"
}

// ownPath returns the path of a service's only server, if nothing says that other nodes have the same files there.
// Services of Docker's API have none: Swarm moves them.
func ownPath(snap *api.Snapshot, svc *api.Service) string {
	spec := &svc.Spec
	isBind := func(m api.Mount) bool { return m.Type == api.MountBind }
	hasOneTask := spec.Mode == api.ModeReplicated && spec.Replicas <= 1
	if !hasOneTask || !slices.ContainsFunc(spec.Task.Mounts, isBind) {
		return ""
	}
	data, isServer := Serves(spec)
	if !isServer || !isBind(*data.Mount) || snap.FollowsSwarm(svc) {
		return ""
	}
	userCallsItShared := spec.Task.Singleton || AllowsMany(spec, data.Mount)
	if userCallsItShared || slices.Contains(svc.SharedPaths, data.Mount.Source) {
		return ""
	}
	return data.Mount.Source
}

// String names the files in messages.
func (h *Home) String() string {
	if h.Owner == "" {
		return "the database in " + h.Path
	}
	return "the database in the anonymous volume at " + h.Path
}

// WayOut says how the service goes on without its home.
func (h *Home) WayOut() string {
	spec := &h.service.Spec
	if h.Owner != "" {
		return "first mount a named volume at " + h.Path + ", and deploy. It then has an empty database, unless you copy the files as `orch doctor` says" + h.volumesToo()
	}
	constraint, node := h.choice()
	if h.sharesNetwork() { // `orch service update` would change the constraints of only one service
		return "copy the files to that path on another node, make " + constraint + " the only constraint of " + spec.Name +
			" and of the services that share its network, and deploy"
	}
	command := []string{"orch service update"}
	for _, c := range spec.Placement.Constraints {
		command = append(command, "--constraint-rm "+c.String())
	}
	command = append(command, "--constraint-add "+constraint, spec.Name)
	advice := fmt.Sprintf("`%s` starts it on whatever %s has in that path, so copy the files there first", strings.Join(command, " "), node)
	if h.service.Stack != "" {
		advice += ". Put that constraint into the compose file too"
	}
	return advice + h.volumesToo()
}

// volumesToo returns the last sentence of the way out, if a plain volume keeps the service on the node too.
func (h *Home) volumesToo() string {
	isPlain := func(m api.Mount) bool {
		return m.NamedVolume() && !m.Shared && api.Mirrors.Encoded(h.snap)[m.Source] == nil
	}
	if !slices.ContainsFunc(h.service.Spec.Task.Mounts, isPlain) {
		return ""
	}
	return ". Only then can its named volumes leave that node, as `orch why` will say"
}

// sharesNetwork reports whether the service is a sidecar, or has one.
func (h *Home) sharesNetwork() bool {
	spec := &h.service.Spec
	isSidecar := func(other *api.Service) bool { return other.Spec.Task.NetworkMode.Owner() == spec.Name }
	return spec.Task.NetworkMode.Owner() != "" || slices.ContainsFunc(api.Sorted(h.snap.Services), isSidecar)
}
