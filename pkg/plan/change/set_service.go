package change

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// SetService creates a service that belongs to no stack, or replaces a service's spec. Its image is pinned
// already. It is refused if another change of the service came first.
type SetService struct {
	*api.SetServiceRequest
	Survey
}

func (e SetService) apply(p *Plan) error {
	spec, old := e.Spec, p.after.Services[e.Service]
	if err := cmp.Or(e.checkBase(p.after, old), old.Editable(), nameNetworks(p.after, &spec), newestFiles(p.after, &spec, old)); err != nil {
		return err
	}
	p.Learn(e.Survey)
	if old != nil {
		spec.Task.RegistryAuth = Credentials(spec.Task.RegistryAuth, spec.Task.Image, old)
		p.putByHand(old, p.SettleSingleton(old, spec))
		if e.NoDeps {
			p.passDependencies(len(p.Outcomes) - 1)
		}
		return nil
	}
	id := p.in.NewID()
	if spec.Name == "" {
		spec.Name = nameFor(spec.Task.Image, id)
	}
	p.Put(&api.Service{ID: api.ServiceID(id), Spec: p.SettleSingleton(nil, spec)}, api.ActionCreated)
	return nil
}

// checkBase refuses the edit if the service is not what the caller has seen. old is nil if it does not exist.
func (e SetService) checkBase(snap *api.Snapshot, old *api.Service) error {
	switch spec := &e.Spec; {
	case e.Service == "" && snap.ServiceByName(spec.Name) != nil:
		return api.Errorf(api.CodeConflict, "service %s exists already: choose another --name, or change it with `orch service update`", spec.Name)
	case e.Service == "":
	case old == nil:
		return api.Errorf(api.CodeNotFound, "service %s was removed", spec.Name)
	case !reflect.DeepEqual(withoutCredentials(old.Spec), withoutCredentials(*e.Was)):
		return api.Errorf(api.CodeConflict, "service %s was changed at the same time, or has settings that this version of the command does not know: "+
			"try again, with the version of orch that the managers have", old.Spec.Name)
	case spec.Name != old.Spec.Name || spec.Alias != old.Spec.Alias:
		return api.Errorf(api.CodeInvalid, "service %s: the name cannot change", old.Spec.Name)
	}
	return nil
}

// putByHand gives a service a spec that is not from its compose file.
func (p *Plan) putByHand(old *api.Service, spec api.ServiceSpec) {
	if reflect.DeepEqual(old.Spec, spec) {
		p.Put(old, api.ActionUnchanged)
		return
	}
	p.Put(old.ByHand(spec, p.in.Now), api.ActionUpdated)
}

var notInNames = regexp.MustCompile(`[^A-Za-z0-9]+`)

// nameFor returns a name for a service without one: that of its image, with the start of its ID.
func nameFor(image, id string) string {
	base := strings.Trim(notInNames.ReplaceAllString(ImageName(image), "-"), "-")
	return strings.TrimPrefix(base[:min(len(base), 40)]+"-"+id[:6], "-")
}

// nameNetworks replaces the references to networks by their names.
func nameNetworks(snap *api.Snapshot, spec *api.ServiceSpec) error {
	var names []string
	aliases := make(map[string][]string)
	for _, ref := range spec.Networks {
		network, err := find.Network(snap, ref)
		if err != nil {
			return err
		}
		if network.Removing {
			return api.Errorf(api.CodeConflict, "network %s is being removed", network.Name)
		}
		names = append(names, network.Name)
		if list := spec.NetworkAliases[ref]; list != nil {
			aliases[network.Name] = list
		}
	}
	slices.Sort(names)
	spec.Networks = slices.Compact(names)
	if spec.NetworkAliases = aliases; len(aliases) == 0 {
		spec.NetworkAliases = nil
	}
	return nil
}

// newestFiles completes the secrets and configs that the service does not have yet with their newest version.
func newestFiles(snap *api.Snapshot, spec *api.ServiceSpec, old *api.Service) error {
	spec.Task.Files = slices.Clone(spec.Task.Files)
	for i := range spec.Task.Files {
		ref := &spec.Task.Files[i]
		if old != nil && slices.ContainsFunc(old.Spec.Task.Files, func(f api.FileRef) bool { return f.ID == ref.ID && f.Class == ref.Class && f.Name == ref.Name }) {
			continue
		}
		file := snap.FileByName(ref.Class, ref.Name)
		if file == nil {
			return api.Errorf(api.CodeNotFound, "no %s is called %q (see `orch %s ls`)", ref.Class, ref.Name, ref.Class)
		}
		ref.ID = file.ID
	}
	return nil
}
