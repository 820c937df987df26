package swarmapi

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// Docker's clients have no flag --accept, so a label of the service or the node takes its place.

// consentTo returns what a client has agreed to with a change of a service. Autoscalers and tools that roll back cannot
// answer a refusal, so they get none. A removal has the labels of the present service.
func consentTo(snap *api.Snapshot, req *api.DockerChange) (api.Consent, error) {
	if req.Action == api.DockerRemove {
		svc, err := findService(snap, req.Object)
		if err != nil {
			return api.Consent{}, err
		}
		return consentIn(svc.Spec.Labels)
	}
	d, err := draftService(snap, req)
	if err != nil {
		return api.Consent{}, err
	}
	if req.Action == api.DockerRollback || d.onlyScales() {
		return api.Consent{Unasked: true}, nil
	}
	return consentIn(d.sent.Labels)
}

// onlyScales reports whether the client has sent the service's spec back with nothing but another number of replicas.
func (d *serviceDraft) onlyScales() bool {
	if d.old == nil {
		return false
	}
	scaled := d.old.Spec
	scaled.Replicas, scaled.Task.Singleton, scaled.Task.RegistryAuth = d.spec.Replicas, d.spec.Task.Singleton, d.spec.Task.RegistryAuth
	next := d.spec
	next.Task = change.KeepTasks(scaled.Task, next.Task)
	return reflect.DeepEqual(scaled, next)
}

func consentIn(labels map[string]string) (api.Consent, error) {
	if labels[api.AcceptLabel] == "" {
		return api.Consent{}, nil
	}
	ids, err := api.ParseLapseIDs(labels[api.AcceptLabel])
	if err != nil {
		return api.Consent{}, fmt.Errorf("label %s: %w", api.AcceptLabel, err)
	}
	return api.Consent{Accepted: ids}, nil
}

// withLabelAdvice adds the label that confirms a refused change of an object. Other errors stay as they are.
func withLabelAdvice(err error, kind api.Kind, given api.Consent) error {
	ids := api.Unaccepted(err)
	if len(ids) == 0 {
		return err
	}
	return fmt.Errorf("%w\nDocker's API takes that as a label of the %s: %s=%s", err, kind, api.AcceptLabel, api.JoinLapseIDs(slices.Concat(given.Accepted, ids)))
}
