package home

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/find"
)

// A user ends the wait for a directory by choosing another node, for all services that share the directory.

// isLeft reports whether the user has done that.
func (h *Home) isLeft() bool {
	return h.hasChosenAnother(h.service) && len(h.sharers()) == 0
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

// namesAnother reports whether a constraint that the chosen node satisfies tells that node from the home.
func (h *Home) namesAnother(c api.Constraint) bool {
	isOtherName := c.Key == "node.hostname" && !strings.EqualFold(c.Value, h.Hostname)
	return c.Op == api.OpEqual && (isOtherName || c.Key == "node.id")
}

// sharers returns the names of the other services that orch keeps on the home's node for the same directory, sorted.
// Steps and runs take the constraints of their service.
func (h *Home) sharers() (names []string) {
	if h.IsAnonymous() || !h.state.isMade(h.Path) {
		return nil
	}
	node := h.state.snap.Nodes[h.Node]
	for _, u := range h.state.usersAround(h.Path) {
		spec := &u.service.Spec
		follows := spec.PreStartStep != nil || spec.Task.Attended != nil
		if u.service.ID == h.service.ID || follows || h.state.roleOf(u.service, u.mount) != together {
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
	constraint, node := h.choice()
	// `orch service update` would change the constraints of only one service.
	if sharers := h.sharers(); len(sharers) > 0 {
		return fmt.Sprintf("copy the files to that path on another node, make %s the only constraint of %s and of %s, with which it shares the directory, and deploy%s",
			constraint, spec.Name, strings.Join(sharers, ", "), h.volumesToo())
	}
	if h.sharesNetwork() {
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
