package change_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// mustFindFiles fails the test if, from now on, a task of a service starts where a directory has no files.
func (d *disks) mustFindFiles(service, dir string) {
	before := d.started
	d.started = func(task *api.Task) {
		if strings.HasPrefix(task.ServiceName, service) && !d.paths[task.NodeID][dir] {
			d.t.Errorf("%s starts on %s without the files of %s (it creates %v)", task.Name(), task.NodeID, dir, task.Creates)
		}
		before(task)
	}
}

// watch is one round of the leader's watchPaths.
func (d *disks) watch() {
	d.commit(home.PlanAnswers(d.snap(), d.answers(home.ToWatch(d.snap())))...)
	d.settle()
}

func (d *disks) forget(dir string) {
	d.t.Helper()
	changes, _, err := home.PlanForget(d.snap(), dir)
	if err != nil {
		d.t.Fatal(err)
	}
	d.commit(changes...)
	d.settle()
}

// reboot ends the tasks of a node with its engine, and lets their successors start.
func (d *disks) reboot(node api.NodeID) {
	for _, task := range api.Sorted(d.snap().Tasks) {
		if task.NodeID == node && task.Status.State == api.TaskRunning {
			d.report(task, api.TaskStatus{State: api.TaskShutdown, Message: api.ReasonEngineStopped.Text(), ContainerID: "c"})
		}
	}
	d.settle()
}

func (d *disks) isRefused(edit change.Edit) bool {
	plan, err := d.plan(edit)
	return err != nil || len(plan.Lapses()) > 0
}

// The node goes away while it pulls the image of the first task.
func TestNodeLostBeforeTheFirstStart(t *testing.T) {
	d := newDisks(t)
	a := mounting("a", "./d:/data", on("n1"))
	plan, err := d.plan(d.stack(a))
	if err != nil {
		t.Fatal(err)
	}
	d.commit(plan.Changes...)
	isAssigned := func(t *api.Task) bool { return t.Status.State == api.TaskAssigned }
	for !slices.ContainsFunc(api.Sorted(d.snap().Tasks), isAssigned) && d.step() {
	}
	if len(d.paths["n1"]) > 0 {
		t.Fatal("the task has started")
	}
	d.lose("n1")
	d.changeNode("n1", func(n *api.Node) { n.State = api.NodeReady })
	d.settle()
	if got := d.refusal(d.stack(a)); got != "" {
		t.Errorf("the same deploy is refused: %s", got)
	}
}

func TestSlotOnARemovedNode(t *testing.T) {
	d := newDisks(t)
	file := func(n int) change.Deploy { return d.stack(mounting("a", "./d{{.Task.Slot}}:/data", replicas(n))) }
	d.do(file(2))
	d.do(file(1))
	d.lose("n2")
	d.refuses(change.RemoveNode{Node: "n2"}, "`orch volume forget /srv/none/d2`")
	d.do(change.RemoveNode{Node: "n2", Volumes: api.VolumesAwaited})
	d.do(file(2))
	d.runsOn("a.1 n1", "a.2 waits")
	d.forget("/srv/none/d2")
	d.runsOn("a.1 n1", "a.2 n3")
}

// The directory was made by hand, or by 0.6.0, so it has no record.
func TestDeployWhileTheOnlyNodeWithFilesIsDown(t *testing.T) {
	for name, service := range map[string]string{
		"replicas that write": mounting("a", "/srv/d:/data", replicas(2)),
		"a reader":            mounting("a", "/srv/d:/data:ro"),
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			d.mkdir("n1", "/srv/d", true)
			d.do(availability("n2", api.AvailabilityPause), availability("n3", api.AvailabilityPause))
			old := d.stack(service)
			old.Directories = home.Answers{} // 0.6.0 records nothing
			d.do(old)
			for _, other := range []api.NodeID{"n2", "n3"} {
				d.changeNode(other, func(n *api.Node) { n.Availability = api.AvailabilityActive })
			}
			d.changeNode("n1", func(n *api.Node) { n.State = api.NodeDown })
			if d.isRefused(d.stack(service)) {
				return
			}
			d.mustFindFiles("shop_a", "/srv/d")
			d.do(d.stack(service))
		})
	}
}

func TestReadyNodeThatDoesNotAnswer(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n3", "/srv/none/d", true)
	deploy := d.stack(postgres("db", "./d"))
	deploy.Directories.ByNode["n3"] = nil
	if d.isRefused(deploy) {
		return
	}
	d.mustFindFiles("shop_db", "/srv/none/d")
	d.do(deploy)
}

