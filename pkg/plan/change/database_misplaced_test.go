package change_test

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// reportFiles reports the volumes of the running tasks, as their nodes do.
func (c *cluster) reportFiles(anonymous string, files api.VolumeFiles) {
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.Status.State == api.TaskRunning {
			next := *t
			next.Status.AnonymousVolumes, next.Status.Files = anonymous, files
			c.commit(api.Change{Task: &next})
		}
	}
	c.settle()
}

// misplace deploys a database that writes to its image's volume at dir, and leaves its mount at target empty.
func (c *cluster) misplace(image, source, target, dir string) {
	c.do(c.file(shop(db(image, source+":"+target))))
	c.reportFiles(dir, api.VolumeFiles{Filled: api.MountPoints(dir), Empty: api.MountPoints(target)})
	if home.AnonymousOf(c.snap(), c.snap().ServiceByName("shop_db")) == nil {
		c.t.Fatal("the database has no home")
	}
}

// A deploy that takes a misplaced database from its anonymous volume is a lapse, unless it or the user copies the files.
func TestLapsesOfMisplacedDatabases(t *testing.T) {
	const pgHome, mysql = "/var/lib/postgresql", "/var/lib/mysql"
	for name, tt := range map[string]struct {
		image, target, dir string
		next               string
		keepsFiles         bool
		copiesFiles        bool
	}{
		"postgres":        {image: "postgres:17", target: pgHome, dir: pgData, next: pg("data"), copiesFiles: true},
		"an own image":    {image: "own", target: pgHome, dir: pgData, next: db("own", "data:"+pgData), copiesFiles: true},
		"mysql":           {image: "mysql:8", target: mysql + "/data", dir: mysql, next: db("mysql:8", "data:"+mysql), copiesFiles: true},
		"mongo":           {image: "mongo:8", target: "/data", dir: "/data/db", next: db("mongo:8", "data:/data/db"), copiesFiles: true},
		"a new --datadir": {image: "mysql:8", target: mysql + "/data", dir: mysql, next: db("mysql:8", "data:"+mysql+"/data", "command: [--datadir=/var/lib/mysql/data]")},
		"another volume":  {image: "mysql:8", target: mysql + "/data", dir: mysql, next: db("mysql:8", "other:"+mysql+"/data"), keepsFiles: true},
		"a new version":   {image: "postgres:17", target: pgHome, dir: pgData, next: db("postgres:17.2", "data:"+pgHome), keepsFiles: true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, isCopied := range []bool{false, true} {
				c := newCluster(t, 2, 1)
				c.misplace(tt.image, "data", tt.target, tt.dir)
				if isCopied {
					c.do(scaleDB(0))
				}
				deploy := c.file(shop(tt.next))
				deploy.Contents, deploy.Strict = database.Contents{{Volume: "shop_data"}: isCopied}, true
				deploy.Left = database.Contents{{Volume: "shop_data"}: false}
				isLapse := !isCopied && !tt.keepsFiles && !tt.copiesFiles
				if refusal := c.refusal(deploy); (refusal != "") != isLapse {
					t.Errorf("copied: %v; with --strict: %q", isCopied, refusal)
				}
				deploy.Strict = false
				warnings := strings.Join(c.do(deploy).Warnings, "\n")
				if strings.Contains(warnings, "load a dump") || strings.Contains(warnings, "starts empty") != isLapse {
					t.Errorf("copied: %v; the warnings: %s", isCopied, warnings)
				}
				if strings.Contains(warnings, "gets a copy of the anonymous volume at "+tt.dir) != (tt.copiesFiles && !isCopied) {
					t.Errorf("copied: %v; the warnings: %s", isCopied, warnings)
				}
				if !isLapse {
					continue
				}
				if !strings.Contains(warnings, "anonymous volume at "+tt.dir+" on n1. A deploy copies them if") {
					t.Errorf("no way to keep the files in: %s", warnings)
				}
				back := c.do(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}})
				if text := strings.Join(back.Warnings, "\n"); strings.Contains(text, "The database starts empty there") {
					t.Errorf("the rollback returns to the files, but warns: %s", text)
				}
			}
		})
	}
}

// An anonymous volume belongs to its service, so a new name loses it.
func TestRenamedMisplacedDatabaseIsALapse(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.misplace("postgres:17", "data", "/var/lib/postgresql", pgData)
	deploy := c.file(shop("pg: {image: 'postgres:17', volumes: ['data:/var/lib/postgresql']}"))
	deploy.Prune = true
	if lapses := c.do(deploy).Lapses; len(lapses) != 1 {
		t.Errorf("the lapses are %q", lapses)
	}
}

// The task on the lost node stays in the state. It must not bring back the home that its successor has ended.
func TestHomeEndsWhileItsNodeIsLost(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.misplace("postgres:17", "data", "/var/lib/postgresql", pgData)
	c.lose("n1")
	c.do(c.file(shop(pg("other"))))
	c.forget("shop_other")
	c.wantLive("shop_db.1 postgres:17 on n2")
}

// The anonymous volume keeps its old files, but the server no longer uses them.
func TestHomeEndsWithANewDirectory(t *testing.T) {
	const pgHome = "/var/lib/postgresql"
	c := newCluster(t, 2, 1)
	c.misplace("postgres:17", "data", pgHome, pgData)
	deploy, err := c.plan(c.file(shop(db("postgres:17", "data:"+pgHome, "environment: [PGDATA="+pgHome+"/pg]"))))
	if err != nil {
		t.Fatal(err)
	}
	c.commit(deploy.Changes...)
	c.settle()
	c.reportFiles(pgData, api.VolumeFiles{Filled: pgHome + ", " + pgData, PGData: pgHome + "/pg"})
	if h := home.AnonymousOf(c.snap(), c.snap().ServiceByName("shop_db")); h != nil {
		t.Errorf("it still waits for %v", h)
	}
}
