package change_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// disks is a cluster of three nodes, each with a file system of its own. A task must find all its paths.
type disks struct {
	*cluster
	// paths says whether each path that exists has files.
	paths map[api.NodeID]map[string]bool
	// files are the paths that are no directories.
	files []string
}

func newDisks(t testing.TB) *disks {
	d := &disks{cluster: newCluster(t, 3, 1), paths: map[api.NodeID]map[string]bool{"n1": {}, "n2": {}, "n3": {}}}
	for id := range d.paths {
		d.changeNode(id, func(n *api.Node) { n.Info.Protocol = api.ThisProtocol })
	}
	d.started = func(task *api.Task) {
		for _, created := range task.Creates {
			d.mkdir(task.NodeID, created, false)
		}
		for _, m := range task.Filled(d.snap().Nodes[task.NodeID]).Spec.Mounts {
			if _, exists := d.paths[task.NodeID][m.Source]; m.Type == api.MountBind && !exists {
				t.Errorf("%s starts on %s without %s", task.Name(), task.NodeID, m.Source)
			} else if m.Type == api.MountBind && !m.ReadOnly {
				d.mkdir(task.NodeID, m.Source, true)
			}
		}
	}
	return d
}

func (d *disks) mkdir(node api.NodeID, dir string, withFiles bool) {
	d.paths[node][dir] = d.paths[node][dir] || withFiles
	if parent := path.Dir(dir); parent != "/" {
		d.mkdir(node, parent, true)
	}
}

// stack returns the deploy of services from the folder /srv, with the answers of the ready nodes.
func (d *disks) stack(services ...string) change.Deploy {
	d.t.Helper()
	text := "services: {" + strings.Join(services, ", ") + "}\nvolumes: {one: {}, two: {}}"
	project, err := compose.Load(d.t.Context(), "shop", []compose.Source{{Name: "compose.yaml", Content: []byte(text)}}, compose.Options{WorkingDir: "/srv/none"})
	if err != nil {
		d.t.Fatal(err)
	}
	deploy := d.load(text, compose.Options{WorkingDir: "/srv/none"})
	deploy.CreatePaths, deploy.Prune = project.CreatePaths, true
	deploy.Directories = d.answers(home.ToAsk(deploy.Services))
	deploy.Paths = database.Paths{"/mnt/files": true}
	return deploy
}

func (d *disks) answers(asked []string) home.Answers {
	answers := home.Answers{Asked: asked, ByNode: map[api.NodeID]*api.Paths{}}
	for id, n := range d.snap().Nodes {
		if n.State != api.NodeReady {
			continue
		}
		answer := &api.Paths{}
		for _, name := range asked {
			if hasFiles, exists := d.paths[id][name]; !exists {
				answer.Paths = append(answer.Paths, name)
			} else if !hasFiles {
				answer.Empty = append(answer.Empty, name)
			} else if slices.Contains(d.files, name) {
				answer.Files = append(answer.Files, name)
			}
		}
		answers.ByNode[id] = answer
	}
	return answers
}

// runsOn compares the nodes of the live tasks, as "web.1 n1" or "web.1 waits".
func (d *disks) runsOn(want ...string) {
	d.t.Helper()
	var got []string
	for _, t := range d.snap().Tasks {
		where := string(t.NodeID)
		if t.Status.State == api.TaskPending {
			where = "waits"
		}
		if !t.Status.State.Terminal() {
			got = append(got, fmt.Sprintf("%s.%d %s", strings.TrimPrefix(t.ServiceName, "shop_"), t.Slot, where))
		}
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		d.t.Errorf("tasks (-want +got):\n%s\n%s", diff, strings.Join(d.live(), "\n"))
	}
}

func (d *disks) refuses(edit change.Edit, want string) {
	d.t.Helper()
	if got := d.refusal(edit); !strings.Contains(got, want) {
		d.t.Errorf("the refusal is %q, want %q", got, want)
	}
}

