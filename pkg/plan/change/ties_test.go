package change_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Each case has one reason why a service that the plan does not change matters. Random commands seldom find these.
func TestServicesThatAreNoBystanders(t *testing.T) {
	const (
		web      = "web: {image: 'web:V'}"
		onN1     = "placement: {constraints: [node.hostname==n1]}"
		onN3     = "placement: {constraints: [node.hostname==n3]}"
		postgres = "db: {image: postgres, volumes: ['/srv/db:/var/lib/postgresql/data']}"
	)
	commit := func(w *town, changes ...api.Change) { w.Snapshot = store.After(w.Snapshot, changes) }
	taskOf := func(w *town, name string) api.Task {
		return *find.Tasks(w.Snapshot, w.Snapshot.ServiceByName(name).ID)[0]
	}
	tests := map[string]struct {
		other, shop string // the services of two stacks; V is 1, and then 2 in the plan
		next        string // replaces shop in the plan
		then        func(*town)
	}{
		"room":       {other: "big: {image: app, deploy: {mode: global, resources: {reservations: {memory: 10G}}}}", shop: "web: {image: app, deploy: {resources: {reservations: {memory: 1G}}}}", next: "web: {image: app, deploy: {resources: {reservations: {memory: 10G}}}}"},
		"dependency": {shop: "db: {image: db}, web: {image: 'web:V', depends_on: [db]}"},
		"migration":  {shop: "up: {image: 'up:V', restart: 'no'}, web: {image: web, depends_on: {up: {condition: service_completed_successfully}}}"},
		"sidecar":    {shop: web + ", side: {image: side, network_mode: 'service:web'}"},
		"front door": {other: "site: {image: app, x-orch: {http: 'example.com:80'}}", shop: web},
		"volume":     {other: "db: {image: db, volumes: ['common:/data'], deploy: {" + onN3 + "}}", shop: web, next: "web: {image: web, volumes: ['common:/data']}"},
		"template":   {other: "db: {image: db, volumes: ['common:/data'], deploy: {" + onN3 + "}}", shop: web, next: "web: {image: web, volumes: ['slots:/data']}"},
		"path": {other: postgres, shop: web + ", " + strings.Replace(postgres, "]}", "], deploy: {replicas: 0}}", 1), then: func(w *town) {
			db := *w.Snapshot.ServiceByName("shop_db")
			db.Spec.Replicas = 3 // a deploy refuses that, but an older version did not
			commit(w, api.Change{Service: &db})
		}, next: "web: {image: 'web:2'}, " + strings.Replace(postgres, "]}", "], deploy: {replicas: 3}}", 1)},
		"mirror": {other: "db: {image: db, volumes: ['mirror:/data']}", shop: web, then: func(w *town) {
			m, _ := api.Mirrors.Get(w.Snapshot, "other_mirror")
			m.Faults = map[api.NodeID]api.MirrorFault{m.Primary.Node: {At: w.Now}}
			changes, _ := api.Mirrors.Put(w.Snapshot, m.Volume, m)
			commit(w, changes...)
		}},
		"crowded mirror": {
			shop: "db: {image: db, volumes: ['mirror:/data']}",
			next: "db: {image: db, volumes: ['mirror:/data'], deploy: {resources: {reservations: {memory: 10G}}}}",
			then: func(w *town) {
				w.finish(w.mustPlan(w.deploy("shop", fileOf("db: {image: db, volumes: ['mirror:/data'], deploy: {replicas: 0}}"))).Changes)
				w.finish(w.mustPlan(w.deploy("other", fileOf("big: {image: app, deploy: {"+onN1+", resources: {reservations: {memory: 10G}}}}"))).Changes)
			},
		},
		"missing image": {other: "a: {image: 'web:2', deploy: {" + onN3 + "}}", shop: web, next: "web: {image: 'web:2', deploy: {mode: global}}", then: func(w *town) {
			task := taskOf(w, "other_a")
			task.ID, task.Meta, task.Desired, task.Endpoint.State, task.EndedAt = "rejected", api.Meta{}, api.DesiredRemove, api.EndpointGone, w.Now
			task.Status = api.TaskStatus{State: api.TaskRejected, NoImage: true, Removed: true}
			commit(w, api.Change{Task: &task})
		}},
		"failed task": {other: "a: {image: app}", shop: web, then: func(w *town) {
			task := taskOf(w, "other_a")
			task.Status.State = api.TaskFailed
			commit(w, api.Change{Task: &task})
		}},
		"returned node": {other: "a: {image: app, deploy: {replicas: 3, " + onN3 + "}}", shop: web, then: func(w *town) {
			w.finish(w.mustPlan(w.deploy("other", fileOf("a: {image: app, deploy: {replicas: 3}}"))).Changes)
			n := *w.Snapshot.Nodes["n2"]
			n.Rebalance = true
			commit(w, api.Change{Node: &n})
		}},
		"full pool": {other: "a: {image: app, deploy: {replicas: 6}}", shop: "web: {image: app, deploy: {replicas: V}}", next: "web: {image: app, deploy: {replicas: 5}}"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := newTown(t, 3, 1)
			if name == "full pool" {
				small := *w.Snapshot.Cluster
				small.Pool = "10.0.0.0/28"
				commit(w, api.Change{Cluster: &small})
			}
			w.finish(w.mustPlan(w.deploy("idle", fileOf("a: {image: app, deploy: {replicas: 0}}"))).Changes) // a bystander in all cases
			if tt.other != "" {
				w.finish(w.mustPlan(w.deploy("other", fileOf(tt.other))).Changes)
			}
			w.finish(w.mustPlan(w.deploy("shop", fileOf(strings.ReplaceAll(tt.shop, "V", "1")))).Changes)
			if tt.then != nil {
				tt.then(w)
			}
			if tt.next == "" {
				tt.next = strings.ReplaceAll(tt.shop, "V", "2")
			}
			part, whole, _ := w.mustPlan(w.deploy("shop", fileOf(tt.next))).RehearseBoth()
			if diff := cmp.Diff(whole, part); diff != "" {
				t.Errorf("the rehearsals differ (-whole +part):\n%s", diff)
			}
		})
	}
}

func fileOf(services string) string { return "services: {" + services + "}\n" + townVolumes }
