package addresshooks

import (
	"reflect"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// check refuses hooks that cannot work, and labels that are no address.
func check(p *change.Plan) error {
	changed := p.ChangedIn(func(old, next *api.ServiceSpec) bool {
		return !reflect.DeepEqual(old.OnAddressChange, next.OnAddressChange) || !old.Task.Same(next.Task)
	})
	for _, svc := range changed {
		if svc.Spec.OnAddressChange == nil {
			continue
		}
		if err := checkHook(p, &svc.Spec); err != nil {
			return err
		}
	}
	for _, edit := range p.Edits() {
		if update, ok := edit.(change.UpdateNode); ok {
			if err := checkLabels(update.AddLabels); err != nil {
				return err
			}
		}
	}
	if len(entrances(p.After())) == 0 && len(entrances(p.Before())) > 0 && len(hooksOf(p.After())) > 0 {
		p.Warn("no node is an entrance any more, so address hooks do not run, and clients are still sent to %s", entrances(p.Before())[0].Hostname)
	}
	return nil
}

func checkHook(p *change.Plan, spec *api.ServiceSpec) error {
	for _, variable := range slices.Concat(spec.Task.Env, spec.Task.SecretVariables()) {
		if name, _, _ := strings.Cut(variable, "="); slices.Contains([]string{varAddresses, varEntrances, varIPv4, varIPv6}, name) {
			return api.Errorf(api.CodeInvalid, "service %s: orch sets %s for an address hook: remove it from the environment", spec.Name, name)
		}
	}
	spreads := func(svc *api.Service) bool { return svc.Spec.Mode.Global() && svc.Spec.Task.Image == spec.Task.Image }
	if spec.Task.Pin.Digest == "" && !slices.ContainsFunc(api.Sorted(p.After().Services), spreads) {
		p.Warn("service %s: the image %s is in no registry, so the address hook cannot run if the nodes with that image are lost: "+
			"add a global-job with the same image, which copies it to all nodes", spec.Name, spec.Task.Image)
	}
	return nil
}

func checkLabels(labels map[string]string) error {
	for _, l := range []struct{ name, family string }{{labelIPv4, "IPv4"}, {labelIPv6, "IPv6"}} {
		value, given := labels[l.name]
		if _, valid := parseLabel(l.name, value); given && !valid {
			return api.Errorf(api.CodeInvalid, "label %s=%q: give the %s address at which clients reach the node, or %s", l.name, value, l.family, noAddress)
		}
	}
	return nil
}