// mounting returns a service with short mounts, and further keys.
func mounting(name, mounts string, keys ...string) string {
	keys = append(keys, "image: app", "volumes: ['"+strings.ReplaceAll(mounts, " ", "', '")+"']")
	return name + ": {" + strings.Join(keys, ", ") + "}"
}

func on(node string) string {
	return "deploy: {placement: {constraints: [node.hostname==" + node + "]}}"
}

func TestNewDirectories(t *testing.T) {
	const reserve = "deploy: {resources: {reservations: {memory: 6g}}}"
	for name, tt := range map[string]struct{ services, want []string }{
		"each its own":          {[]string{mounting("a", "./a:/data"), mounting("b", "./b:/data")}, []string{"a.1 n1", "b.1 n2"}},
		"a shared one":          {[]string{mounting("a", "./d:/data:ro"), mounting("b", "./d:/data")}, []string{"a.1 n1", "b.1 n1"}},
		"nested ones":           {[]string{mounting("a", "./d/sub:/data"), mounting("b", "./d:/data:ro")}, []string{"a.1 n1", "b.1 n1"}},
		"only read":             {[]string{mounting("a", "./d:/data:ro"), mounting("b", "./d:/data:ro")}, []string{"a.1 n1", "b.1 n2"}},
		"replicas":              {[]string{mounting("a", "./d:/data", replicas(2))}, []string{"a.1 n1", "a.2 n1"}},
		"logs":                  {[]string{mounting("a", "./logs:/var/log/a", replicas(2))}, []string{"a.1 n1", "a.2 n2"}},
		"logs among data":       {[]string{mounting("a", "./d/log:/log:ro"), mounting("b", "./d:/data", "depends_on: [a]")}, []string{"a.1 n1", "b.1 n1"}},
		"a reader of such logs": {[]string{mounting("a", "./d:/data"), mounting("b", "./d/log:/log:ro")}, []string{"a.1 n1", "b.1 n1"}},
		"logs that are data":    {[]string{mounting("a", "./d:/data"), mounting("b", "./d:/var/log/b")}, []string{"a.1 n1", "b.1 n1"}},
		"one for each slot":     {[]string{mounting("a", "./d{{.Task.Slot}}:/data", replicas(2))}, []string{"a.1 n1", "a.2 n2"}},
		"database servers":      {[]string{postgres("db", "./d", replicas(2))}, []string{"db.1 n1", "db.2 n2"}},
		"a global service":      {[]string{mounting("a", "./d:/data", "deploy: {mode: global}")}, []string{"a.0 n1", "a.0 n2", "a.0 n3"}},
		"a sharer's constraint": {
			[]string{mounting("a", "./d:/data"), mounting("b", "./d:/data ./e:/more"), mounting("c", "./e:/data", on("n3"), "depends_on: [a]")},
			[]string{"a.1 n3", "b.1 n3", "c.1 n3"},
		},
		"a chain that starts at both ends": {
			[]string{mounting("a", "one:/data"), mounting("b", "one:/data ./e:/more", "depends_on: [a, c]"), mounting("c", "./e:/data")},
			[]string{"a.1 n1", "b.1 n1", "c.1 n1"},
		},
		"a chain of volumes": {
			[]string{mounting("a", "one:/data"), mounting("b", "one:/data two:/more", "depends_on: [a, c]"), mounting("c", "two:/data")},
			[]string{"a.1 n1", "b.1 n1", "c.1 n1"},
		},
		"constraints that keep sharers apart": {[]string{mounting("a", "./d:/data", on("n2")), mounting("b", "./d:/data", on("n3"))}, []string{"a.1 n2", "b.1 n3"}},
		"a network file system":               {[]string{mounting("a", "./d:/data"), mounting("b", "/mnt/files:/data", on("n3"))}, []string{"a.1 n1", "b.1 n3"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			if plan := d.do(d.stack(tt.services...)); len(plan.Warnings) > 0 {
				t.Errorf("warnings: %q", plan.Warnings)
			}
			d.runsOn(tt.want...)
			if again, err := d.plan(d.stack(tt.services...)); err != nil || len(again.Describe().Steps) > 0 {
				t.Errorf("the same deploy again: %v", err)
			}
		})
	}
	t.Run("room for all sharers", func(t *testing.T) {
		d := newDisks(t)
		for _, small := range []api.NodeID{"n1", "n2"} {
			d.changeNode(small, func(n *api.Node) { n.Info.MemoryBytes = 8 << 30 })
		}
		d.do(d.stack(mounting("a", "./d:/data", reserve), mounting("b", "./d:/data", reserve)))
		d.runsOn("a.1 n3", "b.1 n3")
	})
	t.Run("beside the service's volume", func(t *testing.T) {
		d := newDisks(t)
		d.do(d.stack(mounting("a", "one:/data", on("n3"))))
		plan := d.do(d.stack(mounting("a", "one:/data ./d:/more")))
		d.runsOn("a.1 n3")
		if want := (api.VolumeUse{Volume: "/srv/none/d", Node: "n3", Service: "shop_a", Fate: api.VolumeEmpty}); !slices.Contains(plan.Volumes, want) {
			t.Errorf("the plan has %+v", plan.Volumes)
		}
	})
}

