package control

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A user cannot choose the name in events and releases.
func TestAuthorOfAUser(t *testing.T) {
	s := newSite(t)
	client := s.client(must(s.addUser(t, api.AddUserRequest{Name: "alice", Role: api.UserAdmin})))
	before := s.Replica.Index()
	claimed := api.WithAuthor(deadline(t), api.Author{User: "bob", From: "elsewhere"})
	must(rpc.Do(claimed, client.Client, api.CallDeploy, &api.DeployRequest{Stack: "shop", Resolve: api.ResolveNever, Services: []api.ServiceSpec{spec("shop_web")}}))
	must(rpc.Do(claimed, client.Client, api.CallCreateFile, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "key", Data: []byte("x")}}))

	got := make(map[string]api.Author)
	ctx, enough := context.WithCancel(deadline(t))
	defer enough()
	s.Observe.Events(ctx, &api.EventsRequest{After: before}, func(told *api.Events) error {
		for _, e := range told.Events {
			if e.Kind != api.KindNode {
				got[string(e.Kind)+" "+e.Name+" "+e.What] = e.By
			}
			if e.Kind == api.KindSecret {
				enough()
			}
		}
		return nil
	})
	got["release"] = must(rpc.Do(deadline(t), client.Client, api.CallReleases, &api.ReleasesRequest{Stack: "shop"})).Releases[0].By
	alice := api.Author{User: "alice", From: "127.0.0.1"}
	if diff := cmp.Diff(map[string]api.Author{"service shop_web created": alice, "secret key created": alice, "release": alice}, got); diff != "" {
		t.Errorf("authors (-want +got):\n%s", diff)
	}
}
