package change_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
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
		empty   = ". The database starts empty there. "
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
		"a silent node":         {[]string{pg("/v1/pg"), pg("/v2/pg")}, nil, nil},
		"a file server":         {[]string{pg("data"), pg("nfs")}, nil, []string{unknown}},
		"the return":            {[]string{pg("safe"), pg("othersafe"), pg("safe")}, nil, nil},
		"the return to nothing": {[]string{pg("data"), pg("other"), pg("data")}, database.Contents{{Volume: "shop_data"}: false}, []string{empty}},
		"a shell for a repair":  {[]string{pg("data"), pg("data", "command: [sleep, infinity]")}, nil, nil},
		"after the repair":      {[]string{pg("data", "command: [sleep, infinity]"), pg("data")}, nil, nil},
		"another node for a path": {[]string{pg("/v1/pg", "deploy: {placement: {constraints: [node.hostname==n1]}}"), pg("/v1/pg", "deploy: {placement: {constraints: [node.hostname==n2]}}")},
			database.Contents{{Path: "/v1/pg"}: false}, []string{"/v1/pg on another node, because its constraints change" + empty}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, 1)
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

// A rollback returns to the old files. That is no lapse, unless they are gone.
func TestRollbackAfterALapse(t *testing.T) {
	for _, isGone := range []bool{false, true} {
		c := newCluster(t, 1, 1)
		c.do(c.file(shop(pg("data"))))
		c.do(c.file(shop(pg("other"))))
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

// wantAccept commits an edit, and checks what its user would have had to accept.
func (c *cluster) wantAccept(edit change.Edit, want ...api.LapseID) {
	c.t.Helper()
	if plan := c.do(edit); !slices.Equal(plan.Accept, want) {
		c.t.Errorf("the user must accept %q, want %q\n%s", plan.Accept, want, plan.Refusal)
	}
}

func TestEmptyPlacesOfOtherPrograms(t *testing.T) {
	app := func(mounts string) string { return "app: {image: app, volumes: [" + mounts + "]}" }
	const volumes = "\nvolumes: {data: {}, other: {}, tmp: {x-orch: {cache: true}}, nfs: {" + onShare + "}, nfs2: {" + onShare + "}}\nconfigs: {site: {content: a}}"
	filled := change.Survey{Left: database.Contents{{Path: "/v1"}: true}, Contents: database.Contents{{Path: "/v2"}: false}}
	for name, tt := range map[string]struct {
		before, after string
		survey        change.Survey
		isLapse       bool
	}{
		"a renamed volume":            {app("data:/uploads"), app("other:/uploads"), change.Survey{}, true},
		"a renamed read-only volume":  {app("'data:/site:ro'"), app("'other:/site:ro'"), change.Survey{}, true},
		"a mistyped path":             {app("data:/uploads"), app("data:/upolads"), change.Survey{}, true},
		"a forgotten mount":           {app("data:/uploads"), app(""), change.Survey{}, true},
		"an anonymous volume instead": {app("data:/uploads"), app("/uploads"), change.Survey{}, true},
		"a new subpath":               {app("data:/uploads"), app("{type: volume, source: data, target: /uploads, volume: {subpath: a}}"), change.Survey{Contents: database.Contents{{Volume: "shop_data", Path: "a"}: false}}, true},
		"a renamed service too":       {app("data:/uploads"), "web: {image: 'app:2', volumes: [other:/uploads]}", change.Survey{}, true},
		"another directory":           {app("/v1:/uploads"), app("/v2:/uploads"), filled, true},
		"a forgotten directory":       {app("/v1:/uploads"), app(""), filled, true},
		"a file server":               {app("data:/uploads"), app("nfs:/uploads"), change.Survey{}, true},

		"only a renamed service":     {app("data:/uploads"), "web: {image: app, volumes: [data:/uploads]}", change.Survey{}, false},
		"a volume without files":     {app("data:/uploads"), app("other:/uploads"), change.Survey{Left: database.Contents{{Volume: "shop_data"}: false}}, false},
		"copied files":               {app("data:/uploads"), app("other:/uploads"), change.Survey{Contents: database.Contents{{Volume: "shop_other"}: true}}, false},
		"a silent node":              {app("/v1:/uploads"), app("/v2:/uploads"), change.Survey{}, false},
		"a cache":                    {app("tmp:/cache"), app("other:/cache"), change.Survey{}, false},
		"a new cache":                {app("data:/cache"), app("tmp:/cache"), change.Survey{}, false},
		"an anonymous volume":        {app("/uploads"), app("data:/uploads"), change.Survey{}, false},
		"the directory above":        {app("/v1/a:/srv/a"), app("/v1:/srv"), change.Survey{}, false},
		"a read-only mount goes":     {app("'/v1:/etc/site:ro'"), app(""), filled, false},
		"a config instead":           {app("/v1:/etc/site"), "app: {image: app, configs: [{source: site, target: /etc/site/a.conf}]}", filled, false},
		"another name for an export": {app("nfs:/uploads"), app("nfs2:/uploads"), change.Survey{}, false},
		"a further volume":           {app("data:/uploads"), app("data:/uploads, other:/more"), change.Survey{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			c.do(c.file("services: {" + tt.before + "}" + volumes))
			next := c.file("services: {" + tt.after + "}" + volumes)
			next.Prune, next.Survey = true, tt.survey
			if plan := c.do(next); (plan.Refusal != "") != tt.isLapse {
				t.Errorf("the refusal is %q", plan.Refusal)
			}
			c.wantAccept(next)
		})
	}
}

// Only the nodes know whether a path has files. So they must also be asked about a service that gets another name.
func TestRenamedServiceGetsAnotherPath(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(shop(pg("/v1/pg"))))
	next := c.file(shop("pg" + strings.TrimPrefix(pg("/v2/pg"), "db")))
	next.Prune, next.Contents = true, database.Contents{}
	for _, move := range change.MovesToAsk(c.snap(), next.Services) {
		next.Contents[move.To] = false
	}
	c.wantAccept(next, "empty:shop_pg")
}

func TestFurtherReplicaWithAnEmptyCopy(t *testing.T) {
	const split = "split:shop_data"
	file := func(volume, deploy string) string {
		return "services: {db: {image: app, volumes: [data:/uploads], deploy: {" + deploy + "}}}\nvolumes: {data: {" + volume + "}}"
	}
	for name, tt := range map[string]struct {
		file string
		want []api.LapseID
	}{
		"a plain volume":    {file("", ""), []api.LapseID{split}},
		"many writers":      {file("x-orch: {writers: many}", ""), []api.LapseID{split}},
		"a cache":           {file("x-orch: {cache: true}", ""), nil},
		"one for each slot": {file("name: 'data{{.Task.Slot}}'", ""), nil},
		"a file server":     {file(onShare, ""), nil},
		"one node":          {file("", "placement: {constraints: [node.hostname==n2]}"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			c.wantAccept(c.file(tt.file))
			c.wantAccept(scaleDB(2), tt.want...)
			c.wantAccept(restart("shop_db"))
			c.wantAccept(scaleDB(1))
			c.wantAccept(scaleDB(2)) // the second replica has its copy
		})
	}
	t.Run("a first deploy", func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.wantAccept(c.file(file("", "replicas: 2")), split)
		c.wantAccept(c.file(strings.Replace(file("", "replicas: 2"), "image: app", "image: 'app:2'", 1)))
	})
	t.Run("a global service", func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.wantAccept(c.file(file("", "mode: global")))
	})
	t.Run("the node with the files is down", func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.do(c.file(file("", "")))
		c.lose("n1")
		c.wantAccept(scaleDB(2), split)
	})
}

