package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// removal is what `orch volume rm` deletes.
type removal struct {
	Nodes    []api.NodeID      `json:"nodes"`
	Response api.RemovedVolume `json:"response"`
}

// removeVolume answers `orch volume rm`.
func (s *server) removeVolume(ctx context.Context, req *api.RemoveVolumeRequest) (*api.RemovedVolume, error) {
	r, err := feature.Decide(ctx, s.Manager, func(snap *api.Snapshot) (*removal, error) {
		c := newCatalog(snap)
		if err := mayWriteStores(snap); err != nil && req.Backups {
			return nil, err
		}
		if c.err != nil {
			return nil, c.err
		}
		return c.planRemoval(req, len(c.backupsFor(req.Volume)))
	})
	if err != nil {
		return nil, err
	}
	c := newCatalog(s.Replica.Snapshot())
	copies := c.where(req.Volume, func(o *volumeCopy) bool { return slices.Contains(r.Nodes, o.node) })
	if err := c.checkCopies(copies, req.Node == ""); err != nil { // in a repeated call, a service may use a copy by now
		return nil, err
	}
	if c.endsMirror(req, copies) { // first, because the nodes unmount the volume
		if err := s.EndMirror(ctx, req.Volume, api.MirrorDelete); err != nil {
			return nil, err
		}
	}
	for _, one := range copies {
		if err := s.deleteCopy(ctx, one); err != nil {
			return nil, err
		}
	}
	if !req.Backups {
		return &r.Response, nil
	}
	return &r.Response, s.editBackups(ctx, discarded(newCatalog(s.Replica.Snapshot()).backupsFor(req.Volume)), s.Timestamp())
}

// endsMirror reports whether the removal of some copies ends the volume's mirror. A repeated call may find the
// primary's copy deleted already, and still waits for the end.
func (c *catalog) endsMirror(req *api.RemoveVolumeRequest, copies []*volumeCopy) bool {
	m := c.records.Mirror(req.Volume)
	if m == nil {
		return false
	}
	hasPrimary := slices.ContainsFunc(copies, func(o *volumeCopy) bool { return o.node == m.Primary.Node })
	return hasPrimary || req.Node == "" && m.Ending == api.MirrorDelete
}

// planRemoval decides about a request for a volume that has this many backups.
func (c *catalog) planRemoval(req *api.RemoveVolumeRequest, backups int) (*removal, error) {
	copies, err := c.removable(req, backups)
	r := &removal{}
	for _, one := range copies {
		r.Nodes, r.Response.Nodes = append(r.Nodes, one.node), append(r.Response.Nodes, one.hostname)
	}
	if req.Backups {
		r.Response.Backups, r.Response.Warnings = backups, c.failingStores(c.backupsFor(req.Volume))
	} else if backups > 0 && req.Node == "" {
		r.Response.Warnings = []string{fmt.Sprintf("the backups of %s stay: `orch volume rm %s --backups` deletes them", req.Volume, shell.Word(req.Volume))}
	}
	return r, err
}

// removable returns the copies that a request deletes, or refuses all.
func (c *catalog) removable(req *api.RemoveVolumeRequest, backups int) ([]*volumeCopy, error) {
	name, node := req.Volume, (*api.Node)(nil)
	if req.Node != "" {
		var err error
		if node, err = find.Node(c.snap, req.Node); err != nil {
			return nil, err
		}
	}
	copies := c.where(name, func(o *volumeCopy) bool { return node == nil || o.node == node.ID })
	switch t := c.records.Transfer(name); {
	case node != nil && c.hasMirrorCopy(name, node.ID):
		return nil, errMirrorCopy(name, node.Hostname)
	case req.Backups && node != nil:
		return nil, api.Errorf(api.CodeInvalid, "backups belong to the volume, not to a node's copy: give --backups or --node")
	case len(copies) > 0, backups > 0 && req.Backups:
		if t != nil {
			return nil, api.Errorf(api.CodeConflict, "the %s has not ended: wait for it, or end it with `orch volume cancel %s`", volume.Describe(t), shell.Word(name))
		}
	case node != nil:
		return nil, api.Errorf(api.CodeNotFound, "node %s has no volume %q: `orch volume ls` lists the volumes", node.Hostname, name)
	case backups > 0:
		return nil, api.Errorf(api.CodeNotFound, "no node has a volume %s, but it has backups: --backups deletes them", name)
	default:
		return nil, c.notFound(name)
	}
	if err := c.checkCopies(copies, node == nil); err != nil {
		return nil, err
	}
	if node == nil {
		return copies, nil
	}
	old := c.first(name, func(o *volumeCopy) bool { return o.state == api.CopyOld })
	isLastCurrent := copies[0].current() && len(c.where(name, (*volumeCopy).current)) == 1
	if old != nil && isLastCurrent {
		return nil, api.Errorf(api.CodeConflict, "node %s has the current data of %s, and %s only an old copy, on which the next task could start: "+
			"leave out --node to delete all copies, or first prefer the old one with `orch volume use %s --node %s`", node.Hostname, name, old.hostname, shell.Word(name), shell.Word(old.hostname))
	}
	return copies, nil
}

