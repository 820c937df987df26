package change_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
)

const (
	becomes = "service shop_db runs as a singleton"
)

func (c *cluster) isSingleton() bool { return c.snap().ServiceByName("shop_db").Spec.Task.Singleton }

func TestDatabaseBecomesASingleton(t *testing.T) {
	const onN1 = "deploy: {placement: {constraints: [node.hostname==n1]}}"
	for name, tt := range map[string]struct {
		service   string
		singleton bool
		warning   string
	}{
		"a shared volume":       {postgres("db", "nfs"), true, becomes},
		"a path on a share":     {postgres("db", "/mnt/db"), true, becomes},
		"a local path":          {postgres("db", "/srv/db"), false, ""},
		"an unknown path":       {postgres("db", "/other"), false, ""},
		"a path on one node":    {postgres("db", "/srv/db", onN1), false, ""},
		"a share on one node":   {postgres("db", "nfs", onN1), false, ""},
		"a local volume":        {postgres("db", "data"), false, ""},
		"a second local volume": {"db: {image: mysql, volumes: ['nfs:/var/lib/mysql', 'data:/logs']}", false, ""},
		"singleton: false":      {postgres("db", "nfs", "x-orch: {singleton: false}"), false, ""},
		"singleton: true":       {postgres("db", "/srv/db", "x-orch: {singleton: true}"), true, ""},
		"many writers":          {postgres("db", "many"), false, ""},
		"two replicas":          {postgres("db", "/mnt/db{{.Task.Slot}}", replicas(2)), false, ""},
		"another program":       {"db: {image: nginx, volumes: ['nfs:/srv']}", false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			warnings := strings.Join(c.do(c.databases(tt.service)).Warnings, "\n")
			if c.isSingleton() != tt.singleton || (warnings == "") != (tt.warning == "") || !strings.Contains(warnings, tt.warning) {
				t.Errorf("singleton: %t; warnings: %s", c.isSingleton(), warnings)
			}
			if tt.warning == becomes && !strings.Contains(warnings, "Without a quorum of managers, the database stops") {
				t.Errorf("the warning lacks the cost: %s", warnings)
			}
		})
	}
}

func TestSingletonOutlastsItsNodes(t *testing.T) {
	c := newCluster(t, 2, 1)
	file := c.databases(postgres("db", "/mnt/db"))
	c.do(file)
	again := func(when string) {
		t.Helper()
		plan, err := c.plan(file)
		if err != nil {
			t.Fatal(err)
		}
		if warnings := plan.Consequences().Warnings; len(plan.Changes) > 0 || len(warnings) > 0 {
			t.Errorf("%s, the same file has %d changes and warns: %q", when, len(plan.Changes), warnings)
		}
	}
	again("at once")
	file.Paths = database.Paths{}
	c.changeNode("n2", func(n *api.Node) { n.State = api.NodeDown })
	again("while a node is down")
	c.do(change.RemoveNode{Node: "n2"})
	again("with one node")

	if c.do(c.databases(postgres("db", "/mnt/db", "x-orch: {singleton: false}"))); c.isSingleton() {
		t.Error("singleton: false has no effect")
	}
}

func TestDatabaseOfAnEarlierDeploy(t *testing.T) {
	update := func(req api.UpdateRequest) change.Edit {
		req.Service = "shop_db"
		return change.Update{UpdateRequest: &req}
	}
	for name, edit := range map[string]func(*cluster) change.Edit{
		"deploy": func(c *cluster) change.Edit { return c.databases(postgres("db", "nfs")) },
		"force":  func(*cluster) change.Edit { return update(api.UpdateRequest{Force: true}) },
	} {
		c := newCluster(t, 3, 1)
		c.forbidSharing(true)
		c.do(c.databases(postgres("db", "nfs", "x-orch: {singleton: false}")))
		if problems := features.Problems(c.snap(), c.now); len(problems) > 0 {
			t.Errorf("with singleton: false: %+v", problems)
		}
		c.asOfOlderVersion(func(svc *api.Service) { svc.Spec.Labels = nil })
		if plan := c.do(update(api.UpdateRequest{AddLabels: map[string]string{"a": "b"}})); len(plan.Steps) > 0 {
			t.Errorf("a label restarts the database: %+v", plan.Steps)
		}
		problems := features.Problems(c.snap(), c.now)
		if len(problems) != 1 || problems[0].Code != api.ProblemDatabaseUnfenced || !strings.HasPrefix(problems[0].Do, "`orch service update --force shop_db`") {
			t.Errorf("got the problems %+v", problems)
		}
		plan := c.do(edit(c))
		if problems := features.Problems(c.snap(), c.now); !c.isSingleton() || !warned(plan, becomes) || len(problems) > 0 {
			t.Errorf("after %s: singleton: %t; %q; %+v", name, c.isSingleton(), plan.Warnings, problems)
		}
	}
}

func TestSingletonWithADirectoryForEachSlotScales(t *testing.T) {
	c := newCluster(t, 3, 1)
	if c.do(c.databases(postgres("db", "/mnt/db{{.Task.Slot}}"))); !c.isSingleton() {
		t.Fatal("one replica is no singleton")
	}
	if plan := c.do(scaleDB(2)); c.isSingleton() || !warned(plan, "is no longer a singleton") || len(c.live()) != 2 {
		t.Errorf("singleton: %t; %q; %q", c.isSingleton(), plan.Warnings, c.live())
	}
}
