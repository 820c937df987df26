package change

import "github.com/orch-dev/orch/pkg/api"

// Credentials returns the given credentials for an image, or else the service's credentials for the same
// registry. Credentials are never sent to another registry. svc is nil for a new service.
func Credentials(given *api.RegistryAuth, image string, svc *api.Service) *api.RegistryAuth {
	if given == nil && svc != nil && api.RegistryOf(svc.Spec.Task.Image) == api.RegistryOf(image) {
		return svc.Spec.Task.RegistryAuth
	}
	return given
}

func withoutCredentials(spec api.ServiceSpec) api.ServiceSpec {
	spec.Task.RegistryAuth = nil
	return spec
}
