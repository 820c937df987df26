package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
)

// postgres returns a service of a compose file, with its files in source.
func postgres(name, source string, keys ...string) string {
	keys = append(keys, fmt.Sprintf("volumes: ['%s:/var/lib/postgresql/data']", source))
	if !strings.HasPrefix(keys[0], "image") {
		keys = append(keys, "image: 'postgres:17'")
	}
	return name + ": {" + strings.Join(keys, ", ") + "}"
}

func replicas(n int) string { return fmt.Sprintf("deploy: {replicas: %d}", n) }

const onShare = "driver_opts: {type: nfs, o: addr=192.0.2.9, device: ':/db'}"

// databases returns the deploy of these services. The nodes have /mnt/db on a network file system.
func (c *cluster) databases(services ...string) change.Deploy {
	c.t.Helper()
	d := c.file("services: {" + strings.Join(services, ", ") + "}\nvolumes: {data: {}, nfs: {" + onShare + "}, " +
		"many: {name: shop_nfs, x-orch: {writers: many}, " + onShare + "}, manydata: {name: shop_data, x-orch: {writers: many}}, " +
		"slots: {name: 'db{{.Task.Slot}}'}, oneshare: {name: 'nfs{{.Task.Slot}}', " + onShare + "}}")
	d.Paths = database.Paths{"/mnt/db": true, "/mnt/db{{.Task.Slot}}": true, "/srv/db": false}
	return d
}

// mirror makes shop_data a mirror on n1.
func mirror(p *change.Plan) error {
	m := &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}}
	m.Primary.Node = "n1"
	put, err := api.Mirrors.Put(p.After(), "shop_data", m)
	p.Add(put...)
	return err
}

func scaleDB(n int) change.Edit {
	return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_db": n}}}
}

// refusal returns the first sentence of the refusal of edits; "" if they are accepted.
func (c *cluster) refusal(edits ...change.Edit) string {
	if _, err := c.plan(edits...); err != nil {
		first, _, _ := strings.Cut(err.Error(), ": two servers on one directory destroy the data")
		return first
	}
	return ""
}

// forbidSharing fails the test if a task starts while another one has the same mount: on any node, or on its own.
func (c *cluster) forbidSharing(onAnyNode bool) {
	c.started = func(t *api.Task) {
		for _, o := range c.running {
			if o.Spec.Mounts[0].Source == t.Spec.Mounts[0].Source && (onAnyNode || o.NodeID == t.NodeID) {
				c.t.Errorf("%s starts on %s while %s runs on %s", t.Name(), t.NodeID, o.Name(), o.NodeID)
			}
		}
	}
}

// live describes the tasks that have not ended.
func (c *cluster) live() (tasks []string) {
	for _, t := range c.snap().Tasks {
		switch {
		case t.Status.State == api.TaskPending:
			tasks = append(tasks, fmt.Sprintf("%s.%d waits: %s", t.ServiceName, t.Slot, t.Reason))
		case !t.Status.State.Terminal():
			tasks = append(tasks, fmt.Sprintf("%s.%d %s on %s", t.ServiceName, t.Slot, t.Spec.Image, t.NodeID))
		}
	}
	slices.Sort(tasks)
	return tasks
}

func (c *cluster) wantLive(want ...string) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.live()); diff != "" {
		c.t.Errorf("tasks (-want +got):\n%s", diff)
	}
}

// asOfOlderVersion changes shop_db without the checks of a plan.
func (c *cluster) asOfOlderVersion(edit func(*api.Service)) {
	svc := *c.snap().ServiceByName("shop_db")
	edit(&svc)
	c.commit(api.Change{Service: &svc})
	c.settle()
}

func warned(plan *api.Plan, text string) bool {
	return slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, text) })
}

