package home

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A user ends the wait for a directory by choosing another node, for all services that share the directory.

// isLeft reports whether the user has done that.
func (h *Home) isLeft() bool {
	return h.hasChosenAnother(h.service) && (!h.state.isMade(h.Path) || len(h.sharers()) == 0)
}

// hasChosenAnother reports whether a service's constraints name another node, or their label has moved to one.
// It is no choice if a node only remains, as after the removal or the demotion of the home, or only has the home's name.
func (h *Home) hasChosenAnother(svc *api.Service) bool {
	placement := &svc.Spec.Placement
	if len(placement.Constraints) == 0 {
		return false
	}
	suitable := h.state.suitable(svc)
	if len(suitable) != 1 || suitable[0] == h.Node {
		return false
	}
	if slices.ContainsFunc(placement.Constraints, h.namesAnother) {
		return true
	}
	node := h.state.snap.Nodes[h.Node]
	if node == nil {
		return false
	}
	unmet, _ := placement.Unmet(node)
	return strings.HasPrefix(unmet.Key, "node.labels.")
}

// chosenNode returns the node that the user has chosen for a service in place of a home; "" if there is none.
func (s *State) chosenNode(svc *api.Service, h Home) api.NodeID {
	h.state = s
	if !h.hasChosenAnother(svc) {
		return ""
	}
	return s.suitable(svc)[0]
}

// namesAnother reports whether a constraint that the chosen node satisfies tells that node from the home.
func (h *Home) namesAnother(c api.Constraint) bool {
	isOtherName := c.Key == "node.hostname" && !strings.EqualFold(c.Value, h.Hostname)
	return c.Op == api.OpEqual && (isOtherName || c.Key == "node.id")
}

// sharers returns the names of the other services that would go on with the same directory on the home's node, sorted.
// If orch has made the directory, they keep the service there. Steps and runs take the constraints of their service.
func (h *Home) sharers() (names []string) {
	if h.IsAnonymous() {
		return nil
	}
	node := h.state.snap.Nodes[h.Node]
	for _, u := range h.state.usersAround(h.Path) {
		spec := &u.service.Spec
		follows := spec.PreStartStep != nil || spec.Task.Attended != nil
		isTied := h.state.roleOf(u.service, u.mount) == together
		if !h.state.isMade(h.Path) { // on other nodes, the path is another directory, or missing
			isTied = h.state.directory(h.Path) != nil && !spec.Mode.Global()
		}
		if u.service.ID == h.service.ID || follows || !isTied {
			continue
		}
		if !h.hasChosenAnother(u.service) && (node == nil || find.Suits(&spec.Placement, node)) {
			names = append(names, spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// WayOut says how the service goes on without its home.
func (h *Home) WayOut() string {
	spec := &h.service.Spec
	if h.IsAnonymous() {
		return "first mount a named volume at " + h.Path + ", and deploy. That copies the files when " + h.Hostname +
			" is available, and `orch volume forget` gives them up" + h.volumesToo()
	}
	if spec.Replicas > 1 && h.state.isOfOneReplica(h) { // a constraint would move all replicas
		return fmt.Sprintf("`orch volume forget %s` starts this replica on another node, without its files", shell.Word(inSlot(spec.Name, max(h.Slot, 1), h.Path)))
	}
	advice := h.howToMove()
	if n := h.state.snap.Nodes[h.Node]; n != nil && n.State == api.NodeReady && h.service.Stack != "" {
		advice += fmt.Sprintf(". Or let `orch risks %s --compose` put the files into a named volume, which orch can move", h.service.Stack)
	}
	return advice
}

// isOfOneReplica reports whether each replica of a home's service has such a directory for itself.
func (s *State) isOfOneReplica(h *Home) bool {
	return slices.ContainsFunc(h.service.Spec.Task.Mounts, func(m api.Mount) bool { return h.isDirectory(m.Source) && s.roleOf(h.service, &m) == alone })
}

// howToMove says how a user takes a service's directories to another node.
func (h *Home) howToMove() string {
	spec := &h.service.Spec
	constraint, node := h.choice()
	var paths, sharers []string
	for _, other := range h.state.Of(h.service, max(h.Slot, 1)) {
		if !other.IsAnonymous() {
			paths, sharers = append(paths, other.Path), append(sharers, other.sharers()...)
		}
	}
	where := "that path"
	if len(paths) > 1 {
		where = strings.Join(paths, ", ")
	}
	slices.Sort(sharers)
	// `orch service update` would change the constraints of only one service.
	switch {
	case len(sharers) > 0:
		return fmt.Sprintf("copy the files to %s on another node, make %s the only constraint of %s and of %s, with which it shares the files, and deploy%s",
			where, constraint, spec.Name, strings.Join(slices.Compact(sharers), ", "), h.volumesToo())
	case h.sharesNetwork():
		return fmt.Sprintf("copy the files to %s on another node, make %s the only constraint of %s and of the services that share its network, and deploy", where, constraint, spec.Name)
	}
	command := []string{"orch service update"}
	for _, c := range spec.Placement.Constraints {
		command = append(command, "--constraint-rm "+shell.Word(c.String()))
	}
	command = append(command, "--constraint-add "+shell.Word(constraint), spec.Name)
	advice := fmt.Sprintf("`%s` starts it on whatever %s has in %s, so copy the files there first", strings.Join(command, " "), node, where)
	if h.service.Stack != "" {
		advice += ". Put that constraint into the compose file too"
	}
	return advice + h.volumesToo()
}

// choice returns the constraint by which a user chooses a node, and the words for that node. A node that has taken the
// name of a removed home is probably the same machine, and only its ID chooses it.
func (h *Home) choice() (constraint, node string) {
	snap := h.state.snap
	for _, n := range api.Sorted(snap.Nodes) {
		if snap.Nodes[h.Node] == nil && strings.EqualFold(n.Hostname, h.Hostname) {
			return "node.id==" + string(n.ID), "the new node " + n.Hostname
		}
	}
	return "node.hostname==NODE", "NODE"
}

// volumesToo returns the last sentence of the way out, if a plain volume keeps the service on the node too.
func (h *Home) volumesToo() string {
	isPlain := func(m api.Mount) bool {
		return m.NamedVolume() && !m.Shared && api.Mirrors.Encoded(h.state.snap)[m.Source] == nil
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
	return spec.Task.NetworkMode.Owner() != "" || slices.ContainsFunc(api.Sorted(h.state.snap.Services), isSidecar)
}