func TestReaderOfWrittenFilesMovesToAnEmptyDirectory(t *testing.T) {
	for name, after := range map[string][]string{
		"the writer is removed":      {mounting("b", "./d:/data:ro")},
		"the mount is now read-only": {mounting("a", "./d:/data:ro"), mounting("b", "./d:/data:ro")},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			d.do(d.stack(mounting("a", "./d:/data"), mounting("b", "./d:/data:ro")))
			d.mustFindFiles("shop_", "/srv/none/d")
			d.do(d.stack(after...))
			d.do(availability("n1", api.AvailabilityDrain))
		})
	}
}

// Another service gets the same path on its own node.
func TestMadeSpreadsToOtherServices(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n2", "/srv/html", true)
	web := "web: {image: app, volumes: [{type: bind, source: /srv/html, target: /html, read_only: true, bind: {create_host_path: false}}]}"
	d.do(d.stack(web))
	d.do(d.stack(web, mounting("other", "/srv/html:/html:ro", on("n1"))))
	d.mustFindFiles("shop_web", "/srv/html")
	d.do(availability("n2", api.AvailabilityDrain))
}

func TestLogsCreateTheParentOnAnotherNode(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n1", "/srv/app", true)
	d.do(d.stack(mounting("web", "/srv/app:/app:ro"), mounting("xproxy", "/srv/app/logs:/var/log/nginx")))
	d.watch()
	d.started = func(task *api.Task) {
		if task.ServiceName == "shop_web" && task.NodeID != "n1" {
			t.Errorf("%s starts on %s, whose /srv/app has only the logs that orch has put there", task.Name(), task.NodeID)
		}
	}
	d.lose("n1")
}

func TestNestedDirectoryRevivesAVanishedOne(t *testing.T) {
	for _, mount := range []string{"./d/sub:/data:ro", "./d/logs:/var/log/b"} {
		t.Run(mount, func(t *testing.T) {
			d := newDisks(t)
			d.do(d.stack(mounting("a", "./d:/data"), mounting("b", mount, on("n1"))))
			clear(d.paths["n1"]) // the disk is not mounted
			d.started = func(task *api.Task) {
				if len(task.Creates) > 0 {
					t.Errorf("%s creates %v, and so the parent that shop_a then starts on", task.Name(), task.Creates)
				}
			}
			d.watch()
			d.reboot("n1")
			d.watch()
			d.reboot("n1")
		})
	}
}

func TestSharedDirectoryIsCreatedAgain(t *testing.T) {
	d := newDisks(t)
	d.do(d.stack(postgres("db", "/mnt/files", on("n1"))))
	d.reboot("n1")
	d.watch()
	clear(d.paths["n1"]) // the share is not mounted
	d.watch()
	d.started = func(task *api.Task) {
		if len(task.Creates) > 0 {
			t.Errorf("%s creates %v", task.Name(), task.Creates)
		}
	}
	d.reboot("n1")
}

func TestNewPathThatOnlyAnotherNodeHas(t *testing.T) {
	t.Run("in place of the old one", func(t *testing.T) {
		d := newDisks(t)
		d.do(d.stack(mounting("a", "./d:/data")))
		d.mkdir("n2", "/mnt/big/d", true)
		if next := d.stack(mounting("a", "/mnt/big/d:/data")); !d.isRefused(next) {
			d.do(next)
		}
	})
}

func TestSidecarAwayFromItsDirectory(t *testing.T) {
	for name, mount := range map[string]string{"reads": "./d:/data:ro", "writes": "./d:/data"} {
		t.Run(name, func(t *testing.T) {
			d := newDisks(t)
			services := []string{mounting("a", "./d:/data"), "vpn: {image: vpn}"}
			d.do(d.stack(services...))
			d.runsOn("a.1 n1", "vpn.1 n2")
			d.mustFindFiles("shop_side", "/srv/none/d")
			if next := d.stack(append(services, mounting("side", mount, "network_mode: 'service:vpn'"))...); !d.isRefused(next) {
				d.do(next)
			}
		})
	}
}

func TestSharerThatDidNotRunKeepsTheOldNode(t *testing.T) {
	d := newDisks(t)
	file := func(n int, node string) change.Deploy {
		placement := ""
		if node != "" {
			placement = ", placement: {constraints: [node.hostname==" + node + "]}"
		}
		return d.stack(mounting("a", "./d:/data", "deploy: {replicas: 1"+placement+"}"), mounting("b", "./d:/data", fmt.Sprintf("deploy: {replicas: %d%s}", n, placement)))
	}
	d.do(file(1, ""))
	d.do(file(0, ""))
	d.mkdir("n3", "/srv/none/d", true)
	d.do(file(0, "n3"))
	d.runsOn("a.1 n3")
	d.do(file(1, ""))
	d.runsOn("a.1 n3", "b.1 n3")
}