func TestDeployOfTwoServers(t *testing.T) {
	const (
		onN1   = "placement: {constraints: [node.hostname==n1]}"
		onN2   = "placement: {constraints: [node.hostname==n2]}"
		twice  = "service shop_db would run 2 database servers on "
		both   = "services shop_db and shop_pg would both run a database server on "
		shared = ", which all nodes share"
	)
	subpath := func(name, dir string) string {
		return name + ": {image: postgres, volumes: [{type: volume, source: data, target: /var/lib/postgresql/data, volume: {subpath: " + dir + "}}]}"
	}
	for name, tt := range map[string]struct {
		services []string
		want     string
	}{
		"a shared volume":              {[]string{postgres("db", "nfs", replicas(2))}, twice + "the volume shop_nfs" + shared},
		"two names for one share":      {[]string{postgres("db", "oneshare", replicas(2))}, twice + "the volume nfs1" + shared},
		"a path on a share":            {[]string{postgres("db", "/mnt/db", replicas(2))}, twice + "the path /mnt/db" + shared},
		"global on a share":            {[]string{postgres("db", "nfs", "deploy: {mode: global}")}, twice + "the volume shop_nfs" + shared},
		"more replicas than nodes":     {[]string{postgres("db", "data", replicas(3))}, "service shop_db would run 3 database servers on the volume shop_data of its 2 nodes"},
		"a constraint":                 {[]string{postgres("db", "/srv/db", "deploy: {replicas: 2, "+onN1+"}")}, twice + "the path /srv/db of its only node"},
		"two services":                 {[]string{postgres("db", "data"), postgres("pg", "data", "image: postgis/postgis")}, both + "the volume shop_data"},
		"two services on a share":      {[]string{postgres("db", "/mnt/db", "deploy: {"+onN1+"}"), postgres("pg", "/mnt/db", "deploy: {"+onN2+"}")}, both + "the path /mnt/db"},
		"two services on one node":     {[]string{postgres("db", "/srv/db", "deploy: {"+onN1+"}"), postgres("pg", "/srv/db", "deploy: {"+onN1+"}")}, both + "the path /srv/db"},
		"a node each":                  {[]string{postgres("db", "data", replicas(2))}, ""},
		"global":                       {[]string{postgres("db", "/srv/db", "deploy: {mode: global}")}, ""},
		"one replica on each node":     {[]string{postgres("db", "data", "deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}")}, ""},
		"a volume each":                {[]string{postgres("db", "slots", replicas(5))}, ""},
		"a path each":                  {[]string{postgres("db", "/mnt/db{{.Task.Slot}}", replicas(5))}, ""},
		"PGDATA for each":              {[]string{postgres("db", "nfs", replicas(5), "environment: {PGDATA: '/var/lib/postgresql/data/{{.Task.Slot}}'}")}, ""},
		"anonymous volumes":            {[]string{"db: {image: postgres, volumes: [/var/lib/postgresql/data], " + replicas(5) + "}"}, ""},
		"many writers":                 {[]string{postgres("db", "many", replicas(2))}, ""},
		"many writers of a path":       {[]string{postgres("db", "/mnt/db", "deploy: {replicas: 2, labels: {orch.writers: many}}")}, ""},
		"a subpath each":               {[]string{subpath("db", "a"), subpath("pg", "b")}, ""},
		"two services on their nodes":  {[]string{postgres("db", "/srv/db", "deploy: {"+onN1+"}"), postgres("pg", "/srv/db", "deploy: {"+onN2+"}")}, ""},
		"a tool with a command":        {[]string{postgres("db", "data"), postgres("pg", "data", "command: pg_dumpall -U postgres")}, ""},
		"a tool with an image its own": {[]string{postgres("db", "data"), postgres("pg", "data", "image: pgbackrest")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			if got := c.refusal(c.databases(tt.services...)); got != tt.want {
				t.Errorf("got the refusal %q, want %q", got, tt.want)
			}
		})
	}
}