func TestScaleDownToReplicasThatCannotRun(t *testing.T) {
	const outage = "outage:shop_db"
	withLostReplica := func(slot int) *cluster {
		c := newCluster(t, 3, 1)
		c.do(c.file(stack("db: {image: app, volumes: [data:/data], deploy: {replicas: 2}}")))
		for _, task := range api.Sorted(c.running) {
			if task.Slot == slot {
				c.lose(task.NodeID)
			}
		}
		return c
	}
	withLostReplica(1).wantAccept(scaleDB(1), outage)
	withLostReplica(1).wantAccept(scaleDB(0))
	withLostReplica(2).wantAccept(scaleDB(1))

	c := newCluster(t, 2, 1)
	c.do(c.file(stack("db: {image: app, deploy: {replicas: 2, restart_policy: {delay: 1m}}}")))
	for _, task := range api.Sorted(c.snap().Tasks) {
		if task.Slot == 1 {
			c.report(task, api.TaskStatus{State: api.TaskFailed})
		}
	}
	c.wantAccept(scaleDB(1), outage)
}

func TestDatabaseLeavesItsAnonymousVolume(t *testing.T) {
	for image, want := range map[string][]api.LapseID{"postgres:17": {"empty:shop_db"}, "redis:7": nil, "app": nil} {
		deployed := func() *cluster {
			c := newCluster(t, 2, 1)
			c.do(c.file(stack("db: {image: '" + image + "'}")))
			c.reportFiles(pgData, api.VolumeFiles{Filled: pgData})
			return c
		}
		deployed().wantAccept(availability("n1", api.AvailabilityDrain)) // a database waits
		deployed().wantAccept(availability("n2", api.AvailabilityDrain))
		deployed().wantAccept(restart("shop_db"))
		c := deployed()
		c.wantAccept(c.file(stack("db: {image: '"+image+"', deploy: {placement: {constraints: [node.hostname==n2]}}}")), want...)
	}
}