// checkCopies refuses unless all copies may be deleted. withOthers is true if they are all copies of their volume.
func (c *catalog) checkCopies(copies []*volumeCopy, withOthers bool) error {
	for _, one := range copies {
		if err := c.checkRemovable(one, withOthers); err != nil {
			return err
		}
	}
	for _, one := range copies {
		if err := c.checkMirrorAllowsRemoval(one, withOthers); err != nil {
			return err
		}
	}
	return nil
}

// checkRemovable refuses to delete a copy that a service needs, or that is out of reach.
func (c *catalog) checkRemovable(one *volumeCopy, withOthers bool) error {
	name := one.volume
	if disputed := c.first(name, func(o *volumeCopy) bool { return c.dispute(o) != nil }); disputed != nil && !withOthers {
		why, do := c.settleDispute(disputed)
		return api.Errorf(api.CodeConflict, "volume %s: %s. First %s", name, why, do)
	}
	spare := one.state == api.CopyOld || one.state == api.CopyCurrent && len(one.slots) > 0 && !c.scheduled(one) && len(c.where(name, (*volumeCopy).current)) > 1
	if users := serviceNames(c.services(name)); len(users) > 0 && (withOthers || !spare) {
		advice := ""
		if old := c.dispensable(name); old != nil {
			advice = fmt.Sprintf(". `orch volume rm %s --node %s` deletes only the old copy there", shell.Word(name), shell.Word(old.hostname))
		}
		return api.Errorf(api.CodeConflict, "volume %s is used by %s: remove the service first%s", name, strings.Join(users, ", "), advice)
	}
	if !volume.IsReady(c.snap, one.node) {
		if one.state == api.CopyOld {
			return api.Errorf(api.CodeConflict, "node %s has a copy of %s, and is not available: try again when it is back, or remove the node if it is gone for good", one.hostname, name)
		}
		return api.Errorf(api.CodeConflict, "volume %s is on node %s, which is not available: bring it back, or give the copy up with `orch volume forget %s`", name, one.hostname, shell.Word(name))
	}
	return nil
}

// dispensable returns an old copy of a volume, or nil. It returns nil while that copy may have the newest data left.
func (c *catalog) dispensable(name string) *volumeCopy {
	if c.first(name, func(o *volumeCopy) bool { return o.state == api.CopyLost || c.dispute(o) != nil }) != nil {
		return nil
	}
	return c.first(name, func(o *volumeCopy) bool { return o.state == api.CopyOld })
}

// deleteCopy deletes a copy and records that. It then waits a moment for the node's report.
func (s *server) deleteCopy(ctx context.Context, one *volumeCopy) error {
	err := s.onNode(ctx, one.node, func(ctx context.Context, n *api.Node) error {
		_, err := rpc.Do(ctx, s.Peers.Node(n), api.CallDeleteVolumes, &api.VolumeNames{Names: []string{one.volume}})
		return err
	})
	if err != nil {
		return api.Errorf(api.CodeConflict, "remove volume %s: %v", one.volume, err)
	}
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		return volume.PlanDeleted(snap, one.volume, one.node), nil
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, feature.CheckTimeout)
	defer cancel()
	_ = s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) { return newCatalog(snap).on(one.volume, one.node) == nil, nil })
	return nil
}
