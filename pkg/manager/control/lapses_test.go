package control

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// withUploads returns the deploy of a service with a volume.
func withUploads(volume string) *api.DeployRequest {
	web := spec("blog_web")
	web.Replicas = 1
	web.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: volume, Target: "/uploads"}}
	return &api.DeployRequest{Stack: "blog", Resolve: api.ResolveNever, Services: []api.ServiceSpec{web}, Networks: []api.NetworkSpec{{Name: "blog_default"}}}
}

// The refusal and the consent both pass a manager that is not the leader.
func TestLapseIsRefusedUntilAccepted(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2)
	follower := g.followers(t)[0]
	deploy := func(ctx context.Context, volume string) error {
		_, err := rpc.Do(ctx, follower.client, api.CallDeploy, withUploads(volume))
		return err
	}
	if err := deploy(deadline(t), "uploads"); err != nil {
		t.Fatal(err)
	}
	open := api.Unaccepted(deploy(deadline(t), "upolads"))
	if !slices.Equal(open, []api.LapseID{"empty:blog_web"}) {
		t.Fatalf("the refusal names %q", open)
	}
	plan, err := rpc.Do(deadline(t), follower.client, api.CallPlan, &api.PlanRequest{Deploy: withUploads("upolads")})
	if err != nil || !slices.Equal(plan.Accept, open) {
		t.Fatalf("the refused deploy has changed the service, or its plan is not refused: %+v, %v", plan, err)
	}
	if err := deploy(api.Accept(deadline(t), open...), "upolads"); err != nil {
		t.Errorf("the accepted deploy: %v", err)
	}
}

func TestCommandLineOf06IsToldToUpgrade(t *testing.T) {
	s := newSite(t)
	old := rpc.NewHandlerClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Orch-Protocol")
		r.Header.Set("Orch-Forwarded", "1")
		s.ServeHTTP(w, r)
	}))
	ctx := rpc.WithCaller(deadline(t), rpc.Caller{Local: true})
	if _, err := rpc.Do(ctx, old, api.CallDeploy, withUploads("uploads")); err != nil {
		t.Fatal(err)
	}
	_, err := rpc.Do(ctx, old, api.CallDeploy, withUploads("upolads"))
	wantConflict(t, err, "--accept empty:blog_web", api.CannotAccept06)
}
