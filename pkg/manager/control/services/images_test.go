package services

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Credentials are kept for tasks, and hidden from users.
func TestCredentials(t *testing.T) {
	snap := state()
	web := snap.Services["web"]
	web.Spec.Task.RegistryAuth = &api.RegistryAuth{Username: "u", Password: "planted"}
	web.Previous = &api.ServiceSpec{Task: api.TaskSpec{RegistryAuth: web.Spec.Task.RegistryAuth}}

	out := shown(web)
	if out.Spec.Task.RegistryAuth != nil || out.Previous.Task.RegistryAuth != nil {
		t.Error("shown")
	}
	if web.Spec.Task.RegistryAuth == nil || web.Previous.Task.RegistryAuth == nil {
		t.Error("lost")
	}

	changes, actions, err := planDeploy(snap, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web", 8080)}}, ids(), time.Unix(0, 0))
	if err != nil || len(changes) != 0 || cmp.Diff([]api.ServiceChange{{Name: "blog_web", Action: "unchanged"}}, actions) != "" {
		t.Errorf("a deploy without credentials: %v, %v, %v", changes, actions, err)
	}
	renewed := spec("blog_web", 8080)
	renewed.Task.RegistryAuth = &api.RegistryAuth{Token: "t"}
	changes, _, err = planDeploy(snap, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{renewed}}, ids(), time.Unix(0, 0))
	if err != nil || len(changes) != 1 || !web.Spec.SameTasks(&changes[0].Service.Spec) || changes[0].Service.Update != nil {
		t.Errorf("new credentials replace tasks: %+v, %v", changes, err)
	}
}
