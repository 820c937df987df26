package network

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// Removed services keep their names and virtual IPs, but not their published ports.
func TestDeparting(t *testing.T) {
	before := blog()
	for _, svc := range before.Services {
		svc.Meta.Modified = 1 // stored
	}
	before.Services["web"].Spec.DependsOn = []api.Dependency{{Service: "blog_db"}}
	after := before.With(before.InStopOrder([]api.Change{
		{Service: before.Services["web"], Delete: true}, {Service: before.Services["db"], Delete: true},
	}))
	if diff := cmp.Diff(Names(before, "a").Names, Names(after, "a").Names, byValue); diff != "" {
		t.Errorf("names (-before +after):\n%s", diff)
	}
	virtual := slices.DeleteFunc(Plan(before, "a", nil, nil).Frontends, func(f api.Frontend) bool { return f.Port != 0 })
	if diff := cmp.Diff(virtual, Plan(after, "a", nil, nil).Frontends, byValue); diff != "" || len(virtual) != 2 {
		t.Errorf("frontends (-want +got):\n%s", diff)
	}

	// After a new deploy, only the old tasks of web find the old db.
	again := after.With([]api.Change{{Service: &api.Service{ID: "db2", VIP: ip("10.128.0.9"), Spec: before.Services["db"].Spec}}})
	z := Names(again, "a")
	for name, want := range map[string]api.ServiceID{"db": "db2", "blog_db": "db2", z.Clients[ip("10.128.0.12")].Links["db"]: "db"} {
		if got := z.Names[1][name]; len(got) != 1 || got[0].Service != want {
			t.Errorf("%q stands for %v, want %s", name, got, want)
		}
	}
}
