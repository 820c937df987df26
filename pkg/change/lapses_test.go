package change_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/database"
)

const pgData = "/var/lib/postgresql/data"

// shop returns a compose file. Its volumes "safe" and "othersafe" are "data" and "other" with backups.
func shop(services string) string {
	volumes := "data: {}, other: {}, typo: {name: shop_dtaa, external: true}, nfs: {" + onShare + "}"
	for key, name := range map[string]string{"safe": "shop_data", "othersafe": "shop_other"} {
		if strings.Contains(services, "["+key+":") {
			volumes += ", " + key + ": {name: " + name + ", x-orch: {backup: {to: offsite, every: 1h}}}"
		}
	}
	return "services: {" + services + "}\nvolumes: {" + volumes + "}"
}

func db(image, mount string, keys ...string) string {
	return "db: {" + strings.Join(append(keys, "image: '"+image+"'", "volumes: ["+mount+"]"), ", ") + "}"
}

func pg(source string, keys ...string) string { return db("postgres:17", source+":"+pgData, keys...) }

func TestLapses(t *testing.T) {
	const (
		web     = "web: {image: web}"
		ended   = "volume shop_data is no longer backed up"
		empty   = ". The database starts empty. "
		unknown = ". The database starts empty, unless its files are there"
	)
	renamed := func(service string) string { return "pg" + strings.TrimPrefix(service, "db") }
	for name, tt := range map[string]struct {
		deploys  []string // the last one is judged
		contents database.Contents
		want     []string // a part of each lapse
	}{
		"a first deploy":           {[]string{pg("data")}, nil, nil},
		"a new database":           {[]string{web, pg("data")}, nil, nil},
		"a new version":            {[]string{pg("safe"), db("postgres:17.2", "safe:"+pgData)}, nil, nil},
		"a forgotten file":         {[]string{pg("safe"), pg("data")}, nil, []string{ended}},
		"a pruned service":         {[]string{pg("safe") + ", " + web, web}, nil, []string{ended}},
		"a renamed service":        {[]string{pg("safe"), renamed(pg("safe"))}, nil, nil},
		"a renamed volume":         {[]string{pg("data"), pg("other")}, nil, []string{"shop_other instead of shop_data" + empty}},
		"both renamed":             {[]string{pg("data"), renamed(pg("other"))}, nil, []string{"shop_other instead of shop_data" + empty}},
		"renamed with backups":     {[]string{pg("safe"), pg("othersafe")}, nil, []string{ended, empty}},
		"a misspelled volume":      {[]string{pg("data"), pg("typo")}, nil, []string{"shop_dtaa instead of shop_data" + empty}},
		"a removed mount":          {[]string{pg("data"), db("postgres:17", "")}, nil, []string{"one outside any named volume instead of shop_data" + empty}},
		"a mistyped mount":         {[]string{db("own", "data:/var/lib/mysql"), db("own", "data:/var/lib/mysq")}, nil, []string{empty}},
		"a first volume":           {[]string{db("mariadb:11", ""), db("mariadb:11", "data:/var/lib/mysql")}, nil, []string{"shop_data instead of one outside any named volume" + empty}},
		"PGDATA beside the mount":  {[]string{pg("data"), pg("data", "environment: {PGDATA: /pg}")}, nil, []string{empty}},
		"the mount of version 18":  {[]string{pg("data"), db("postgres:17", "data:/var/lib/postgresql")}, nil, []string{empty}},
		"the same with PostGIS":    {[]string{db("postgis/postgis:17-3.5", "data:"+pgData), db("postgis/postgis:17-3.5", "data:/var/lib/postgresql")}, nil, []string{empty}},
		"pgvector gets version 18": {[]string{db("pgvector/pgvector:pg17", "data:"+pgData), db("pgvector/pgvector:0.8.1-pg18", "data:"+pgData)}, nil, []string{empty}},
		"the default of version 18": {[]string{
			db("postgres:18", "data:/var/lib/postgresql"), db("postgres:18", "data:/var/lib/postgresql", "environment: {PGDATA: /var/lib/postgresql/18/docker}"),
		}, nil, nil},
		"a new PGDATA": {[]string{pg("data"), pg("data", "environment: {PGDATA: "+pgData+"/pg}")},
			database.Contents{{Volume: "shop_data", Path: "pg"}: false}, []string{"shop_data/pg instead of shop_data" + empty}},
		"another directory":     {[]string{pg("/v1/pg"), pg("/v2/pg")}, database.Contents{{Path: "/v2/pg"}: false}, []string{"/v2/pg instead of /v1/pg" + empty}},
		"copied files":          {[]string{pg("/v1/pg"), pg("/v2/pg")}, database.Contents{{Path: "/v2/pg"}: true}, nil},
		"a silent node":         {[]string{pg("/v1/pg"), pg("/v2/pg")}, nil, []string{unknown}},
		"a file server":         {[]string{pg("data"), pg("nfs")}, nil, []string{unknown}},
		"the return":            {[]string{pg("safe"), pg("othersafe"), pg("safe")}, nil, nil},
		"the return to nothing": {[]string{pg("data"), pg("other"), pg("data")}, database.Contents{{Volume: "shop_data"}: false}, []string{empty}},
		"a shell for a repair":  {[]string{pg("data"), pg("data", "command: [sleep, infinity]")}, nil, nil},
		"after the repair":      {[]string{pg("data", "command: [sleep, infinity]"), pg("data")}, nil, nil},
		"a corrected Redis":     {[]string{db("redis:7", "data:/data/db"), db("redis:7", "data:/data")}, nil, nil},
		"no database":           {[]string{db("web", "data:/srv"), db("web", "other:/srv")}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1, 1)
			var last change.Deploy
			for i, services := range tt.deploys {
				if i > 0 {
					c.do(last)
				}
				last = c.file(shop(services))
				last.Prune = true
			}
			last.Contents, last.Strict = tt.contents, true
			_, refusal := c.plan(last)
			if (refusal != nil) != (tt.want != nil) {
				t.Errorf("with --strict: %v", refusal)
			}
			last.Strict = false
			plan := c.do(last)
			if !slices.EqualFunc(plan.Lapses, tt.want, strings.Contains) {
				t.Fatalf("the lapses are %q, want %q", plan.Lapses, tt.want)
			}
			if !slices.Equal(plan.Warnings[len(plan.Warnings)-len(tt.want):], plan.Lapses) {
				t.Errorf("the warnings do not end with the lapses: %q", plan.Warnings)
			}
			last.Strict = true
			if _, err := c.plan(last); err != nil {
				t.Errorf("the next deploy is refused: %v", err)
			}
		})
	}
}

// The advice returns to the old files. That is no lapse, unless they are gone.
func TestRollbackAfterALapse(t *testing.T) {
	for _, isGone := range []bool{false, true} {
		c := newCluster(t, 1, 1)
		c.do(c.file(shop(pg("data"))))
		if lapses := c.do(c.file(shop(pg("other")))).Lapses; !strings.Contains(lapses[0], "`orch service rollback shop_db`") {
			t.Fatalf("the advice is %q", lapses)
		}
		if isGone {
			c.changeNode("n1", func(n *api.Node) { n.Info.Volumes = []string{"shop_other"} })
		}
		plan := c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}})
		if source := c.snap().ServiceByName("shop_db").Spec.Task.Mounts[0].Source; source != "shop_data" || (len(plan.Lapses) > 0) != isGone {
			t.Errorf("gone: %v; the service has %s, and the lapses are %q", isGone, source, plan.Lapses)
		}
	}
}

// A user who removes a service or a stack means to end its backups.
func TestRemovalIsNoLapse(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(shop(pg("safe"))))
	if plan := c.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}); plan.Lapses != nil {
		t.Errorf("the lapses are %q", plan.Lapses)
	}
}
