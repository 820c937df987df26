package risk_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/plan/risk"
	"github.com/orch-dev/orch/tests/images/public"
)

// runImage reports what a node finds in the running tasks of an image, whose program writes to dir. It returns their node.
func (c *cluster) runImage(image public.Image, dir string) (node api.NodeID) {
	for _, t := range api.Sorted(c.Snapshot.Tasks) {
		if t.Status.State != api.TaskRunning {
			continue
		}
		anonymous, targets := slices.Clone(image.Volumes), slices.Clone(image.Volumes)
		var paths []string
		for _, m := range t.Spec.Mounts {
			anonymous = slices.DeleteFunc(anonymous, func(target string) bool { return target == m.Target })
			targets = append(targets, m.Target)
			if m.Type == api.MountBind {
				paths = append(paths, m.Target)
			}
		}
		holder := dir
		for holder != "/" && !slices.Contains(targets, holder) {
			holder = path.Dir(holder)
		}
		slices.Sort(targets)
		volumes := slices.DeleteFunc(slices.Compact(targets), func(target string) bool { return slices.Contains(paths, target) })
		next := *t
		next.Status.AnonymousVolumes, next.Status.Files = string(api.JoinMountPoints(anonymous)), api.VolumeFiles{}
		if at := slices.Index(volumes, holder); at >= 0 {
			next.Status.Files.Filled = api.MountPoints(holder)
			volumes = slices.Delete(volumes, at, at+1)
		}
		next.Status.Files.Empty = api.JoinMountPoints(volumes)
		for _, variable := range slices.Concat(image.Env, t.Spec.Env) {
			if value, is := strings.CutPrefix(variable, "PGDATA="); is {
				next.Status.Files.PGData = value
			}
		}
		c.commit([]api.Change{{Task: &next}}, nil)
		node = t.NodeID
	}
	c.settle()
	return node
}

func (c *cluster) lostData() (lines []string) {
	for _, r := range overview.OpenRisks(c.forecast()) {
		if r.Kind == api.RiskDataLoss {
			lines = append(lines, r.Then+" | "+r.Fix)
		}
	}
	return lines
}

func (c *cluster) runningOn() (nodes []api.NodeID) {
	for _, t := range api.Sorted(c.Snapshot.Tasks) {
		if t.Status.State == api.TaskRunning && c.Snapshot.Nodes[t.NodeID].State == api.NodeReady {
			nodes = append(nodes, t.NodeID)
		}
	}
	return nodes
}

func fileOf(image public.Image, mount, more string) string {
	return fmt.Sprintf("services: {db: {image: '%s', volumes: [%s], %s}}\nvolumes: {db: {}, dumps: {}}", image.Name, mount, more)
}

// With the right mount, safe.yaml ends the risk of each public image, whatever other volumes the image declares.
func TestPublicImagesGetProtection(t *testing.T) {
	type setup struct {
		image            public.Image
		target, dir, env string
	}
	setups := []setup{
		{public.Postgres18, "/var/lib/postgresql/data", "/var/lib/postgresql/data", "environment: [PGDATA=/var/lib/postgresql/data]"},
		{public.Postgres17, "/var/lib/postgresql", "/var/lib/postgresql/files", "environment: [PGDATA=/var/lib/postgresql/files]"},
		{public.MySQL, "/db", "/db", "command: [--datadir=/db]"},
		{public.MariaDB, "/db", "/db", ""}, // by its settings
		{public.MongoDB, "/data/db", "/data/db", "environment: [PGDATA=/of/another/service]"},
	}
	for _, image := range public.All {
		var more string
		if image.Name == public.Redis.Name { // see TestRedisOnAMirror
			more = "command: --appendonly yes"
		}
		setups = append(setups, setup{image, image.Volumes[0], image.DataDir, more})
	}
	for _, tt := range setups {
		t.Run(tt.image.Name+tt.dir, func(t *testing.T) {
			c := newCluster(t, 3, 0)
			file := fileOf(tt.image, "'db:"+tt.target+"'", tt.env)
			c.deploy(file)
			c.runImage(tt.image, tt.dir)
			c.deploy(file, c.override(risk.MirrorOffer{Size: 2 << 30}))
			home := c.runImage(tt.image, tt.dir)
			compare(t, nil, c.lostData())
			compare(t, nil, database.Read(c.Snapshot, nil).Problems())
			c.editNode(home, func(n *api.Node) { n.Availability = api.AvailabilityDrain })
			c.settle()
			if nodes := c.runningOn(); len(nodes) != 1 || nodes[0] == home {
				t.Errorf("after the drain of %s, it runs on %v", home, nodes)
			}
		})
	}
}

