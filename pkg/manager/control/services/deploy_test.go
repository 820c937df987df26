package services

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// A deploy asks for its plan before it builds. A lookup of the image would refuse each first deploy.
func TestPreStartWithAnUnbuiltImage(t *testing.T) {
	hooks := &api.Hooks{PreStart: []api.InitContainer{{Image: "tools"}, {Image: "busybox"}}}
	req := &api.DeployRequest{Services: []api.ServiceSpec{
		{Name: "web", Task: api.TaskSpec{Image: "nginx", Hooks: hooks}}, {Name: "tools", Task: api.TaskSpec{Image: "tools"}},
	}}
	pinUnbuilt(req, []string{"tools"})
	if hooks.PreStart[0].Pin != change.Unbuilt || hooks.PreStart[1].Pin == change.Unbuilt || req.Services[0].Task.Pin == change.Unbuilt {
		t.Errorf("the pins are %+v and %+v", hooks.PreStart, req.Services[0].Task.Pin)
	}
}
