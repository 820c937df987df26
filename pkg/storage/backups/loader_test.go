package backups

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

const loaderStack = `
services:
  db: {image: "postgres:16", volumes: ["data:/data"]}
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
`

// loaderFile returns loaderStack with other keys in place of the image.
func loaderFile(keys string) string {
	return strings.Replace(loaderStack, `image: "postgres:16"`, keys, 1)
}

func (c *cluster) loaderDeploy(file string) {
	c.t.Helper()
	if err := c.deploy(file); err != nil {
		c.t.Fatal(err)
	}
}

// loaderOnN1 returns the spec of the service that loads a dump of shop_data.
func (c *cluster) loaderOnN1() api.ServiceSpec {
	c.t.Helper()
	b := &api.VolumeBackup{Volume: "shop_data", Slot: 1, Dump: api.DumpPostgres}
	spec, _, err := newCatalog(c.snap()).loader(staging{node: "n1", volume: "shop_data", slot: 1, scratch: scratchName(c.newID(), 0), backup: b})
	if err != nil {
		c.t.Fatal(err)
	}
	return spec
}

// loaderCrash is loaderFail, and lets a minute pass.
func (c *cluster) loaderCrash() {
	c.loaderFail()
	c.now = c.now.Add(time.Minute)
}

// loaderFail gives n1 the image of an update, and lets the new task there fail.
func (c *cluster) loaderFail() {
	for _, t := range tasksWith(c.snap(), "shop_data", "n1") {
		if next := *t; t.Fetch != nil {
			next.Status.Fetched = t.Fetch.Round
			c.commit([]api.Change{{Task: &next}}, nil)
		}
	}
	c.settle()
	for _, t := range tasksWith(c.snap(), "shop_data", "n1") {
		next := *t
		next.Status.State, next.Status.Message = api.TaskFailed, "the data directory is of another version"
		c.commit([]api.Change{{Task: &next}}, nil)
	}
	c.settle()
}

func (c *cluster) failMigrations() {
	for _, t := range c.snap().Tasks {
		if next := *t; t.IsRunningMigration() {
			next.Status.State = api.TaskFailed
			c.commit([]api.Change{{Task: &next}}, nil)
		}
	}
	c.settle()
}

func TestLoaderHasNoHooksAndNoOutside(t *testing.T) {
	c := newCluster(t, loaderFile(`image: db, post_start: [{command: ./register.sh}], pre_stop: [{command: ./deregister.sh}]`))
	if spec := c.loaderOnN1(); spec.Task.Hooks != nil || spec.Task.NetworkMode != api.NetworkNone {
		t.Errorf("the loader has the hooks %+v and the network mode %q", spec.Task.Hooks, spec.Task.NetworkMode)
	}
}

