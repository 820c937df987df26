package frontdoor

import (
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// planService creates, changes or removes the service whose tasks are the front door. The service exists
// while another one has routes. It is not created while a node that would run it has a version of orch
// without front door.
func planService(snap *api.Snapshot, newID func() string, now time.Time) []api.Change {
	svc := snap.ServiceByName(api.DoorServiceName)
	if svc != nil && !svc.IsDoor() {
		return nil // a user's service from before there was a front door
	}
	if !snap.HasRoutes() {
		if svc == nil {
			return nil
		}
		return []api.Change{{Service: svc, Delete: true}}
	}
	spec := doorSpec(snap)
	versions := entranceVersions(snap, &spec.Placement)
	switch {
	case svc == nil && len(versions) == 0:
		return nil
	case svc == nil:
		spec.Task.Image = api.DoorImage(versions[0])
		return []api.Change{{Service: &api.Service{ID: api.ServiceID(newID()), Spec: spec, CreatedAt: now, UpdatedAt: now}}}
	}
	spec.Task.Image = svc.Spec.Task.Image
	if len(versions) == 1 { // an upgrade of the cluster replaces the front door once, at its end
		spec.Task.Image = api.DoorImage(versions[0])
	}
	spec.Task.Forced = svc.Spec.Task.Forced // `orch restart`
	if reflect.DeepEqual(spec, svc.Spec) {
		return nil
	}
	next := svc.WithSpec(spec, now)
	next.UpdatedAt = now
	return []api.Change{{Service: next}}
}

// entranceVersions returns the versions of orch on the ready nodes that run the front door. Known: all of
// these versions have one.
func entranceVersions(snap *api.Snapshot, placement *api.Placement) (versions []string) {
	for _, n := range api.Sorted(snap.Nodes) {
		if _, unmet := placement.Unmet(n); unmet || n.State != api.NodeReady {
			continue
		}
		versions = append(versions, n.Info.OrchVersion)
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}

// doorSpec returns the spec of the front door without its image. Each node adds how it runs the process.
func doorSpec(snap *api.Snapshot) api.ServiceSpec {
	return api.ServiceSpec{
		Name: api.DoorServiceName,
		Mode: api.ModeGlobal,
		Task: api.TaskSpec{
			Door:         true,
			Reservations: api.Resources{MemoryBytes: 32 << 20},
			// Open connections may go on for an hour after an update.
			StopGrace: time.Hour,
			Log:       &api.LogConfig{Driver: "local", Options: map[string]string{"max-size": "20m", "max-file": "5"}},
		},
		EndpointMode: api.EndpointDNSRR, // nobody calls it by name
		Ports:        api.DoorPorts,
		Balance:      api.Balance{Local: true},
		Placement:    api.Placement{Constraints: []api.Constraint{network.Entrances(snap)}},
		Update:       api.UpdateConfig{Parallelism: 1, Order: api.StartFirst},
		Restart:      api.RestartPolicy{Condition: api.RestartAny, Delay: 5 * time.Second},
	}
}
