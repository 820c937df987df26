package change

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// scaleSidecars gives the sidecars of a service its new number of replicas, if they had as many, and
// never leaves them more.
func scaleSidecars(snap *api.Snapshot, owner *api.Service, replicas int, now time.Time) []api.Change {
	var changes []api.Change
	for _, svc := range snap.Sidecars()[owner.Spec.Name] {
		spec := svc.Spec
		if spec.Task.Attended != nil {
			continue // `orch run` has one task
		}
		if spec.Replicas == owner.Spec.Replicas || spec.Replicas > replicas {
			spec.Replicas = replicas
		}
		if spec.Replicas != svc.Spec.Replicas {
			changes = append(changes, api.Change{Service: svc.WithSpec(spec, now)})
		}
	}
	return changes
}

// checkSidecars refuses a sidecar with more replicas than its owner: the others would wait forever.
func checkSidecars(snap *api.Snapshot, services []*api.Service) error {
	for _, svc := range services {
		name, n := svc.Spec.Task.NetworkMode.Owner(), snap.Services[svc.ID].Spec.Replicas
		if name == "" {
			continue
		}
		if owner := snap.ServiceByName(name); owner != nil && n > owner.Spec.Replicas {
			return api.Errorf(api.CodeInvalid, "service %s has the network of %s, which has fewer replicas (%d, not %d): scale both with `orch service scale %s=%d %s=%d`",
				svc.Spec.Name, name, owner.Spec.Replicas, n, shell.Word(name), n, svc.Spec.Name, n)
		}
	}
	return nil
}