func TestDumpIsLoadedByTheVersionThatOpensIt(t *testing.T) {
	for name, tt := range map[string]struct {
		keys, want string
		crash      bool
	}{
		"the update waits for its step": {`image: "postgres:17", pre_start: [{command: [check]}]`, "postgres:16", false},
		"the update has failed":         {`image: "postgres:17", restart: "no"`, "postgres:17", true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, loaderStack)
			c.backUp("shop_data")
			if c.loaderDeploy(loaderFile(tt.keys)); tt.crash {
				c.loaderCrash()
			}
			got := []string{c.loaderOnN1().Task.Image}
			c.failMigrations() // a restore waits for them
			c.until(api.TransferDone, request(api.TransferRestore, ""))
			for _, task := range tasksWith(c.snap(), "shop_data", "n1") {
				if task.ServiceName == "shop_db" {
					got = append(got, task.Spec.Image)
				}
			}
			if diff := cmp.Diff([]string{tt.want, tt.want}, got); diff != "" {
				t.Errorf("the images that load the dump and open the volume (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRestoreResumesTheUpdateThatItRepairs(t *testing.T) {
	c := newCluster(t, loaderStack)
	c.backUp("shop_data")
	c.loaderDeploy(loaderFile(`image: "postgres:17", restart: "no"`))
	if c.loaderCrash(); !c.snap().ServiceByName("shop_db").Update.Paused() {
		t.Fatal("the update is not paused")
	}
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.now = c.now.Add(time.Minute)
	c.settle()
	if u := c.snap().ServiceByName("shop_db").Update; u.State != api.UpdateCompleted || u.Message != "" {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
}

func TestRestoreEndsTheCrashLoopOfAnUpdate(t *testing.T) {
	c := newCluster(t, loaderStack)
	c.backUp("shop_data")
	c.loaderDeploy(loaderFile(`image: "postgres:17", deploy: {restart_policy: {delay: 1s}, update_config: {monitor: 20s}}`))
	loops := func() int {
		svc := c.snap().ServiceByName("shop_db")
		return orchestrator.CrashLoops(svc, find.Tasks(c.snap(), svc.ID), c.now)
	}
	for range 3 {
		c.now = c.now.Add(2 * time.Second)
		c.settle()
		c.loaderFail()
	}
	if loops() != 1 {
		t.Fatal("the service is in no crash loop")
	}
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.now = c.now.Add(2 * time.Second)
	c.settle()
	c.now = c.now.Add(30 * time.Second)
	if c.settle(); loops() != 0 {
		t.Error("the crash loop goes on")
	}
}

func TestRestoreLeavesOtherReplicasAtTheOldVersion(t *testing.T) {
	const replicas = `, deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}`
	c := newCluster(t, loaderFile(`image: "postgres:16"`+replicas))
	c.backUp("shop_data")
	c.loaderDeploy(loaderFile(`image: "postgres:17"` + replicas))
	c.loaderCrash()
	req := request(api.TransferRestore, "")
	req.From = "n1"
	c.until(api.TransferDone, req)
	if u := c.snap().ServiceByName("shop_db").Update; !u.Paused() {
		t.Errorf("the update is %s", u.State)
	}
}

func TestOwnCommandsLeaveSecondVolumesAlone(t *testing.T) {
	c := newCluster(t, strings.Replace(loaderStack, `"data:/data"`, `"data:/data", "keys:/keys"`, 1)+"  keys:\n")
	for kind, want := range map[api.DumpKind][]string{api.DumpPostgres: {"shop_keys"}, api.DumpCustom: nil} {
		v := &api.TransferVolume{Name: "shop_data", Slots: []int{1}, Backup: &api.VolumeBackup{Dump: kind}}
		if diff := cmp.Diff(want, secondVolumes(c.snap().ServiceByName("shop_db"), v, c.snap().Nodes["n1"])); diff != "" {
			t.Errorf("second volumes of %s (-want +got):\n%s", kind, diff)
		}
	}
}

func TestLoaderHasTheSubpathsOfAllServices(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, volumes: [{type: volume, source: data, target: /data, volume: {subpath: db}}]}
  web: {image: web, volumes: [{type: volume, source: data, target: /files, read_only: true, volume: {subpath: files}}]}
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
`)
	var got []string
	for _, m := range c.loaderOnN1().Task.Mounts {
		got = append(got, m.Subpath)
	}
	if diff := cmp.Diff([]string{"db", "files"}, got); diff != "" {
		t.Errorf("the subpaths (-want +got):\n%s", diff)
	}
}

func TestStepBesideTheOldDatabaseIsAnnounced(t *testing.T) {
	for step, want := range map[string]bool{
		`{command: [upgrade]}`:                           true,
		`{command: [upgrade], per_replica: true}`:        false,
		`{command: [check], volumes: ["data:/data:ro"]}`: false,
	} {
		file := loaderFile(`image: "postgres:17", pre_start: [` + step + `]`)
		warns := func(c *cluster) bool {
			return slices.ContainsFunc(c.warnings, func(w string) bool { return strings.Contains(w, "shop_data") && strings.Contains(w, "per_replica") })
		}
		c := newCluster(t, loaderStack)
		if c.loaderDeploy(file); warns(c) != want {
			t.Errorf("%s: the update warns %q", step, c.warnings)
		}
		if c := newCluster(t, file); warns(c) {
			t.Errorf("%s: the first deploy warns %q", step, c.warnings)
		}
	}
}
