package change

import (
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// runFromFile provides what the service of a compose file needs for `orch run`, and returns the service.
// Everything that exists stays as it is.
func (p *Plan) runFromFile(file *api.DeployRequest, id api.ServiceID, noDeps bool) (*api.Service, error) {
	spec := file.Services[0]
	old := p.after.ServiceByName(spec.Name)
	if old != nil && old.Stack != file.Stack {
		return nil, api.Errorf(api.CodeConflict, "service %s exists outside of stack %s: give the stack's name with --stack", spec.Name, file.Stack)
	}
	if err := p.checkDeployed(&spec, noDeps); err != nil {
		return nil, err
	}
	networks, err := planNetworks(p.after, file, p.in.NewID)
	if err != nil {
		return nil, err
	}
	p.Add(slices.DeleteFunc(networks, func(c api.Change) bool {
		old := p.after.Networks[c.Network.ID]
		return old != nil && !old.Removing
	})...)
	versions := make(map[fileKey]*api.File)
	for _, f := range file.Files {
		if versions[fileKey{f.Class, f.Name}], err = p.fileForRun(file.Stack, f, id); err != nil {
			return nil, err
		}
	}
	spec = withVersions(spec, versions)
	for i := range spec.Task.Files {
		ref := &spec.Task.Files[i]
		ref.Name = p.after.Files[ref.ID].Name
	}
	spec.Task.RegistryAuth = Credentials(spec.Task.RegistryAuth, spec.Task.Image, old)
	return &api.Service{Stack: file.Stack, Spec: spec}, nil
}

// checkDeployed refuses a run that would wait for a service that does not exist.
func (p *Plan) checkDeployed(spec *api.ServiceSpec, noDeps bool) error {
	if owner := spec.Task.NetworkMode.Owner(); owner != "" && p.after.ServiceByName(owner) == nil {
		return api.Errorf(api.CodeNotFound, "service %s has the network of %s, which is not deployed: deploy it first", spec.Name, owner)
	}
	for _, d := range spec.DependsOn {
		if !noDeps && !api.IsStepName(d.Service, spec.Name) && p.after.ServiceByName(d.Service) == nil {
			return api.Errorf(api.CodeNotFound, "service %s depends on %s, which is not deployed: deploy it first, check the stack's name (--stack), or give --no-deps",
				spec.Name, d.Service)
		}
	}
	return nil
}

// fileForRun returns the version of a secret or config for a run. New content gets a name of its own, because
// routes use the newest version of a name at once. The leader removes the file after the run.
func (p *Plan) fileForRun(stack string, spec api.FileSpec, id api.ServiceID) (*api.File, error) {
	known := p.after.FileByName(spec.Class, spec.Name)
	if err := mayDeclare(stack, spec, known); err != nil || spec.External {
		return known, err
	}
	if same := versionWith(p.after, stack, spec); same != nil {
		return same, nil
	}
	spec.Name = runName(spec.Name, id)
	file := NewFile(spec, stack, p.in.NewID, p.in.Now)
	p.Add(api.Change{File: file})
	return file, nil
}
