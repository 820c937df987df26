package change

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/ipam"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// Check is a feature's part of the write path. It may refuse a plan, warn, or add changes. It looks only at what
// has changed: a service that runs is no reason to refuse another change, even if it would be refused today.
type Check func(*Plan) error

// check refuses changes that the cluster cannot carry out.
func (p *Plan) check() error {
	err := cmp.Or(
		checkEncryption(p.after, p.ChangedIn(networking, Ports, Routes, placement, p.onChangedNetwork)),
		checkSidecars(p.after, p.ChangedIn(replicas, networking)),
		p.checkCanaries(),
		p.checkRespelledVolumes(),
		p.checkHiddenValues(),
		p.checkSecretVariables(),
		p.setBackupPolicies(),
	)
	if err != nil {
		return err
	}
	for _, check := range p.in.Checks {
		if err := check(p); err != nil {
			return err
		}
	}
	if err := p.checkDatabases(); err != nil { // after the features, which store new mirrors
		return err
	}
	p.warnMirrorReplicas()
	if err := volume.Check(p.in.Snapshot, p.Changes, volume.NoConsent); err != nil { // as the commit will, but also for --plan
		return err
	}
	claiming := p.ChangedIn(Ports) // last: a feature may have added a service
	return p.CheckClaims(func(snap *api.Snapshot) error { return checkPorts(snap, claiming) })
}

// Before returns the state without the plan.
func (p *Plan) Before() *api.Snapshot { return p.in.Snapshot }

// After returns the state with the changes so far.
func (p *Plan) After() *api.Snapshot { return p.after }

// Now returns the time of the plan.
func (p *Plan) Now() time.Time { return p.in.Now }

// By returns the author of the edits. It is zero for a plan that is only shown.
func (p *Plan) By() api.Author { return p.in.By }

// NewID returns the ID for a new object.
func (p *Plan) NewID() string { return p.in.NewID() }

// Edits returns what the user has asked for.
func (p *Plan) Edits() []Edit { return p.edits }

// Ports is the aspect of published ports.
func Ports(old, next *api.ServiceSpec) bool { return !slices.Equal(old.Ports, next.Ports) }

// Routes is the aspect of host names.
func Routes(old, next *api.ServiceSpec) bool { return !reflect.DeepEqual(old.HTTP, next.HTTP) }

func hasRoutes(svc *api.Service) bool { return len(svc.Spec.HTTP) > 0 }

// checkPorts refuses changed services whose ports belong to others.
func checkPorts(snap *api.Snapshot, changed []*api.Service) error {
	var ports []api.Port
	for _, svc := range changed {
		ports = append(ports, svc.Spec.Ports...)
	}
	publishers := ipam.PublishersOf(snap, ports)
	for _, svc := range slices.Backward(changed) { // of two new services, blame the later one
		if err := publishers.Conflict(svc); err != nil {
			return api.Errorf(api.CodeConflict, "service %s: %v", svc.Spec.Name, err)
		}
	}
	return nil
}

// Aspect reports whether a part of a service changes.
type Aspect func(old, next *api.ServiceSpec) bool

func replicas(old, next *api.ServiceSpec) bool { return old.Replicas != next.Replicas }
func placement(old, next *api.ServiceSpec) bool {
	return !reflect.DeepEqual(old.Placement, next.Placement)
}

func networking(old, next *api.ServiceSpec) bool {
	return !slices.Equal(old.Networks, next.Networks) || old.Task.NetworkMode != next.Task.NetworkMode
}

// onChangedNetwork is the aspect of a service whose network changes.
func (p *Plan) onChangedNetwork(_, next *api.ServiceSpec) bool {
	return slices.ContainsFunc(next.Networks, func(name string) bool {
		return p.after.NetworkByName(name) != p.in.Snapshot.NetworkByName(name)
	})
}

// ChangedIn returns the services of the plan that are new, or change in one of the aspects. They are in the
// order of the edits.
func (p *Plan) ChangedIn(aspects ...Aspect) []*api.Service {
	return slices.DeleteFunc(p.services(), func(next *api.Service) bool {
		old := p.in.Snapshot.Services[next.ID]
		return old != nil && !slices.ContainsFunc(aspects, func(changes Aspect) bool { return changes(&old.Spec, &next.Spec) })
	})
}

// services returns the services that the plan names or changes, without the removed ones.
func (p *Plan) services() (list []*api.Service) {
	seen := make(map[api.ServiceID]bool)
	add := func(svc *api.Service) {
		if svc != nil && p.after.Services[svc.ID] != nil && !seen[svc.ID] {
			seen[svc.ID] = true
			list = append(list, p.after.Services[svc.ID])
		}
	}
	for _, o := range p.Outcomes {
		add(o.Service)
	}
	for _, c := range p.Changes {
		add(c.Service)
	}
	return list
}
