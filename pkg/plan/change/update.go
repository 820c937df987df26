package change

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Update changes some settings of a service. A new image is pinned already.
type Update struct{ *api.UpdateRequest }

func (e Update) apply(p *Plan) error {
	svc, err := find.Service(p.after, e.Service)
	if err != nil {
		return err
	}
	spec, err := updatedSpec(svc.Spec, e.UpdateRequest)
	if err != nil {
		return err
	}
	spec.Task.RegistryAuth = Credentials(e.Auth, spec.Task.Image, svc)
	if spec.Task.Files, err = changedFiles(p.after, &svc.Spec, e.UpdateRequest); err != nil {
		return err
	}
	if svc.Editable() != nil && !reflect.DeepEqual(spec, svc.Spec) {
		return svc.Editable()
	}
	p.putByHand(svc, p.SettleSingleton(svc, spec))
	return nil
}

// updatedSpec returns a copy of a spec with the requested changes.
func updatedSpec(spec api.ServiceSpec, req *api.UpdateRequest) (api.ServiceSpec, error) {
	if req.Image != "" {
		spec.Task.Image, spec.Task.Pin = req.Image, req.Pin
	}
	if n := req.Replicas; n != nil {
		spec.Replicas = *n
		if err := checkReplicas(&spec); err != nil {
			return spec, err
		}
	}
	spec.Task.Env = changedEnv(spec.Task.Env, req.AddEnv, req.RemoveEnv)
	spec.Labels = changedLabels(spec.Labels, req.AddLabels, req.RemoveLabels)
	spec.Placement.Constraints = changedConstraints(spec.Placement.Constraints, req.AddConstraints, req.RemoveConstraints)
	set(&spec.Task.StopGrace, req.StopGrace)
	changeRules(&spec.Update, req.Update)
	changeRules(&spec.Rollback, req.Rollback)
	if req.Force {
		spec.Task.Forced++
	}
	if err := spec.ValidateSize(); err != nil {
		return spec, err
	}
	return spec, spec.ValidateUpdates()
}

func changedEnv(env, add, remove []string) []string {
	if len(add)+len(remove) == 0 {
		return env
	}
	key := func(kv string) string { k, _, _ := strings.Cut(kv, "="); return k }
	gone := slices.Clone(remove)
	for _, kv := range add {
		gone = append(gone, key(kv))
	}
	out := slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return slices.Contains(gone, key(kv)) })
	out = append(out, add...)
	slices.Sort(out)
	return out
}

func changedLabels(labels, add map[string]string, remove []string) map[string]string {
	if len(add)+len(remove) == 0 {
		return labels
	}
	out := make(map[string]string)
	maps.Copy(out, labels)
	for _, k := range remove {
		delete(out, k)
	}
	maps.Copy(out, add)
	if len(out) == 0 {
		return nil // an empty map is read back from the log as nil
	}
	return out
}

func changedConstraints(list, add, remove []api.Constraint) []api.Constraint {
	if len(add)+len(remove) == 0 {
		return list
	}
	kept := slices.DeleteFunc(slices.Clone(list), func(c api.Constraint) bool {
		return slices.Contains(remove, c) || slices.Contains(add, c)
	})
	return slices.Concat(kept, add) // nil if empty, as the log returns it
}

func changeRules(c *api.UpdateConfig, change api.UpdateChange) {
	set(&c.Parallelism, change.Parallelism)
	set(&c.Delay, change.Delay)
	set(&c.Monitor, change.Monitor)
	set(&c.MaxFailureRatio, change.MaxFailureRatio)
	c.Order, c.FailureAction = cmp.Or(change.Order, c.Order), cmp.Or(change.FailureAction, c.FailureAction)
}

// set changes a field to a requested value, if there is one.
func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}