func TestDirectoryThatSomeNodesHave(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n3", "/srv/none/d", true)
	d.mkdir("n2", "/srv/none/html", true)
	for node := range d.paths {
		d.mkdir(node, "/srv/none/e", node == "n2")
	}
	services := []string{mounting("a", "./d:/data"), mounting("b", "./d/new:/data"), mounting("c", "./e:/data"), mounting("web", "./html:/html:ro", replicas(2))}
	plan := d.do(d.stack(services...))
	d.runsOn("a.1 n3", "b.1 n3", "c.1 n2", "web.1 n2", "web.2 n2")
	if want := (api.VolumeUse{Volume: "/srv/none/d", Node: "n3", Service: "shop_a", Fate: api.VolumeReused}); !slices.Contains(plan.Volumes, want) || len(plan.Warnings) > 0 {
		t.Errorf("the plan has %+v, and warns %q", plan.Volumes, plan.Warnings)
	}

	d.lose("n2")
	d.runsOn("a.1 n3", "b.1 n3", "c.1 waits", "web.1 waits", "web.2 waits")
	d.mkdir("n1", "/srv/none/html", true)
	d.commit(home.PlanAnswers(d.snap(), d.answers(home.ToWatch(d.snap())))...)
	d.settle()
	d.runsOn("a.1 n3", "b.1 n3", "c.1 waits", "web.1 n1", "web.2 n1")
}

// The user has copied the project to all nodes.
func TestWritersOfAPreparedDirectoryRunTogether(t *testing.T) {
	d := newDisks(t)
	for node := range d.paths {
		d.mkdir(node, "/srv/none/d", false)
	}
	d.do(d.stack(mounting("a", "./d:/data"), mounting("b", "./d:/data")))
	d.runsOn("a.1 n1", "b.1 n1")
}

func TestDatabaseWithFilesOnSeveralNodes(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n1", "/srv/none/d", true)
	d.mkdir("n3", "/srv/none/d", true)
	if plan := d.do(d.stack(postgres("db", "./d"))); !warned(plan, "which has files on n1, n3") {
		t.Errorf("warnings: %q", plan.Warnings)
	}
}

