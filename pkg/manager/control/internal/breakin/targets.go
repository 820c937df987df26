package breakin

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// target is a compromised node, with the record that it has or will get. The record's BreakIn is never nil.
type target struct {
	id     api.NodeID
	member *api.Node // nil after the removal
	// unrecorded means that the ID is made up, because the cluster knows nothing of the node.
	unrecorded bool
	// namesake is the last removed node with a member's name, if there is one.
	namesake api.NodeID
	api.RemovedNode
}

type targets []target

// findTargets returns the nodes that a request names.
func findTargets(snap *api.Snapshot, req *api.BreakInRequest, now time.Time) (found targets, _ error) {
	if len(req.Nodes) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "name the compromised node")
	}
	removed, err := allRemoved(snap)
	if err != nil {
		return nil, err
	}
	for _, ref := range req.Nodes {
		t, err := findTarget(snap, removed, ref, now)
		if api.CodeOf(err) == api.CodeNotFound {
			t, err = unrecorded(ref, req.WasManager, now)
		}
		if err != nil {
			return nil, err
		}
		told := req.WasManager != nil && *req.WasManager
		t.BreakIn = declared(t.BreakIn, told || t.WasManager == api.PastManager)
		if found.withID(t.id) == nil {
			found = append(found, t)
		}
	}
	return found, nil
}

// findTarget prefers a node whose break-in has not been ended to a member with the same name, which may be its new
// installation. Otherwise it prefers a member to the node that was removed last.
func findTarget(snap *api.Snapshot, removed targets, ref string, now time.Time) (target, error) {
	removed = slices.DeleteFunc(slices.Clone(removed), func(t target) bool { return !t.isCalled(ref) })
	if open := slices.IndexFunc(removed, func(t target) bool { return t.isOpen(snap) }); open >= 0 {
		return removed[open], nil
	}
	var last target
	if len(removed) > 0 {
		last = slices.MaxFunc(removed, func(a, b target) int { return a.RemovedAt.Compare(b.RemovedAt) })
	}
	node, err := find.Node(snap, ref)
	switch {
	case err == nil:
		return target{id: node.ID, member: node, namesake: last.id, RemovedNode: *snap.Remembered(node, now)}, nil
	case api.CodeOf(err) != api.CodeNotFound || len(removed) == 0:
		return target{}, err
	}
	return last, nil
}

// unrecorded returns a node of which orch knows nothing. The user must say what it was, so that a mistyped name does
// not pass for a success.
func unrecorded(name string, wasManager *bool, now time.Time) (target, error) {
	if wasManager == nil {
		return target{}, api.Errorf(api.CodeNotFound, "no node is called %q, and orch has no record of its removal (see `orch node ls`). "+
			"If an older version of orch has removed it, say what it was: add --was-manager or --was-manager=false", name)
	}
	if err := api.ValidateHostname(name); err != nil {
		return target{}, err
	}
	digest := sha256.Sum256([]byte(name)) // a repeated command finds the same record
	return target{id: api.NodeID(hex.EncodeToString(digest[:8])), unrecorded: true, RemovedNode: api.RemovedNode{Hostname: name, RemovedAt: now}}, nil
}

// declared returns a node's state after an admin has declared it compromised. What a worker knew has to be replaced
// again if the node turns out to have been a manager.
func declared(before *api.BreakInState, asManager bool) *api.BreakInState {
	if before == nil || (asManager && !before.AsManager) {
		return &api.BreakInState{AsManager: asManager}
	}
	return before
}

// allRemoved returns the records of all removed nodes, sorted by ID. Their BreakIn may be nil.
func allRemoved(snap *api.Snapshot) (all targets, _ error) {
	records, err := api.RemovedNodes.All(snap)
	for _, id := range api.SortedKeys(records) {
		all = append(all, target{id: api.NodeID(id), RemovedNode: *records[id]})
	}
	return all, err
}

// unreplaced returns the nodes that are locked out, and whose secrets are still in use.
func unreplaced(snap *api.Snapshot) (targets, error) {
	all, err := allRemoved(snap)
	return slices.DeleteFunc(all, func(t target) bool { return t.BreakIn == nil || t.BreakIn.Replaced }), err
}

// minIDPrefix keeps a short host name from matching the ID of some removed node.
const minIDPrefix = 8

func (t *target) isCalled(ref string) bool {
	return t.Hostname == ref || (len(ref) >= minIDPrefix && strings.HasPrefix(string(t.id), ref))
}

// isOpen reports whether the node was declared compromised, and a step is still missing.
func (t *target) isOpen(snap *api.Snapshot) bool {
	return t.BreakIn != nil && (!t.BreakIn.Replaced || t.awaitsExternalCA(snap))
}

// awaitsExternalCA reports whether the cluster still trusts the external authority that the node could use.
func (t *target) awaitsExternalCA(snap *api.Snapshot) bool {
	cluster := snap.Cluster
	if cluster.Rotation != nil && cluster.Rotation.Urgency != nil {
		return t.BreakIn.ExternalCA == cluster.Issuer().ID()
	}
	return t.BreakIn.ExternalCA == cluster.Issuer().ID() || t.BreakIn.ExternalCA == cluster.Authority.ID()
}

func (ts targets) withID(id api.NodeID) *target {
	if at := slices.IndexFunc(ts, func(t target) bool { return t.id == id }); at >= 0 {
		return &ts[at]
	}
	return nil
}

func (ts targets) ids() (ids []string) {
	for _, t := range ts {
		ids = append(ids, string(t.id))
	}
	return ids
}

// asNodes returns the nodes. A removed one has only its ID and its name.
func (ts targets) asNodes() (nodes []*api.Node) {
	for _, t := range ts {
		if t.member != nil {
			nodes = append(nodes, t.member)
		} else {
			nodes = append(nodes, &api.Node{ID: t.id, Hostname: t.Hostname})
		}
	}
	return nodes
}

// role returns the highest role whose secrets the nodes knew.
func (ts targets) role() api.Role {
	if slices.ContainsFunc(ts, func(t target) bool { return t.BreakIn.AsManager }) {
		return api.RoleManager
	}
	return api.RoleWorker
}

func (ts targets) areReplaced() bool {
	return !slices.ContainsFunc(ts, func(t target) bool { return !t.BreakIn.Replaced })
}
