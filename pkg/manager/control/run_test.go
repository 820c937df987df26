package control

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A task of `orch run` knows its original service's stack, but is not in it: a deploy with --prune would
// remove it.
func TestRunRemembersTheStack(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web")}}}))
	opened := must(s.Services.Run(ctx, &api.RunTaskRequest{Service: "blog_web"}))
	if svc := s.Replica.Snapshot().Services[opened.ID]; svc.Stack != "" || svc.Spec.Task.Attended.Stack != "blog" {
		t.Errorf("stack %q, original stack %q", svc.Stack, svc.Spec.Task.Attended.Stack)
	}
}
