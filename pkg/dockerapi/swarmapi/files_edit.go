package swarmapi

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// In Swarm, a secret or config stays until a user removes it. The leader removes a file of a stack as soon as no service
// needs it. So the version that Docker's API has written has no File.Stack, only the stack's label. `orch deploy` and
// `orch stack rm` take such files back: see change.adoptFiles.

// editFile plans a change of a secret or config, and returns its ID.
func editFile(p *change.Plan, req *api.DockerChange) (string, error) {
	class := api.FileClass(req.Kind)
	if req.Action == api.DockerCreate {
		spec, err := fileSpec(req)
		if err != nil {
			return "", err
		}
		return createFile(p, spec)
	}
	old, err := findFile(p.After(), class, req.Object)
	switch {
	case err != nil:
		return "", err
	case req.Action == api.DockerUpdate:
		spec, err := fileSpec(req)
		if err := cmp.Or(err, checkVersion(old.Meta.Modified, req.Version)); err != nil {
			return "", err
		}
		return updateFile(p, old, spec)
	case req.Action == api.DockerRemove:
		return string(old.ID), removeFile(p, old)
	}
	return "", unknownChange(req)
}

func fileSpec(req *api.DockerChange) (api.FileSpec, error) {
	given, err := specOf[swarm.SecretSpec](req) // a config's has the same fields, without Driver
	if err != nil {
		return api.FileSpec{}, err
	}
	spec := api.FileSpec{Class: api.FileClass(req.Kind), Name: given.Name, Labels: given.Labels, Data: given.Data}
	switch {
	case given.Driver != nil && given.Driver.Name != "":
		return spec, api.Errorf(api.CodeInvalid, "%s %s: orch does not support Driver: give the data itself", spec.Class, spec.Name)
	case given.Templating != nil && given.Templating.Name != "":
		return spec, api.Errorf(api.CodeInvalid, "%s %s: orch does not support Templating: give the finished text", spec.Class, spec.Name)
	}
	return spec, spec.Validate()
}

func createFile(p *change.Plan, spec api.FileSpec) (string, error) {
	switch {
	case len(spec.Data) == 0:
		return "", api.Errorf(api.CodeInvalid, "%s %s: the data must be larger than 0 bytes", spec.Class, spec.Name)
	case slices.ContainsFunc(p.After().FilesByName(spec.Class), func(f *api.File) bool { return strings.EqualFold(f.Name, spec.Name) }):
		return "", api.Errorf(api.CodeConflict, "%s %s already exists", spec.Class, spec.Name)
	}
	file := change.NewFile(spec, "", p.NewID, p.Now())
	p.Add(api.Change{File: file})
	return string(file.ID), nil
}

// updateFile changes the labels. A file of a stack also takes new data, as a new version: `docker stack deploy`
// looks up the ID afterwards, and updates the services with it.
func updateFile(p *change.Plan, old *api.File, spec api.FileSpec) (string, error) {
	next, stack := *old, change.StackOfFile(old)
	switch {
	case spec.Name != old.Name:
		return "", api.Errorf(api.CodeInvalid, "%s %s: only updates to Labels are allowed: the name cannot change", old.Class, old.Name)
	case len(spec.Data) == 0 || bytes.Equal(spec.Data, old.Data):
		next.Stack, next.Labels, next.UpdatedAt = "", spec.Labels, p.Now()
		p.Add(api.Change{File: &next})
		return string(old.ID), nil
	case stack == "" || stack != spec.Labels[dockerview.StackLabel]:
		return "", api.Errorf(api.CodeInvalid, "%s %s: only updates to Labels are allowed: create another %[1]s for the new data", old.Class, old.Name)
	}
	next.Stack = stack // the leader removes it once it is unused
	file := change.NewFile(spec, "", p.NewID, p.Now())
	file.CreatedAt = old.CreatedAt
	p.Add(api.Change{File: &next}, api.Change{File: file})
	return string(file.ID), nil
}

// removeFile removes all versions. Tasks that still run do not prevent that: they have their files already.
func removeFile(p *change.Plan, file *api.File) error {
	users := serviceUsers(p.After())
	var services []string
	for _, f := range p.After().FilesByName(file.Class) {
		if f.Name == file.Name {
			services = append(services, users[f.ID]...)
			p.Add(api.DeleteFile(f))
		}
	}
	if slices.Sort(services); len(services) > 0 {
		return api.Errorf(api.CodeInvalid, "%s '%s' is in use by the following service: %s", file.Class, file.Name, strings.Join(slices.Compact(services), ", "))
	}
	return nil
}

// keepFiles makes the secrets and configs of a service's stack outlive the service. `docker stack rm` lists them
// before it removes the services, and fails if one is gone afterwards.
func keepFiles(snap *api.Snapshot, svc *api.Service) (changes []api.Change) {
	for _, class := range []api.FileClass{api.ClassSecret, api.ClassConfig} {
		for _, f := range api.Sorted(currentFiles(snap, class)) {
			if f.Stack != "" && f.Stack == svc.Stack {
				next := *f
				next.Stack, next.Labels = "", dockerview.Labels(f.Stack, f.Labels)
				changes = append(changes, api.Change{File: &next})
			}
		}
	}
	return changes
}