// deployWithStep deploys a version of a service with a directory and a migration, and lets the migration complete.
func (d *disks) deployWithStep(version string, keys ...string) {
	d.do(d.stack(mounting("a", "./d:/data", append(keys, "environment: [V="+version+"]", "pre_start: [{command: [migrate]}]")...)))
	for _, task := range api.Sorted(d.snap().Tasks) {
		if task.Status.State == api.TaskRunning && d.snap().Services[task.ServiceID].Spec.Mode.Job() {
			status := task.Status
			status.State = api.TaskComplete
			d.report(task, status)
		}
	}
	d.settle()
}

// moveWithStep deploys that service on n1, and then moves it to n3 with its files.
func (d *disks) moveWithStep() {
	d.deployWithStep("1")
	d.mkdir("n3", "/srv/none/d", true)
	d.deployWithStep("1", on("n3"))
}

func TestStepFollowsItsMovedService(t *testing.T) {
	d := newDisks(t)
	d.moveWithStep()
	next := d.started
	d.started = func(task *api.Task) {
		if task.NodeID != "n3" {
			t.Errorf("%s starts on the old files of %s", task.Name(), task.NodeID)
		}
		next(task)
	}
	d.deployWithStep("2")
}

func TestRenamedServiceWhileItsNodeIsDown(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n1", "/srv/d", true)
	d.mkdir("n2", "/srv/d", false)
	d.mkdir("n3", "/srv/d", false)
	d.do(d.stack(postgres("db", "/srv/d")))
	d.mkdir("n2", "/srv/d", true) // an old copy
	d.lose("n1")
	if next := d.stack(postgres("pg", "/srv/d")); !d.isRefused(next) {
		d.do(next)
		d.runsOn("pg.1 waits")
	}
}

// 0.6.0 has held a database in any path.
func TestDatabaseBelowASystemPath(t *testing.T) {
	for _, dir := range []string{"/var/lib/docker/data/pg", "/usr/src/shop/pg", "/run/media/ssd/pg"} {
		t.Run(dir, func(t *testing.T) {
			d := newDisks(t)
			d.do(d.stack(postgres("db", dir)))
			d.mustFindFiles("shop_db", dir)
			d.lose("n1")
		})
	}
}

func TestAnotherVolumeAfterAFailedCopy(t *testing.T) {
	c := awaitCopy(t, false)
	next := c.file(shop(pg("other")))
	next.Left, next.Contents = database.Contents{{Volume: "shop_data"}: false}, database.Contents{{Volume: "shop_other"}: false}
	plan := c.do(next)
	if len(plan.Lapses) == 0 && len(imports(c.snap())) == 0 {
		t.Errorf("no copy and no lapse: %q, warnings %q", c.live(), plan.Warnings)
	}
}

// The volume is forgotten while its node is paused or cut off, but its task is never replaced.
func TestTaskOutlivesAForget(t *testing.T) {
	d := newDisks(t)
	d.do(d.stack(mounting("a", "one:/data")))
	d.do(availability("n1", api.AvailabilityPause))
	changes, _, err := volume.PlanForget(d.snap(), "shop_one")
	if err != nil {
		t.Fatal(err)
	}
	d.commit(changes...)
	d.do(availability("n1", api.AvailabilityActive))
	d.lose("n1")
	d.runsOn("a.1 waits")
}

func TestCopyOnANodeThatTheNewConstraintsExclude(t *testing.T) {
	d := newDisks(t)
	d.do(d.stack(mounting("a", "./d:/data")))
	d.refuses(d.stack(mounting("a", "one:/data", on("n2"))), "the constraints of service shop_a exclude that node")
	d.runsOn("a.1 n1")
}

func TestCopyStopsAnotherStack(t *testing.T) {
	c := newCluster(t, 3, 1)
	project, err := compose.Load(t.Context(), "admin", []compose.Source{{Name: "compose.yaml", Content: []byte("services: {" + withMounts("files", "/srv:/srv", onN2) + "}")}}, compose.Options{WorkingDir: "/opt"})
	if err != nil {
		t.Fatal(err)
	}
	req := &api.DeployRequest{Stack: "admin", Services: project.Services}
	for _, n := range project.Networks {
		req.Networks = append(req.Networks, api.NetworkSpec(n))
	}
	c.do(change.Deploy{DeployRequest: req})
	c.do(c.file(shop(withMounts("web", "/srv/shop:/a", onN2))))
	plan := c.begin(c.file(shop(withMounts("web", "data:/a"))))
	if c.gaps["admin_files"] {
		t.Errorf("the deploy of shop stops admin_files: %q\nwarnings: %q", c.live(), plan.Warnings)
	}
}