// A database that writes beside its volume gets the right path in place of a mirror, and stays with its files.
func TestMisplacedDatabases(t *testing.T) {
	const mirror = "volumes: {db: {x-orch: {copies: 2, size: 2g}}}"
	for _, tt := range []struct {
		image       public.Image
		mount, more string
		dir, right  string
	}{
		{image: public.Postgres17, mount: "db:/var/lib/postgresql"},
		{image: public.Postgres17, mount: "db:/var/lib/postgres/data"},
		{image: public.Postgres17, mount: "/srv/pg:/var/lib/postgresql"},
		{image: public.Postgres17, mount: "db:/var/lib/postgresql", more: "environment: [PGDATA=/var/lib/postgresql/data/pgdata]", dir: "/var/lib/postgresql/data/pgdata"},
		{image: public.Postgres17, mount: "db:/var/lib/postgresql/data", more: "environment: [PGDATA=/pgdata]", dir: "/pgdata", right: "/pgdata"},
		{image: public.Postgres17, mount: "/srv/pg:/var/lib/postgresql/data", more: "environment: [PGDATA=/pgdata]", dir: "/pgdata", right: "/pgdata"},
		{image: public.Postgres18, mount: "db:/var/lib/postgresql/data"},
		{image: public.MySQL, mount: "db:/var/lib/mysql/data"},
		{image: public.MySQL, mount: "db:/var/lib/mysq"},
		{image: public.MariaDB, mount: "db:/var/lib/mariadb"},
		{image: public.MariaDB, mount: "/srv/db:/var/lib/mysql/data"},
		{image: public.MongoDB, mount: "db:/data"},
		{image: public.MongoDB, mount: "db:/var/lib/mongodb"},
	} {
		endsWithContainer := tt.right != ""
		if tt.dir == "" {
			tt.dir = tt.image.DataDir
		}
		if tt.right == "" {
			tt.right = tt.image.Volumes[0]
		}
		t.Run(tt.image.Name+" "+tt.mount+" "+tt.dir, func(t *testing.T) {
			c := newCluster(t, 3, 0)
			file := fileOf(tt.image, "'"+tt.mount+"'", tt.more)
			c.deploy(file)
			home := c.runImage(tt.image, tt.dir)
			source, _, _ := strings.Cut(tt.mount, ":")
			isVolume := source == "db"
			fix := "mount " + source + " at " + tt.right
			if isVolume {
				fix = "mount blog_db at " + tt.right
			} else if !endsWithContainer {
				fix = "mount a named volume at " + tt.right
			}
			problems := database.Read(c.Snapshot, nil).Problems()
			if len(problems) != 1 || problems[0].Code != api.ProblemDatabaseMisplaced || !strings.HasPrefix(problems[0].Do, fix+",") {
				t.Errorf("want the advice %q: %+v", fix, problems)
			}
			if lost := c.lostData(); len(lost) != 1 || !strings.Contains(lost[0], "| "+fix+":") {
				t.Errorf("want one row with %q: %q", fix, lost)
			}
			protected := protection(c.deploy(file, c.override(risk.MirrorOffer{Size: 2 << 30})))
			if !isVolume && !endsWithContainer { // the file has given the anonymous volume a name
				c.runImage(tt.image, tt.dir)
				compare(t, nil, database.Read(c.Snapshot, nil).Problems())
				compare(t, nil, c.lostData())
				return
			}
			compare(t, nil, protected)

			if isVolume { // as an earlier safe.yaml has it
				c.deploy(file, mirror)
				c.runImage(tt.image, tt.dir)
			}
			for _, leave := range []func(*api.Node){
				func(n *api.Node) { n.Availability = api.AvailabilityDrain },
				func(n *api.Node) { n.State = api.NodeDown },
			} {
				if endsWithContainer {
					break
				}
				c.editNode(home, leave)
				c.settle()
				compare(t, nil, c.runningOn())
				c.editNode(home, func(n *api.Node) { n.State, n.Availability = api.NodeReady, api.AvailabilityActive })
				c.settle()
				compare(t, []api.NodeID{home}, c.runningOn())
			}

			file = fileOf(tt.image, "'"+source+":"+tt.right+"'", tt.more)
			c.deploy(file)
			c.runImage(tt.image, tt.dir)
			compare(t, nil, database.Read(c.Snapshot, nil).Problems())
			if isVolume {
				compare(t, nil, c.lostData())
			}
		})
	}
}

