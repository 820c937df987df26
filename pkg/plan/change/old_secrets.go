package change

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// A rollback returns to the secrets of its release. One of them may have been revoked since.

// LossSecret is a secret that a rollback gives its earlier content, or that a deploy empties. NAME is the secret.
const LossSecret Loss = "secret"

// TodaysSecret returns the secret that a rollback would replace by ref in a service: the one with the same path or
// variable, or else the one with the same name in the stack.
func TodaysSecret(snap *api.Snapshot, stack, service string, ref api.FileRef) (_ api.FileRef, exists bool) {
	if ref.Class != api.ClassSecret {
		return ref, false
	}
	var own []api.FileRef
	if svc := snap.ServiceByName(service); svc != nil {
		own = svc.Spec.Task.Files
	}
	if i := slices.IndexFunc(own, func(f api.FileRef) bool { return f.Class == ref.Class && f.Place() == ref.Place() }); i >= 0 {
		return own[i], true
	}
	return usedInStack(snap, stack, ref.Class, ref.Name)
}

// usedInStack returns the version of a secret or config that one of a stack's services uses.
func usedInStack(snap *api.Snapshot, stack string, class api.FileClass, name string) (_ api.FileRef, isUsed bool) {
	for _, svc := range find.Services(snap, stack) {
		for _, ref := range svc.Spec.Task.Files {
			if ref.Class == class && ref.Name == name {
				return ref, true
			}
		}
	}
	return api.FileRef{}, false
}

// WithTodaysSecrets returns an earlier spec of a service with the secrets that are in use today.
func WithTodaysSecrets(snap *api.Snapshot, stack string, spec api.ServiceSpec) api.ServiceSpec {
	spec.Task.Files = slices.Clone(spec.Task.Files)
	for i := range spec.Task.Files {
		ref := &spec.Task.Files[i]
		if today, exists := TodaysSecret(snap, stack, spec.Name, *ref); exists {
			ref.Name, ref.ID = today.Name, today.ID
		}
	}
	return spec
}

// OldSecret is a secret that a rollback would give another content.
type OldSecret struct {
	Service *api.Service
	// Today is the secret in use, and Earlier the one that the service would get.
	Today, Earlier *api.File
	// Place is that of an api.FileRef.
	Place string
}

// OldSecrets returns the secrets whose content the plan's rollbacks change.
func (p *Plan) OldSecrets() (secrets []OldSecret) {
	deploy, _ := p.deploy()
	for _, o := range p.Outcomes {
		isStackRollback := deploy.RollbackTo != 0 && o.Action != api.ActionRemoved
		if o.Action != api.ActionRollingBack && !isStackRollback {
			continue
		}
		svc := o.Service
		for _, ref := range svc.Spec.Task.Files {
			used, exists := TodaysSecret(p.in.Snapshot, svc.Stack, svc.Spec.Name, ref)
			today, earlier := p.in.Snapshot.Files[used.ID], p.after.Files[ref.ID]
			if !exists || today == nil || earlier == nil {
				continue
			}
			if !bytes.Equal(today.Data, earlier.Data) {
				secrets = append(secrets, OldSecret{Service: svc, Today: today, Earlier: earlier, Place: ref.Place()})
			}
		}
	}
	return secrets
}

// Lapse returns the lapse of a rollback that changes the secret.
func (s OldSecret) Lapse() Lapse {
	what := "an earlier content of the secret " + s.Today.Name
	if s.Earlier.Name != s.Today.Name {
		what = fmt.Sprintf("the earlier secret %s in place of %s", s.Earlier.Name, s.Today.Name)
	}
	return Lapse{
		Loss: LossSecret, Name: s.Today.Name, Stack: s.Service.Stack, Kind: api.KindService, Object: s.Service.Spec.Name,
		State: "has an earlier secret", Cause: "a rollback has given it " + what,
		Why: fmt.Sprintf("service %s gets %s, which may have been revoked", s.Service.Spec.Name, what),
		Do:  "To roll back everything else, give --keep-secrets to `orch stack rollback` or `orch service rollback`",
	}
}

// keepingSecrets returns a service whose rollback leaves its secrets as they are.
func keepingSecrets(snap *api.Snapshot, svc *api.Service, now time.Time) (*api.Service, error) {
	back := svc.RolledBackByUser(snap, now)
	if back == nil || back.Previous == svc.Previous { // the rollback does not return to Previous
		return svc, nil
	}
	next := *svc
	next.Previous = new(WithTodaysSecrets(snap, svc.Stack, *svc.Previous))
	if next.RolledBackByUser(snap, now) == nil {
		return nil, api.Errorf(api.CodeConflict, "the last update of service %s has changed only secrets: with --keep-secrets, there is nothing to roll back", svc.Spec.Name)
	}
	return &next, nil
}
