package images

import (
	"context"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// Pin pins the image of each service to one content, which all its tasks run. It also pins the images of
// pre_start. It refuses images that no node has and no node can pull.
func (s *Server) Pin(ctx context.Context, req *api.DeployRequest) (Pinned, error) {
	lookups := *req
	lookups.Services = nil
	var pins []*api.ImagePin // where the result of each lookup goes
	add := func(spec api.ServiceSpec, pin *api.ImagePin) {
		lookups.Services, pins = append(lookups.Services, spec), append(pins, pin)
	}
	owners := make(map[*api.ServiceSpec]*api.ServiceSpec)
	for i := range req.Services {
		spec := &req.Services[i]
		inits := spec.Task.Lifecycle().PreStart
		s.keepInitPins(req, spec)
		for j := range inits {
			if c := &inits[j]; c.Image != "" && c.Pin == (api.ImagePin{}) {
				add(api.ServiceSpec{Name: spec.Name, Placement: spec.Placement, Task: spec.Task.InitImage(c)}, &c.Pin)
			}
		}
		if owner := imageOwner(req, spec); owner != nil {
			owners[spec] = owner
		} else {
			add(*spec, &spec.Task.Pin)
		}
	}
	res, err := s.pinServices(ctx, &lookups)
	for i, pin := range pins {
		*pin = lookups.Services[i].Task.Pin
	}
	for step, owner := range owners {
		step.Task.Image, step.Task.Pin = owner.Task.Image, owner.Task.Pin
	}
	return res, err
}

// keepInitPins gives a service's init containers their deployed images, if the request looks up only changed names.
func (s *Server) keepInitPins(req *api.DeployRequest, spec *api.ServiceSpec) {
	inits := spec.Task.Lifecycle().PreStart
	_, hasPolicy := req.Pull[spec.Name]
	if len(inits) == 0 || hasPolicy || req.Resolve != api.ResolveChanged {
		return
	}
	old := s.Replica.Snapshot().ServiceByName(spec.Name)
	if old == nil || old.Stack != req.Stack {
		return
	}
	deployed := old.Spec.Task.Lifecycle().PreStart
	for i := range inits {
		c := &inits[i]
		same := slices.IndexFunc(deployed, func(d api.InitContainer) bool { return d.Image == c.Image })
		if same >= 0 && c.Pin == (api.ImagePin{}) {
			c.Pin = deployed[same].Pin
		}
	}
}

// imageOwner returns the service of the request whose image a step of pre_start has, or nil.
func imageOwner(req *api.DeployRequest, spec *api.ServiceSpec) *api.ServiceSpec {
	step := spec.PreStartStep
	if step == nil || step.OwnImage {
		return nil
	}
	if i := slices.IndexFunc(req.Services, func(s api.ServiceSpec) bool { return s.Name == step.Of }); i >= 0 {
		return &req.Services[i]
	}
	return nil
}

// askedImage returns the image of a task that its node asks for by name.
func askedImage(t *api.Task, name string) api.TaskSpec {
	for _, c := range t.Spec.Lifecycle().PreStart {
		if t.Fetch == nil && c.Image != "" && c.Image == name && name != t.Spec.Image {
			return t.Spec.InitImage(&c)
		}
	}
	return neededImage(t)
}
