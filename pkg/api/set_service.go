package api

import (
	"reflect"
	"slices"
	"time"
)

// SetServiceRequest creates a service that belongs to no stack, or replaces the spec of a service.
type SetServiceRequest struct {
	// Service is the service to change. Empty: create one.
	Service ServiceID `json:"service,omitempty"`
	// Was is the spec that the change is based on, as a ServiceEntry has it. If the service has
	// another spec by now, nothing changes and the answer is CodeConflict. So two changes at the
	// same time lose nothing, nor does a caller that does not know all fields.
	Was *ServiceSpec `json:"was,omitempty"`
	// Spec is the new spec. Its networks have names or IDs. Secrets and configs without an ID are in
	// their newest version. A new service without a name gets one.
	Spec ServiceSpec `json:"spec"`
	// Resolve says when Spec.Task.Image is resolved to a new Pin. With ResolveNever, the Pin stays.
	Resolve Resolve `json:"resolve,omitempty"`
	// NoDeps is that of a DeployRequest. It also frees an earlier change that still waits.
	NoDeps bool `json:"noDeps,omitempty"`
}

// SetServiceResponse describes the service after the change. Its tasks may not run yet.
type SetServiceResponse struct {
	Index    Index     `json:"index"`
	ID       ServiceID `json:"id"`
	Service  string    `json:"service"`        // full name
	Action   string    `json:"action"`         // created, updated, resumed, unchanged
	Note     string    `json:"note,omitempty"` // that of a PlannedService
	Warnings []string  `json:"warnings,omitempty"`
	Lapses   []string  `json:"lapses,omitempty"` // those of Consequences
}

// Validate makes all checks that need no state of the cluster.
func (r *SetServiceRequest) Validate() error {
	spec := r.Spec
	if spec.Name == "" && r.Service == "" {
		spec.Name = "new" // chosen later
	}
	if r.Service != "" && r.Was == nil {
		return Errorf(CodeInvalid, "service %s: give the spec that the change is based on", spec.Name)
	}
	networks := make(map[string]bool) // that they exist is checked with the state
	for _, name := range spec.Networks {
		networks[name] = true
	}
	if err := spec.validate(networks); err != nil {
		return err
	}
	targets := make(map[string]bool)
	for _, m := range spec.Task.Mounts {
		targets[m.Target] = true
	}
	for _, f := range spec.Task.Files {
		if err := f.Validate(spec.Name); err != nil {
			return err
		}
		switch {
		case targets[f.Place()] && f.IsVariable():
			return f.errTaken(spec.Name)
		case targets[f.Place()]:
			return Errorf(CodeInvalid, "service %s: two mounts have the target %s", spec.Name, f.Target)
		}
		targets[f.Place()] = true
	}
	return spec.validateAmounts()
}

// validateAmounts refuses negative amounts. In compose files, pkg/compose refuses them.
func (s *ServiceSpec) validateAmounts() error {
	t := &s.Task
	amounts := []int64{
		int64(s.Restart.Delay), int64(s.Restart.Window), int64(s.Restart.MaxAttempts), int64(s.Placement.MaxReplicasPerNode), int64(t.StopGrace),
		t.Limits.NanoCPUs, t.Limits.MemoryBytes, t.Limits.Pids, t.Reservations.NanoCPUs, t.Reservations.MemoryBytes,
	}
	if h := t.Health; h != nil {
		amounts = append(amounts, int64(h.Interval), int64(h.Timeout), int64(h.Retries), int64(h.StartPeriod), int64(h.StartInterval))
	}
	if slices.Min(amounts) < 0 {
		return Errorf(CodeInvalid, "service %s: a time, a number or an amount is negative", s.Name)
	}
	if s.Mode.Global() && s.Replicas > 0 {
		return Errorf(CodeInvalid, "service %s is %s: only replicated services have a number of replicas", s.Name, s.Mode)
	}
	return nil
}

// ByHand is WithSpec for a change that the stack's compose file does not have. Deployed keeps the
// spec of the file.
func (s *Service) ByHand(spec ServiceSpec, now time.Time) *Service {
	next := s.WithSpec(spec, now)
	spec.Task.Forced = s.Spec.Task.Forced // files do not have it
	if s.Stack != "" && s.Deployed == nil && !reflect.DeepEqual(spec, s.Spec) {
		deployed := s.Spec
		deployed.Task.RegistryAuth = nil
		next.Deployed = &deployed
	}
	return next
}
