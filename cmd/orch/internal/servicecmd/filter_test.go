package servicecmd

import (
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/cmdtest"
	"github.com/orch-dev/orch/pkg/api"
)

// Each key compares the field that it is named after.
func TestFilterKeys(t *testing.T) {
	services := []api.ServiceEntry{
		{Service: api.Service{ID: "a1", Stack: "blog", Spec: api.ServiceSpec{Name: "blog_web", Mode: api.ModeGlobal, Labels: map[string]string{"tier": "front"}}}},
		{Service: api.Service{ID: "b2", Stack: "shop", Spec: api.ServiceSpec{Name: "shop_web", Mode: api.ModeReplicated}}},
	}
	cmdtest.OnlyFirst(t, serviceFilters, services, "name=blog", "id=a", "label=tier=front", "label=com.docker.stack.namespace=blog", "mode=global", "stack=blog")
}