func TestDirectoryHoldsItsTasks(t *testing.T) {
	shared := []string{mounting("a", "./d:/data", replicas(2)), mounting("b", "./d:/data:ro")}
	for name, takeAway := range map[string]func(*disks){
		"a drain":     func(d *disks) { d.do(availability("n1", api.AvailabilityDrain)) },
		"a lost node": func(d *disks) { d.lose("n1") },
		"a deploy meanwhile": func(d *disks) {
			d.lose("n1")
			d.do(d.stack(shared...))
		},
		"a removal and a deploy": func(d *disks) {
			d.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
			d.lose("n1")
			d.do(d.stack(shared...))
		},
		"an empty directory on each node": func(d *disks) {
			d.mkdir("n2", "/srv/none/d", false)
			d.mkdir("n3", "/srv/none/d", false)
			d.do(d.stack(shared...))
			d.lose("n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			d.do(d.stack(shared...))
			takeAway(d)
			d.runsOn("a.1 waits", "a.2 waits", "b.1 waits")
			d.changeNode("n1", func(n *api.Node) { n.State, n.Availability = api.NodeReady, api.AvailabilityActive })
			d.settle()
			d.runsOn("a.1 n1", "a.2 n1", "b.1 n1")
		})
	}
}

func TestEachSlotReturnsToItsDirectory(t *testing.T) {
	for _, service := range []string{mounting("db", "./d{{.Task.Slot}}:/data", replicas(2)), postgres("db", "./d", replicas(2))} {
		d := newDisks(t)
		d.do(d.stack(service))
		d.lose("n2")
		d.runsOn("db.1 n1", "db.2 waits")
	}
}

func TestTasksThatADirectoryDoesNotHold(t *testing.T) {
	for name, tt := range map[string]struct {
		service    string
		isPrepared bool
	}{
		"new logs":                  {mounting("a", "./d:/app/logs"), false},
		"a new one that is read":    {mounting("a", "./d:/data:ro"), false},
		"replicas on prepared ones": {mounting("a", "./d:/data", replicas(2)), true},
		"many writers":              {mounting("a", "./d:/data", "deploy: {labels: [orch.writers=many]}"), true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			for node := range d.paths {
				if tt.isPrepared {
					d.mkdir(node, "/srv/none/d", true)
				}
			}
			d.do(d.stack(tt.service))
			d.lose("n1")
			if live := strings.Join(d.live(), "\n"); live == "" || strings.Contains(live, "waits") {
				t.Errorf("after the loss of n1: %s", live)
			}
		})
	}
}

func TestWritableFileIsDataOnlyByItsName(t *testing.T) {
	for mount, want := range map[string]string{
		"./site:/etc/nginx/site": "a.1 n2",
		"./logo.png:/logo.png":   "a.1 n2",
		"./state:/app/state.db":  "a.1 waits",
		"./app.sqlite:/app/db":   "a.1 waits",
	} {
		t.Run(mount, func(t *testing.T) {
			d := newDisks(t)
			source, _, _ := strings.Cut(mount, ":")
			d.files = []string{path.Join("/srv/none", source)}
			for node := range d.paths {
				d.mkdir(node, d.files[0], true)
			}
			d.do(d.stack(mounting("a", mount)))
			d.watch()
			d.lose("n1")
			d.watch()
			d.runsOn(want)
		})
	}
}

func TestMissingPathsThatAreRefused(t *testing.T) {
	d := newDisks(t)
	const nowhere = "which exists on none of the nodes that can run the service (n1, n2, n3)"
	for _, file := range []string{"./nginx.conf", "./Caddyfile", "./app.sqlite", "/etc/timezone"} {
		d.refuses(d.stack(mounting("a", file+":/a")), nowhere)
	}
	d.refuses(d.stack("a: {image: app, volumes: [{type: bind, source: ./d, target: /d, bind: {create_host_path: false}}]}"), nowhere)

	d.do(d.stack(mounting("a", "./d:/data")))
	delete(d.paths["n1"], "/srv/none/d")
	d.refuses(d.stack(mounting("a", "./d:/data")), "service shop_a has its data in /srv/none/d, which does not exist on n1")
	d.refuses(d.stack(mounting("a", "./d:/data", on("n2"))), "service shop_a has its data in /srv/none/d, which does not exist on n2")

	// Whoever removes the stack and its files wants to start anew.
	d.do(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}})
	d.do(d.stack(mounting("a", "./d:/data")))
	d.runsOn("a.1 n1")
}