func TestPrintedWayOutSplitsAPreparedDirectory(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n1", "/srv/d", true)
	d.do(d.stack(mounting("a", "/srv/d:/data"), mounting("b", "/srv/d:/data:ro")))
	d.refuses(change.RemoveNode{Node: "n1"}, "the only constraint of shop_a and of shop_b")
}

func TestAbandonOfAnUpgradedDirectory(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n1", "/srv/d", true)
	old := d.stack(mounting("a", "/srv/d:/data"))
	old.Directories = home.Answers{} // 0.6.0 records nothing
	d.do(old)
	d.watch()
	d.lose("n1")
	d.do(change.RemoveNode{Node: "n1", Volumes: api.VolumesAbandoned})
	d.runsOn("a.1 n2")
}

func TestWaitedForNodeOfOneSlot(t *testing.T) {
	d := newDisks(t)
	d.do(d.stack(postgres("db", "./d", replicas(2))))
	d.lose("n2")
	d.refuses(change.RemoveNode{Node: "n2"}, "`orch volume forget /srv/none/d`")
	d.forget("/srv/none/d")
	d.runsOn("db.1 n1", "db.2 n3")
}

func TestUnpinningAfterTheOldNodeIsRemoved(t *testing.T) {
	d := newDisks(t)
	d.moveWithStep()
	d.lose("n1")
	d.do(change.RemoveNode{Node: "n1"})
	d.deployWithStep("2")
	d.runsOn("a.1 n3")
}

func TestEditedRelativePathIsIgnored(t *testing.T) {
	dir := t.TempDir()
	load := func(mounts string, deployed []api.Service) *compose.Project {
		text := "services: {" + mounting("a", mounts) + "}"
		project, err := compose.Load(t.Context(), "shop", []compose.Source{{Name: "compose.yaml", Content: []byte(text)}},
			compose.Options{WorkingDir: dir, Remote: true, Deployed: func() ([]api.Service, error) { return deployed, nil }})
		if err != nil {
			t.Fatal(err)
		}
		return project
	}
	first := load("./old/data:/data", nil)
	next := load("./data:/data ./uploads:/uploads", []api.Service{{Stack: "shop", Spec: first.Services[0]}})
	for _, m := range next.Services[0].Task.Mounts {
		if m.Source != dir+m.Target {
			t.Errorf(".%s means %s, with the warnings %v", m.Target, strings.TrimPrefix(m.Source, dir), next.Warnings)
		}
	}
}

// Services that share a new directory find no room. The leader plans them again after each change in the cluster.
func BenchmarkSharersThatWait(b *testing.B) {
	d := newDisks(b)
	var services []string
	for i := range 100 {
		services = append(services, mounting(fmt.Sprint("s", i), "./d:/data", "deploy: {resources: {reservations: {memory: 99g}}}"))
	}
	d.do(d.stack(services...))
	for b.Loop() {
		d.step()
	}
}

// The user has put the files on a node, which is down at the first deploy.
func TestFirstDeployWhileANodeIsDown(t *testing.T) {
	d := newDisks(t)
	d.mkdir("n3", "/srv/d", true)
	d.lose("n3")
	data := mounting("a", "/srv/d:/data")
	d.refuses(d.stack(data), "may exist only on n3")

	d.do(d.stack(
		mounting("logs", "/srv/logs:/var/log/app"), mounting("global", "/srv/g:/data", "deploy: {mode: global}"),
		mounting("elsewhere", "/srv/e:/data", "deploy: {placement: {constraints: [node.hostname!=n3]}}"),
	))

	d.changeNode("n3", func(n *api.Node) { n.State = api.NodeReady })
	d.mustFindFiles("shop_a", "/srv/d")
	d.do(d.stack(data))
	d.runsOn("a.1 n3")
}

func TestDrainedNodeThatIsDownHoldsUpNoDirectory(t *testing.T) {
	d := newDisks(t)
	d.lose("n3")
	data := mounting("a", "/srv/d:/data")
	d.refuses(d.stack(data), "`orch node drain n3`")
	d.do(availability("n3", api.AvailabilityDrain))
	d.do(d.stack(data))
	d.runsOn("a.1 n1")
}
