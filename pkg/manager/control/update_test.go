package control

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A singleton cannot have more than one replica.
func TestSingletonIsNotScaled(t *testing.T) {
	s, ctx := newSite(t), deadline(t)
	db := spec("blog_db")
	db.Replicas, db.Task.Singleton = 1, true
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "db", Stack: "blog", Spec: db}}}))
	_, scaled := s.Services.Scale(ctx, &api.ScaleRequest{Replicas: map[string]int{"blog_db": 2}})
	_, updated := s.Services.Update(ctx, &api.UpdateRequest{Service: "blog_db", Replicas: new(2)})
	for _, err := range []error{scaled, updated} {
		if api.CodeOf(err) != api.CodeInvalid || s.Replica.Snapshot().Services["db"].Spec.Replicas != 1 {
			t.Errorf("scaled to 2: %v", err)
		}
	}
	for _, n := range []int{0, 1} {
		if _, err := s.Services.Scale(ctx, &api.ScaleRequest{Replicas: map[string]int{"blog_db": n}}); err != nil {
			t.Errorf("scaled to %d: %v", n, err)
		}
	}
}
