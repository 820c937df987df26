package change

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
)

var t0 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

var comparable = cmpopts.EquateComparable(netip.Addr{})

// ids returns a function that returns id1, id2, ...
func ids() func() string {
	n := 0
	return func() string { n++; return fmt.Sprintf("id%d", n) }
}

func spec(name string, published ...uint16) api.ServiceSpec {
	s := api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 2, Task: api.TaskSpec{Image: "i:1"}}
	for _, p := range published {
		s.Ports = append(s.Ports, api.Port{Published: p, Target: 80, Protocol: api.TCP})
	}
	return s
}

// state returns a cluster with a stack "blog" that has one service, "blog_web", on port 8080.
func state() *api.Snapshot {
	web := &api.Service{ID: "web", Stack: "blog", Spec: spec("blog_web", 8080), SpecVersion: 5, Meta: api.Meta{Created: 5, Modified: 5}}
	web.Ports = web.Spec.Ports
	return &api.Snapshot{
		Index:    9,
		Cluster:  &api.Cluster{ID: "c", Pool: api.DefaultPool, WorkerToken: "w", ManagerToken: "m", GossipKey: []byte("k"), Authority: api.Authority{Key: []byte("a")}},
		Services: map[api.ServiceID]*api.Service{"web": web},
		Networks: map[api.NetworkID]*api.Network{"net": {ID: "net", Name: "blog_default", Stack: "blog", Number: 1, Meta: api.Meta{Modified: 4}}},
	}
}

func describe(changes []api.Change) (out []string) {
	for _, c := range changes {
		verb := "put"
		if c.Delete {
			verb = "delete"
		}
		out = append(out, fmt.Sprintf("%s %s %s", verb, c.Ref().Kind, c.Ref().ID))
	}
	return out
}

// planDeploy returns the changes of a deploy, and what becomes of each service.
func planDeploy(snap *api.Snapshot, req *api.DeployRequest, newID func() string, now time.Time) (changes []api.Change, done []api.ServiceChange, err error) {
	plan, err := Make(Input{Snapshot: snap, Now: now, NewID: newID}, Deploy{DeployRequest: req})
	if err != nil {
		return nil, nil, err
	}
	for _, o := range plan.Outcomes {
		done = append(done, api.ServiceChange{Name: o.Service.Spec.Name, Action: string(o.Action)})
	}
	return plan.Changes, done, nil
}
