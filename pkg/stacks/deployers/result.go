package deployers

import (
	"reflect"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// result judges the changes of a plan. It covers the specs that no request has, such as those of a rollback.
func (j *judge) result(changes []api.Change, outcomes []change.Outcome) {
	after := j.snap.With(changes)
	for _, o := range outcomes {
		if !j.ownsService(o.Service) {
			j.refuse("change the service %s", o.Service.Spec.Name)
		}
	}
	for _, c := range changes {
		switch {
		case c.Service != nil:
			j.changedService(j.snap.Services[c.Service.ID], after.Services[c.Service.ID], after)
		case c.Network != nil && j.snap.Networks[c.Network.ID] == nil:
			j.network(c.Network.Name)
		case c.File != nil && !c.Delete && !c.File.Class.Hidden() && j.acquires(c.File, after):
			j.file(c.File.Class, c.File.Name)
		case c.Record != nil && c.Record.Kind == api.VolumeImports.Name && !c.Delete:
			j.importedPaths(after, c.Record.ID)
		case c.Node != nil:
			j.refuse("change nodes")
		}
	}
	j.lostPeers(after)
}

// importedPaths needs the grants to read the paths that a volume gets copies of. An admin may have mounted them.
func (j *judge) importedPaths(after *api.Snapshot, name string) {
	v, err := api.VolumeImports.Get(after, name)
	if err != nil {
		j.refuse("fill the volume %s: %v", name, err)
		return
	}
	for _, s := range v.Sources {
		if s.Owner == "" {
			j.nodePath(s.Path, true, "copy the node's path "+s.Path+" into the volume "+name)
		}
	}
}

// acquires reports whether a plan creates a file, or gives it to a stack that can use it. A rollback takes over
// the files of `docker stack deploy`. So does the removal of a stack, but only to delete them.
func (j *judge) acquires(f *api.File, after *api.Snapshot) bool {
	old := j.snap.Files[f.ID]
	return old == nil || old.Stack != f.Stack && f.Stack != "" && find.HasServices(after, f.Stack)
}

// changedService judges a service before and after a plan. Either may be nil.
func (j *judge) changedService(old, next *api.Service, after *api.Snapshot) {
	switch {
	case next == nil:
		if old != nil && !j.ownsService(old) {
			j.refuse("remove the service %s", old.Spec.Name)
		}
	case followsRoutes(next):
	case old != nil && reflect.DeepEqual(old.Spec, next.Spec):
	case !j.ownsService(next):
		j.refuse("change the service %s", next.Spec.Name)
	case old == nil || !scaledOrRestarted(old.Spec, next.Spec):
		j.spec(&next.Spec, peersIn(after, next.Stack))
	}
}

// scaledOrRestarted reports whether a service runs the same as before. That needs no grant.
func scaledOrRestarted(old, next api.ServiceSpec) bool {
	old.Replicas, old.Task.Forced = next.Replicas, next.Task.Forced
	return reflect.DeepEqual(old, next)
}