func TestSecondServerOnAMirror(t *testing.T) {
	const want = "service shop_db would run 2 database servers on the volume shop_data, which is mirrored and has one content"
	c := newCluster(t, 3, 1)
	if got := c.refusal(c.databases(postgres("db", "data", replicas(2))), change.Func(mirror)); got != want {
		t.Errorf("the first deploy: %q", got)
	}
	c.do(c.databases(postgres("db", "data")), change.Func(mirror))
	for name, edit := range map[string]change.Edit{
		"deploy": c.databases(postgres("db", "data", replicas(2))),
		"scale":  scaleDB(2),
		"update": change.Update{UpdateRequest: &api.UpdateRequest{Service: "shop_db", Replicas: new(2)}},
	} {
		if got := c.refusal(edit); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// Scaling asks no node, and the deploy has noted the path.
func TestScaleOnASharedPath(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.do(c.databases(postgres("db", "/mnt/db", "x-orch: {singleton: false}")))
	if got := c.refusal(scaleDB(2)); !strings.Contains(got, "2 database servers on the path /mnt/db") {
		t.Errorf("got the refusal %q", got)
	}
}

func TestOtherReplicasOnAMirrorGetOneWarning(t *testing.T) {
	const text = "write to the same files in the mirrored volume shop_data"
	c := newCluster(t, 3, 1)
	got := []bool{
		warned(c.do(c.databases("db: {image: redis, volumes: ['data:/data']}"), change.Func(mirror)), text),
		warned(c.do(scaleDB(2)), text),
		warned(c.do(scaleDB(3)), text),
		warned(c.do(c.databases("db: {image: 'redis:8', volumes: ['data:/data'], "+replicas(2)+"}")), text),
		warned(c.do(scaleDB(1)), text),
		warned(c.do(c.databases("db: {image: 'redis:8', volumes: ['manydata:/data'], "+replicas(2)+"}")), text),
	}
	if diff := cmp.Diff([]bool{false, true, false, false, false, false}, got); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

func TestRollbackToTwoServers(t *testing.T) {
	const conflict = "service shop_db would run 2 database servers on the volume shop_nfs, which all nodes share"
	start := func() *cluster {
		c := newCluster(t, 3, 1)
		c.do(c.databases(postgres("db", "many", replicas(2))))
		return c
	}
	c := start()
	c.do(c.databases(postgres("db", "nfs", "image: 'postgres:18'")))
	if got := c.refusal(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}}); got != conflict {
		t.Errorf("got the refusal %q", got)
	}

	c = start()
	c.broken = "postgres:18"
	c.do(c.databases(postgres("db", "nfs", "image: 'postgres:18'", "deploy: {update_config: {failure_action: rollback}, restart_policy: {max_attempts: 1}}")))
	if u := c.snap().ServiceByName("shop_db").Update; u.State != api.UpdatePaused || !strings.HasSuffix(u.Message, "it is not rolled back, because "+conflict) {
		t.Errorf("the failed update is %s: %s", u.State, u.Message)
	}
}

func TestSuccessorOfAServerWaits(t *testing.T) {
	const first = "x-orch: {singleton: false}, deploy: {update_config: {order: start-first}}"
	for _, source := range []string{"nfs", "/mnt/db", "/srv/db"} {
		for seed := range uint64(5) {
			nodes := 3
			if source == "/srv/db" {
				nodes = 1
			}
			c := newCluster(t, nodes, seed)
			c.forbidSharing(true)
			c.do(c.databases(postgres("db", source, first)))
			if plan := c.do(c.databases(postgres("db", source, "image: 'postgres:18'", first))); !warned(plan, "is updated stop-first, not start-first") {
				t.Errorf("%s: the update warns: %q", source, plan.Warnings)
			}
			renamed := c.databases(postgres("pg", source, "image: shop-pg", first))
			if got := c.refusal(renamed); !strings.Contains(got, "would both run a database server") {
				t.Errorf("%s: without --prune: %q", source, got)
			}
			renamed.Prune = true
			c.do(renamed)
			for _, task := range c.running {
				if nodes > 1 {
					c.do(availability(string(task.NodeID), api.AvailabilityDrain))
					break
				}
			}
			if tasks := c.live(); len(tasks) != 1 || !strings.HasPrefix(tasks[0], "shop_pg.1 shop-pg on") {
				t.Errorf("%s: the tasks are %q", source, tasks)
			}
		}
	}
}

func TestReplicaOfALostNodeStaysAwayFromItsSibling(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.forbidSharing(false)
	file := c.databases(postgres("db", "/srv/db", replicas(2)))
	c.do(file)
	c.changeNode("n2", func(n *api.Node) { n.State = api.NodeDown })
	c.settle()
	c.do(file) // is not refused
	c.wantLive("shop_db.1 postgres:17 on n1",
		"shop_db.2 waits: no suitable node: 1 not ready, 1 would give it the path /srv/db, which a database server of shop_db already has")

	clear(c.running)
	c.changeNode("n2", func(n *api.Node) { n.State = api.NodeReady })
	c.settle()
	c.do(c.databases(postgres("db", "/srv/db", "image: 'postgres:18'", replicas(2))))
	c.wantLive("shop_db.1 postgres:18 on n1", "shop_db.2 postgres:18 on n2")

	if plan := c.do(availability("n2", api.AvailabilityDrain)); !warned(plan, "shop_db.2 keeps running") {
		t.Errorf("the drain warns: %q", plan.Warnings)
	}
}

func TestServersThatShareAlready(t *testing.T) {
	for _, tt := range []struct {
		source, allowed string
		nodes           int
	}{{"data", "manydata", 1}, {"nfs", "many", 2}} {
		c := newCluster(t, tt.nodes, 1)
		c.do(c.databases(postgres("db", tt.allowed, replicas(2))))
		if got := c.refusal(c.databases(postgres("db", tt.source, replicas(2)))); got == "" {
			t.Error("the file may drop writers: many")
		}
		c.asOfOlderVersion(func(svc *api.Service) { svc.Spec.ManyWriters = nil })

		why := "shop_db.1 and shop_db.2 both run a database server on the volume shop_" + tt.source + ", which destroys the data"
		if plan := c.do(c.databases(postgres("db", tt.source, "image: 'postgres:18'", replicas(2)))); !warned(plan, why) {
			t.Errorf("the update warns: %q", plan.Warnings)
		}
		if tasks := c.live(); strings.Count(fmt.Sprint(tasks), "postgres:18") != 2 {
			t.Errorf("after the update: %q", tasks)
		}
		if got := c.refusal(scaleDB(3)); got == "" {
			t.Error("a third server is accepted")
		}
		problems := features.Problems(c.snap(), c.now)
		if len(problems) != 1 || problems[0].Code != api.ProblemDatabaseShared || problems[0].Why != why || !strings.HasPrefix(problems[0].Do, "`orch service scale shop_db=1`") {
			t.Errorf("got the problems %+v", problems)
		}

		plan := c.do(scaleDB(1))
		isShared := func(p api.Problem) bool { return p.Code == api.ProblemDatabaseShared }
		if problems := features.Problems(c.snap(), c.now); slices.ContainsFunc(problems, isShared) || warned(plan, why) || len(c.live()) != 1 {
			t.Errorf("after the advice: %+v, %q, %q", problems, plan.Warnings, c.live())
		}
		if got := c.refusal(scaleDB(2)); got == "" {
			t.Error("the second server may come back")
		}
	}
}

func TestServersAreNotRebalanced(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.do(availability("n2", api.AvailabilityPause))
	c.do(c.databases(postgres("db", "/srv/db{{.Task.Slot}}", replicas(2)), "web: {image: web, "+replicas(2)+"}"))
	c.do(availability("n2", api.AvailabilityActive))
	tasks := strings.Join(c.live(), "; ")
	if strings.Contains(tasks, "postgres:17 on n2") || !strings.Contains(tasks, "web on n2") {
		t.Errorf("the tasks are %s", tasks)
	}
}

func TestDatabaseGetsAnotherDirectory(t *testing.T) {
	for _, tt := range []struct{ before, after, want string }{
		{postgres("db", "data"), postgres("db", "data", "environment: {PGDATA: /var/lib/postgresql/data/pgdata}"), "shop_data/pgdata instead of shop_data."},
		{postgres("db", "/v1/pg"), postgres("db", "/v2/pg"), "/v2/pg instead of /v1/pg."},
		{postgres("db", "data"), postgres("db", "slots"), "db1 instead of shop_data."},
		{postgres("db", "data"), postgres("db", "data", "environment: {PGDATA: /var/lib/postgresql/data}"), ""},
		{postgres("db", "data"), postgres("db", "data", "image: 'postgres:17.1'"), ""},
	} {
		c := newCluster(t, 1, 1)
		c.do(c.databases(tt.before))
		_, got, warns := strings.Cut(strings.Join(c.do(c.databases(tt.after)).Warnings, "\n"), "another directory for its database, ")
		if warns != (tt.want != "") || !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: the warning has %q, want %q", tt.after, got, tt.want)
		}
	}
}
