package change

import (
	"cmp"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// UpdateNode changes a node's role, availability and labels.
type UpdateNode struct{ *api.UpdateNodeRequest }

func (e UpdateNode) apply(p *Plan) error {
	if err := checkNodeUpdate(e.UpdateNodeRequest); err != nil {
		return err
	}
	node, err := find.Node(p.after, e.Node)
	if err != nil {
		return err
	}
	next := *node
	next.Role = cmp.Or(e.Role, node.Role)
	if next.Role != node.Role { // one of the two roles is manager
		next.WasManager = api.PastManager
	}
	if e.Availability != "" {
		next.Rebalance = node.Rebalance || node.Availability != api.AvailabilityActive && e.Availability == api.AvailabilityActive
		next.Availability = e.Availability
		next.Retiring = e.Retire && e.Availability == api.AvailabilityDrain
	}
	next.Labels = changedLabels(changedLabels(node.Labels, e.AddLabels, nil), nil, e.RemoveLabels)
	p.Add(api.Change{Node: &next})
	if e.Availability == api.AvailabilityDrain {
		warnAbsentWriters(p, node)
	}
	return api.ValidateLabels("node "+node.Hostname, next.Labels)
}

// warnAbsentWriters names the tasks that a drain will stop when their node returns. A rehearsal does not get that far.
func warnAbsentWriters(p *Plan, node *api.Node) {
	shared, mirrors := p.after.SharedVolumes(), api.Mirrors.Encoded(p.after)
	for _, t := range api.Sorted(p.after.Tasks) {
		if t.NodeID != node.ID || t.Slot == 0 || !t.Absent() {
			continue
		}
		for _, name := range t.Writes(node, shared) {
			if mirrors[name] == nil {
				p.Warn("%s may still run on %s, which has its volume %s. When the node is back, the task stops until `orch node activate %[2]s`", t.Name(), node.Hostname, name)
				break
			}
		}
	}
}

// Leave drains a node that is about to leave the cluster.
type Leave struct {
	Node    api.NodeID
	Volumes api.VolumeFate // of volumes that exist only on the node
}

func (e Leave) apply(p *Plan) error {
	node := p.after.Nodes[e.Node]
	if node == nil {
		return api.Errorf(api.CodeNotFound, "node %s was already removed from this cluster", e.Node)
	}
	next := *node
	next.Availability = api.AvailabilityDrain
	volumes, err := home.PlanDeparture(p.after, &next, e.Volumes)
	p.Add(append(volumes, api.Change{Node: &next})...)
	return err
}

// RemoveNode removes a node, unless it is gone already.
type RemoveNode struct {
	Node    api.NodeID
	Volumes api.VolumeFate // of volumes that exist only on the node
}

func (e RemoveNode) apply(p *Plan) error {
	node := p.after.Nodes[e.Node]
	if node == nil {
		return nil
	}
	volumes, err := home.PlanDeparture(p.after, node, e.Volumes)
	p.Add(append(volumes, p.after.RemoveNodes(p.in.Now, node)...)...)
	return err
}

func checkNodeUpdate(req *api.UpdateNodeRequest) error {
	if !slices.Contains([]api.Availability{"", api.AvailabilityActive, api.AvailabilityPause, api.AvailabilityDrain}, req.Availability) {
		return api.Errorf(api.CodeInvalid, "unknown availability %q: use active, pause or drain", req.Availability)
	}
	if !slices.Contains([]api.Role{"", api.RoleWorker, api.RoleManager}, req.Role) {
		return api.Errorf(api.CodeInvalid, "unknown role %q: use worker or manager", req.Role)
	}
	if req.Role == "" && req.Availability == "" && len(req.AddLabels) == 0 && len(req.RemoveLabels) == 0 {
		return api.Errorf(api.CodeInvalid, "say what to change of node %s: its role, its availability or its labels", req.Node)
	}
	return nil
}