func TestSecondStackWritesToTheSameVolume(t *testing.T) {
	c := newCluster(t, 1, 1)
	first := c.file("services: {app: {image: app, volumes: [data:/data]}}\nvolumes: {data: {name: common}}")
	c.wantAccept(first)
	second := c.file("services: {app: {image: app, volumes: [data:/data]}}\nvolumes: {data: {name: common}}")
	second.Stack, second.Networks = "staging", nil
	second.Services[0].Name, second.Services[0].Networks = "staging_app", nil
	c.wantAccept(second, "writers:common")
	c.wantAccept(second)
}

func TestRefusal(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(shop(pg("safe"))))
	refusal := func(consent api.Consent, isStrict bool) string {
		deploy := c.file(shop(pg("other")))
		deploy.Strict = isStrict
		plan, err := change.Make(change.Input{Snapshot: c.snap(), Now: c.now, NewID: c.newID, Consent: consent}, deploy)
		if err == nil {
			err = plan.Refusal()
		}
		if err == nil {
			return ""
		}
		return err.Error()
	}
	const whole = `nothing was changed, because this change would lose or expose something:
  - volume shop_data is no longer backed up: no service has it with x-orch.backup any more.
    Is a compose file missing, or the key? Deploy all files to go on with the backups. Those made so far stay in the store offsite.
  - service shop_db gets another directory for its database, shop_other instead of shop_data. The database starts empty there.
    Is a compose file missing, or is the volume renamed or misspelled? The files stay in shop_data: mount that again. To move them, save them with ` + "`orch cp`" + ` or as a dump, confirm the change, and bring them back.
If you mean it, confirm it with --accept backups:shop_data --accept empty:shop_db`
	if got := refusal(api.Consent{}, false); got != whole {
		t.Errorf("the refusal is\n%s", got)
	}
	both := []api.LapseID{"backups:shop_data", "empty:shop_db"}
	for name, tt := range map[string]struct {
		consent  api.Consent
		isStrict bool
		end      string // "": no refusal
	}{
		"both":          {api.Consent{Accepted: both}, false, ""},
		"one":           {api.Consent{Accepted: both[:1]}, false, "confirm it with --accept empty:shop_db"},
		"other names":   {api.Consent{Accepted: []api.LapseID{"backups:*", "empty:shop"}}, false, "--accept backups:shop_data --accept empty:shop_db"},
		"strict":        {api.Consent{Accepted: both}, true, "without --strict, and with --accept backups:shop_data --accept empty:shop_db"},
		"an old client": {api.Consent{From06: true}, false, "upgrade it to 0.7 first"},
		"no question":   {api.Consent{Unasked: true}, false, ""},
	} {
		if got := refusal(tt.consent, tt.isStrict); !strings.HasSuffix(got, tt.end) || (got == "") != (tt.end == "") {
			t.Errorf("%s: the refusal is %q", name, got)
		}
	}
}

func TestMistypedPathIsCorrectedWithoutAQuestion(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.do(c.file(stack("app: {image: app, volumes: [data:/uploads]}")))
	c.do(c.file(stack("app: {image: app, volumes: [data:/upolads]}")))
	c.wantAccept(c.file(stack("app: {image: app, volumes: [data:/uploads]}")))
}

func TestRedisGetsAVolume(t *testing.T) {
	for name, tt := range map[string]struct {
		before string
		files  api.VolumeFiles
	}{
		"with files":               {"", api.VolumeFiles{Filled: "/data"}},
		"without files":            {"", api.VolumeFiles{Empty: "/data"}},
		"at MongoDB's path before": {"data:/data/db", api.VolumeFiles{Empty: "/data"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1, 1)
			c.do(c.file(stack(db("redis:7", tt.before))))
			c.reportFiles("/data", tt.files)
			next := c.file(stack(db("redis:7", "data:/data")))
			next.Left = database.Contents{{Volume: "shop_data"}: false}
			c.begin(next)
			if got := imports(c.snap()); len(got) != 1 {
				t.Errorf("the deploy copies %q", got)
			}
		})
	}
	c := newCluster(t, 1, 1)
	c.do(c.file(stack(db("redis:7", ""))))
	c.reportFiles("/data", api.VolumeFiles{Filled: "/data"})
	toPath := c.file(stack(db("redis:7", "/srv/redis:/data")))
	toPath.Contents = database.Contents{{Path: "/srv/redis"}: false}
	c.wantAccept(toPath, "empty:shop_db")
}

// The state shows where such a database has its files, so neither the copy nor the question depends on its node.
func TestMisplacedDatabaseOnASilentNode(t *testing.T) {
	silent := func() *cluster {
		c := newCluster(t, 2, 1)
		c.misplace("postgres:17", "data", "/var/lib/postgresql", pgData)
		c.lose("n1")
		return c
	}
	c := silent()
	c.begin(c.file(shop(pg("data"))))
	if got := imports(c.snap()); len(got) != 1 {
		t.Errorf("the deploy copies %q", got)
	}
	silent().wantAccept(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}, "database:shop_db")
}