// A node must not put an empty directory in place of one that has vanished, as with a disk that is not mounted.
func TestUsedDirectoryIsNotCreatedAgain(t *testing.T) {
	d := newDisks(t)
	d.do(d.stack(mounting("a", "./d:/data"), mounting("b", "./d:/data:ro")))
	d.started = func(task *api.Task) {
		if len(task.Creates) > 0 {
			t.Errorf("%s creates %v", task.Name(), task.Creates)
		}
	}
	delete(d.paths["n1"], "/srv/none/d")
	d.commit(home.PlanAnswers(d.snap(), d.answers(home.ToWatch(d.snap())))...)
	d.do(availability("n1", api.AvailabilityDrain))
	d.do(availability("n1", api.AvailabilityActive))
	d.runsOn("a.1 n1", "b.1 n1")
}

func TestWaysOutOfASharedDirectory(t *testing.T) {
	deploy := func(d *disks, a, b string) {
		d.do(d.stack(mounting("a", "./d:/data", a), mounting("b", "./d:/data:ro", b)))
	}
	const anywhere = "deploy: {replicas: 1}"
	t.Run("as the removal advises", func(t *testing.T) {
		d := newDisks(t)
		deploy(d, anywhere, anywhere)
		d.lose("n1")
		d.refuses(change.RemoveNode{Node: "n1"}, "service shop_a has the data in /srv/none/d only on n1: copy the files to that path on another node, "+
			"make node.hostname==NODE the only constraint of shop_a and of shop_b")
		d.mkdir("n3", "/srv/none/d", true)
		deploy(d, on("n3"), anywhere)
		d.runsOn("a.1 waits", "b.1 waits") // or the reader would be left behind
		deploy(d, on("n3"), on("n3"))
		d.runsOn("a.1 n3", "b.1 n3")
		d.do(change.RemoveNode{Node: "n1"})
	})
	t.Run("by abandoning the files", func(t *testing.T) {
		for _, isPrepared := range []bool{false, true} {
			d := newDisks(t)
			if isPrepared {
				d.mkdir("n1", "/srv/none/d", true)
			}
			deploy(d, anywhere, anywhere)
			d.lose("n1")
			d.do(change.RemoveNode{Node: "n1", Volumes: api.VolumesAbandoned})
			d.runsOn("a.1 n2", "b.1 n2")
		}
	})
}

func TestNodeOfTheLastReleaseCreatesNoDirectory(t *testing.T) {
	d := newDisks(t)
	for _, old := range []api.NodeID{"n1", "n2"} {
		d.changeNode(old, func(n *api.Node) { n.Info.Protocol = api.OldestProtocol })
	}
	d.refuses(d.stack(mounting("a", "./d:/data", on("n1"))), "create it there, or finish the upgrade")
	d.do(d.stack(mounting("a", "./d:/data")))
	d.runsOn("a.1 n3")
}

func TestDatabaseInAnAnonymousVolumeWaits(t *testing.T) {
	for image, tt := range map[string]struct{ target, want string }{
		"postgres:17": {"/var/lib/postgresql/data", "db.1 waits"},
		"mariadb:11":  {"/var/lib/mysql", "db.1 waits"},
		"mongo:8":     {"/data/db", "db.1 waits"},
		"redis:8":     {"/data", "db.1 n2"},
		"app":         {"/cache", "db.1 n2"},
	} {
		t.Run(image, func(t *testing.T) {
			d := newDisks(t)
			d.do(d.stack("db: {image: '" + image + "'}"))
			d.reportFiles(tt.target, api.VolumeFiles{Filled: api.MountPoints(tt.target)})
			d.lose("n1")
			d.runsOn(tt.want)
			if isRefused := d.refusal(change.RemoveNode{Node: "n1"}) != ""; isRefused != (tt.want == "db.1 waits") {
				t.Errorf("the node's removal is refused: %t", isRefused)
			}
		})
	}
}