// A database without a mount for its files is not meant to last. Its anonymous volume is a risk, but no problem.
func TestDatabaseWithoutVolume(t *testing.T) {
	c := newCluster(t, 3, 0)
	file := fileOf(public.MongoDB, "'/srv/init.js:/docker-entrypoint-initdb.d/init.js'", "")
	c.deploy(file)
	c.runImage(public.MongoDB, public.MongoDB.DataDir)
	compare(t, []string{"blog_db is down, and its data in the anonymous volume /data/db is gone | `orch risks blog --compose`"}, c.lostData())
	compare(t, nil, database.Read(c.Snapshot, nil).Problems())
	project := c.deploy(file, c.override(risk.MirrorOffer{Size: 2 << 30}))
	compare(t, []string{"blog_db: /srv/init.js at /docker-entrypoint-initdb.d/init.js", "blog_db: blog_db at /data/db"}, mountsOf(project))
	c.runImage(public.MongoDB, public.MongoDB.DataDir)
	compare(t, nil, c.lostData())
}

// A volume that has never had files has nothing to lose, although its backups are empty.
func TestUnusedNamedVolume(t *testing.T) {
	c := newCluster(t, 3, 0)
	file := fileOf(public.MongoDB, "'dumps:/data/db', 'db:/data/configdb'", "")
	c.deploy(file)
	c.runImage(public.MongoDB, public.MongoDB.DataDir)
	c.deploy(file, c.override(risk.MirrorOffer{Size: 2 << 30}))
	c.runImage(public.MongoDB, public.MongoDB.DataDir)
	c.backUpNothing()
	report := c.forecast()
	compare(t, nil, report.Unknown)
	if at := slices.IndexFunc(report.Risks, func(r api.Risk) bool { return r.Volume == "blog_db" }); at >= 0 {
		t.Errorf("the empty volume has the row %+v", report.Risks[at])
	}
}

// orch cannot judge the paths of other programs, and says so.
func TestQuestionsOnFiles(t *testing.T) {
	for _, tt := range []struct {
		image             public.Image
		mount, more, want string
	}{
		{public.WordPress, "'db:/var/www/htm'", "", "whether blog_db writes to /var/www/htm: the volume blog_db has no files yet"},
		{public.WordPress, "'db:/var/www/html'", "", ""},
		{public.Redis, "'db:/data'", "", ""},
		{public.Redis, "'db:/data'", "command: redis-server --appendonly yes", ""},
	} {
		c := newCluster(t, 3, 0)
		c.deploy(fileOf(tt.image, tt.mount, tt.more))
		c.runImage(tt.image, tt.image.DataDir)
		var got []string
		for _, q := range c.forecast().Unknown {
			got = append(got, q.Text)
		}
		compare(t, tt.want, strings.Join(got, "\n"))
		safe := c.override(risk.MirrorOffer{Size: 2 << 30})
		compare(t, tt.want != "", strings.Contains(safe, "/var/www/html")) // the image's own volume has the files, and gets a name
	}
}
