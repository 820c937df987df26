package change_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// lines returns a plan's consequences, one on each line. Warnings end after their first sentence.
func lines(plan *api.Plan) (out []string) {
	for _, s := range plan.Steps {
		out = append(out, fmt.Sprintf("%d %s %s on %s", s.Order, s.Verb, s.Task, s.Node))
	}
	for _, o := range plan.Outages {
		out = append(out, fmt.Sprintf("outage %s, lasting %t", o.Service, o.Lasting))
	}
	for _, v := range plan.Volumes {
		out = append(out, fmt.Sprintf("volume %s on %s: %s", v.Volume, v.Node, v.Fate))
	}
	for _, w := range plan.Waiting {
		out = append(out, fmt.Sprintf("waits %s, kept %t, volume %q", w.Task, w.Kept, w.Volume))
	}
	for _, w := range plan.Warnings {
		first, _, _ := strings.Cut(w, ". ")
		out = append(out, first)
	}
	return out
}

// stack returns a compose file with these services, and the volumes that the tests use.
func stack(services ...string) string {
	return "services: {" + strings.Join(services, ", ") + "}\nvolumes: {data: {}, other: {}, uploads: {x-orch: {writers: many}}}"
}

func TestConsequences(t *testing.T) {
	const (
		db    = "db: {image: 'db:1', volumes: ['data:/data']}"
		web   = "web: {image: 'web:1', depends_on: [db]}"
		first = "deploy: {update_config: {order: start-first}}"
	)
	deploy := func(services ...string) func(*cluster) change.Edit {
		return func(c *cluster) change.Edit {
			edit := c.file(stack(services...))
			edit.Prune = true
			return edit
		}
	}
	just := func(edit change.Edit) func(*cluster) change.Edit { return func(*cluster) change.Edit { return edit } }
	scale := func(n int) func(*cluster) change.Edit {
		return just(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_db": n}}})
	}
	for _, tt := range []struct {
		name   string
		before []string
		edit   func(*cluster) change.Edit
		want   []string
	}{
		{"nothing changes", []string{db, web}, deploy(db, web), nil},
		{"a database asks for start-first", []string{db}, deploy("db: {image: 'db:2', volumes: ['data:/data'], " + first + "}"), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n1",
			"outage shop_db, lasting false",
			"volume shop_data on n1: reused",
			"service shop_db is updated stop-first, not start-first: two tasks must not write to the volume shop_data at the same time",
		}},
		{"a volume allows many writers", []string{"db: {image: 'db:1', volumes: ['uploads:/data']}"}, deploy("db: {image: 'db:2', volumes: ['uploads:/data'], " + first + "}"), []string{
			"1 start shop_db.1 on n1",
			"2 stop shop_db.1 on n1",
			"volume shop_uploads on n1: reused",
		}},
		{"start-first with a bind mount", []string{"db: {image: 'db:1'}"},
			deploy("db: {image: 'db:1', volumes: ['/srv/db:/data', '/etc/db:/etc/db:ro', '/run/docker.sock:/run/docker.sock'], " + first + "}"), []string{
				"1 start shop_db.1 on n2",
				"2 stop shop_db.1 on n1",
				"volume /srv/db on n2: reused",
				"service shop_db is updated start-first: the old and the new task can write to /srv/db at the same time, which destroys a database",
			}},
		{"a dependency is updated first", []string{db, web}, deploy("db: {image: 'db:2', volumes: ['data:/data']}", "web: {image: 'web:2', depends_on: [db]}"), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n1",
			"3 stop shop_web.1 on n2",
			"4 start shop_web.1 on n2",
			"outage shop_db, lasting false",
			"outage shop_web, lasting false",
			"volume shop_data on n1: reused",
		}},
		{"no old version starts during a migration", []string{db, "web: {image: 'web:1'}"},
			func(c *cluster) change.Edit {
				c.do(change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_web": 0}}})
				return c.file(stack(db, "migrate: {image: 'web:2'}", "web: {image: 'web:2', depends_on: {migrate: {condition: service_completed_successfully}}}"))
			}, []string{
				"1 start shop_migrate.1 on n2",
				"2 start shop_web.1 on n2",
			}},
		{"no node fits an update", []string{db},
			deploy("db: {image: 'db:1', volumes: ['data:/data'], deploy: {resources: {reservations: {memory: 100G}}, update_config: {failure_action: rollback}}}"), []string{
				"service shop_db: the update cannot succeed, and will be rolled back: failed in 1 of 1 slots: shop_db.1 on n1 keeps running, because its next task would find no suitable node: 2 without the volume shop_data, which is on n1, 1 without 102400 MiB of memory to reserve",
			}},
		{"no node fits a new service", []string{db}, deploy(db, "web: {image: 'web:1', deploy: {placement: {constraints: [node.labels.gpu==yes]}}}"), []string{
			"waits shop_web.1, kept false, volume \"\"",
			"service shop_web: shop_web.1 cannot start: no suitable node: 3 do not satisfy node.labels.gpu==yes",
		}},
		{"replicas get copies", []string{db}, scale(4), []string{
			"1 start shop_db.2 on n2",
			"1 start shop_db.3 on n3",
			"1 start shop_db.4 on n1",
			"volume shop_data on n1: reused",
			"volume shop_data on n2: empty",
			"volume shop_data on n3: empty",
			"volume shop_data is split: a task of shop_db gets an empty copy of it on n2",
		}},
		{"replicas on one node share", []string{"db: {image: 'db:1', volumes: ['data:/data'], deploy: {placement: {constraints: [node.hostname==n2]}}}"}, scale(2), []string{
			"1 start shop_db.2 on n2",
			"volume shop_data on n2: reused",
		}},
		{"scaling down leaves a copy", []string{"db: {image: 'db:1', volumes: ['data:/data'], deploy: {replicas: 2}}"}, scale(1), []string{
			"1 stop shop_db.2 on n2",
			"volume shop_data on n2: left",
			"service shop_db: the data of volume shop_data stays on n2, where no task uses it any more",
		}},
		{"scaling to 0", []string{db}, scale(0), []string{
			"1 stop shop_db.1 on n1",
			"outage shop_db, lasting true",
			"volume shop_data on n1: left",
		}},
		{"a volume is renamed", []string{db}, deploy("db: {image: 'db:1', volumes: ['other:/data']}"), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n1",
			"outage shop_db, lasting false",
			"volume shop_data on n1: left",
			"volume shop_other on n1: empty",
			"service shop_db gets shop_other instead of shop_data at /data",
		}},
		{"a service is renamed", []string{db}, deploy("pg: {image: 'db:1', volumes: ['data:/data']}"), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_pg.1 on n1",
			"outage shop_db, lasting true",
			"volume shop_data on n1: reused",
		}},
		{"a drain stops a database last", []string{db, "web: {image: 'web:1', deploy: {mode: global}}"}, just(availability("n1", api.AvailabilityDrain)), []string{
			"1 stop shop_web.n1 on n1",
			"2 stop shop_db.1 on n1",
			"outage shop_db, lasting true",
			"volume shop_data on n1: left",
			"waits shop_db.1, kept false, volume \"shop_data\"",
			"service shop_db will be down: shop_db.1 can run only on n1, which has the volume shop_data (no suitable node: 1 drained, 2 without the volume shop_data, which is on n1)",
		}},
		{"a drain leaves anonymous volumes", []string{"db: {image: 'db:1', volumes: [/data]}"}, just(availability("n1", api.AvailabilityDrain)), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n2",
			"outage shop_db, lasting false",
			"volume /data on n1: left",
			"service shop_db: its data in the anonymous volume /data stays on n1, where no task uses it any more; new tasks start without it",
			"service shop_db has no serving task while it moves",
		}},
		{"a service with data becomes global", []string{db}, deploy("db: {image: 'db:1', volumes: ['data:/data'], deploy: {mode: global}}"), []string{
			"1 start shop_db.n2 on n2",
			"1 start shop_db.n3 on n3",
			"2 stop shop_db.1 on n1",
			"3 start shop_db.n1 on n1",
			"volume shop_data on n1: reused",
			"volume shop_data on n2: empty",
			"volume shop_data on n3: empty",
		}},
		{"a drain cannot move a task", []string{"web: {image: 'web:1', deploy: {placement: {constraints: [node.hostname==n1]}}}"}, just(availability("n1", api.AvailabilityDrain)), []string{
			"waits shop_web.1, kept true, volume \"\"",
			"service shop_web: shop_web.1 keeps running, because its next task would find no suitable node: 1 drained, 2 do not satisfy node.hostname==n1",
		}},
		{"an update leaves anonymous volumes", []string{"db: {image: 'db:1', volumes: [/data]}"},
			deploy("db: {image: 'db:1', volumes: [/data], deploy: {placement: {constraints: [node.hostname==n2]}}}"), []string{
				"1 stop shop_db.1 on n1",
				"2 start shop_db.1 on n2",
				"outage shop_db, lasting false",
				"volume /data on n1: left",
				"service shop_db: its data in the anonymous volume /data stays on n1, where no task uses it any more; new tasks start without it",
			}},
		{"an update keeps anonymous volumes", []string{"db: {image: 'db:1', volumes: [/data]}"}, deploy("db: {image: 'db:2', volumes: [/data]}"), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n1",
			"outage shop_db, lasting false",
			"volume /data on n1: reused",
			"service shop_db keeps data in anonymous volumes (/data): a task that moves to another node starts with empty ones; declare a named volume for data that you need",
		}},
		{"an anonymous volume gets a name", []string{"db: {image: 'db:1', volumes: [/data]}"}, deploy(db), []string{
			"1 stop shop_db.1 on n1",
			"2 start shop_db.1 on n1",
			"outage shop_db, lasting false",
			"volume shop_data on n1: reused",
			"volume shop_data gets a copy of the anonymous volume at /data on n1: its tasks stop until that is complete",
		}},
		{"a profile is not enabled", []string{db, web}, deploy(db, "web: {image: 'web:1', profiles: [rarely]}"), nil},
		{"a removal", []string{db, "web: {image: 'web:1', depends_on: [db], volumes: [/data]}"},
			just(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}), []string{
				"1 stop shop_web.1 on n2",
				"2 stop shop_db.1 on n1",
				"outage shop_db, lasting true",
				"outage shop_web, lasting true",
				"volume shop_data on n1: left",
				"volume /data on n2: left",
				"service shop_web: its data in the anonymous volume /data on n2 is removed after three days",
			}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			c.do(c.file(stack(tt.before...)))
			got := lines(c.do(tt.edit(c)))
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
