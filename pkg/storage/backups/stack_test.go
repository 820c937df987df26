package backups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// app has a database and files that no task ties together, a migration, and a step of pre_start.
const app = `
services:
  db: {image: db, volumes: ["data:/data"] DB}
  store: {image: store, volumes: ["files:/files"] STORE}
  migrate: {image: web, depends_on: {db: {condition: service_healthy}}}
  web: {image: web, pre_start: [{command: step}], depends_on: {migrate: {condition: service_completed_successfully}}}
volumes:
  data: {POLICY}
  files: {POLICY}
`

const hourly = "x-orch: {backup: {to: offsite, every: 1h}}"

func onNode(name string) string {
	return ", deploy: {placement: {constraints: [node.hostname==" + name + "]}}"
}

var (
	production = strings.NewReplacer(" DB", "", " STORE", "", "POLICY", hourly).Replace(app)
	stagingApp = strings.NewReplacer(" DB", onNode("n2"), " STORE", onNode("n3"), "POLICY", "").Replace(app)
)

// twoStacks returns a cluster with the stack shop, whose volumes have backups of 03:00 and 04:00, and a stack staging.
func twoStacks(t *testing.T, shopFile, stagingFile string) *cluster {
	c := newCluster(t, shopFile)
	c.must(c.edit(c.stack("staging", stagingFile)))
	for _, step := range []string{"shop_migrate", "shop_web-pre-start-1", "staging_migrate", "staging_web-pre-start-1"} {
		c.end(step, api.TaskComplete)
	}
	for range 2 {
		for _, name := range api.SortedKeys(newCatalog(c.snap()).policies) {
			c.backUpNow(name)
		}
		c.now = c.now.Add(time.Hour)
	}
	return c
}

// end ends the running tasks of a service.
func (c *cluster) end(service string, state api.TaskState) {
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.ServiceName == service && t.Status.State == api.TaskRunning {
			next := *t
			next.Status.State = state
			c.commit([]api.Change{{Task: &next}}, nil)
		}
	}
	c.settle()
}

// stagingRuns checks which services of staging have a running task.
func (c *cluster) stagingRuns(want ...string) {
	c.t.Helper()
	var got []string
	for _, task := range c.running() {
		if name, is := strings.CutPrefix(task, "staging_"); is {
			got = append(got, name[:strings.Index(name, ".")])
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Fatalf("running services of staging (-want +got):\n%s", diff)
	}
}

// stateOfShop returns all that the cluster knows about the stack shop.
func (c *cluster) stateOfShop() (objects []any) {
	for _, svc := range api.Sorted(c.snap().Services) {
		if svc.Stack == "shop" {
			objects = append(objects, svc.Meta)
		}
	}
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.Stack == "shop" {
			objects = append(objects, t.Meta)
		}
	}
	cat := newCatalog(c.snap())
	for _, name := range []string{"shop_data", "shop_files"} {
		objects = append(objects, cat.records.Get(name), cat.backupsFor(name))
	}
	return objects
}

func intoStaging(except ...string) api.TransferRequest {
	return api.TransferRequest{Kind: api.TransferRestore, Stack: &api.StackRestore{Into: "staging", From: "shop", Except: except}}
}

func pairsOf(t *api.Transfer) string {
	return strings.Join(mapped(t.Volumes, func(v api.TransferVolume) string {
		return fmt.Sprintf("%s of %s to %s on %s", v.Backup.Volume, v.Backup.At.Format("15:04"), v.Name, t.TargetName(v))
	}), ", ")
}

func TestStackRestore(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	before, req := c.stateOfShop(), intoStaging()
	req.At = c.now.Add(-90 * time.Minute)
	restore := c.until(api.TransferCopying, req)
	if got, want := pairsOf(restore), "shop_data of 03:00 to staging_data on n2, shop_files of 03:00 to staging_files on n3"; got != want || len(restore.Warnings) > 0 {
		t.Errorf("got %q with the warnings %q, want %q", got, restore.Warnings, want)
	}
	if again, err := c.start(req); err != nil || again.ID != restore.ID {
		t.Errorf("the repeated request: %+v, %v", again, err)
	}
	_, err := c.start(intoStaging("files"))
	wantRefusal(t, err, "the restore of stack staging from shop has not ended")

	c.stagingRuns("db", "store", "web")
	c.step(restore, nil)
	c.stagingRuns()
	c.finish(restore)
	c.stagingRuns("db", "migrate", "store")
	c.commit(transferRecords.Delete(c.snap(), restore.ID), nil) // a migration may outlast the record
	c.end("staging_migrate", api.TaskComplete)
	c.stagingRuns("db", "store", "web-pre-start-1")
	c.end("staging_web-pre-start-1", api.TaskComplete)
	c.stagingRuns("db", "store", "web")
	if left := api.SortedKeys(api.ServiceHolds.Encoded(c.snap())); len(left) > 0 {
		t.Errorf("holds are left: %v", left)
	}
	c.lists("shop_data n1 current", "shop_files n1 current", "staging_data n2 current", "staging_files n3 current")

	c.must(c.edit(c.stack("staging", strings.Replace(stagingApp, "data: {}", "data: {"+hourly+"}", 1))))
	if entries, _ := newCatalog(c.snap()).entries([]string{"staging_data"}, c.now); !entries[0].LastBackup.IsZero() {
		t.Errorf("production's backup counts as staging's: %+v", entries)
	}
	c.backUp("staging_data")
	if diff := cmp.Diff(before, c.stateOfShop()); diff != "" {
		t.Errorf("production has changed (-before +after):\n%s", diff)
	}
}

func TestStackAwaitsItsFailedMigration(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	c.until(api.TransferDone, intoStaging())
	c.end("staging_migrate", api.TaskFailed)
	c.now = c.now.Add(time.Hour)
	c.settle()
	c.stagingRuns("db", "store")
	c.must(c.edit(c.stack("staging", stagingApp)))
	c.end("staging_migrate", api.TaskComplete)
	c.end("staging_web-pre-start-1", api.TaskComplete)
	c.stagingRuns("db", "store", "web")
}

func TestFailedStackRestoreRunsNoMigration(t *testing.T) {
	for _, phase := range []api.TransferPhase{api.TransferCopying, api.TransferStopping} {
		c := twoStacks(t, production, stagingApp)
		restore := c.until(phase, intoStaging())
		c.setState("n3", api.NodeDown) // the second target
		c.step(restore, checkViable(c.snap(), restore))
		if restore.Phase != api.TransferFailed {
			t.Errorf("the restore is %s", restore.Phase)
		}
		c.stagingRuns("db", "web")
	}
}

// Tasks must not find new data on one node, and old data on another.
func TestPartlyInstalledStackStaysStopped(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	restore := c.until(api.TransferInstalling, intoStaging())
	c.step(restore, errors.Join(errPartlyInstalled, &nodeError{hostname: "n3", err: api.Errorf(api.CodeConflict, "in use")}))
	c.stagingRuns()
	c.finish(restore)
	c.stagingRuns("db", "migrate", "store")
}

func TestStackRestoreReplacesMirrorsOnEachTarget(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	spec := api.MirrorSpec{Volume: "staging_files", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), spec.Volume, &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1,
		Primary: api.MirrorSide{Node: "n3", Hostname: "n3"}}))
	restore := c.until(api.TransferInstalling, intoStaging())
	if waits, err := c.waitsForMirrors(restore); !waits || volume.TargetOf(restore, spec.Volume) != "n3" {
		t.Errorf("the restore does not wait for the mirror on n3: %v", err)
	}
}

func TestStackPairs(t *testing.T) {
	// file returns a stack whose service db mounts these volumes.
	file := func(replicas int, volumes ...string) string {
		mounts := mapped(volumes, func(v string) string { key, _, _ := strings.Cut(v, ":"); return key + ":/" + key })
		return fmt.Sprintf("services:\n  db: {image: db, deploy: {replicas: %d}, volumes: [%s]}\nvolumes: {%s}", replicas, strings.Join(mounts, ", "), strings.Join(volumes, ", "))
	}
	data, logs := "data: {"+hourly+"}", "logs: {"+hourly+"}"
	slots := func(stack string) string { return "data: {name: '" + stack + "_data_{{.Task.Slot}}', " + hourly + "}" }
	for name, tc := range map[string]struct {
		shop, staging string
		except        []string
		want          []string // the pairs, or parts of the error
	}{
		"no backup":  {file(1, data, "logs: {}"), file(1, "data: {}", "logs: {}"), nil, []string{"shop_logs has no backup", "add --except logs"}},
		"left out":   {file(1, data, logs), file(1, "data: {}", "logs: {}"), []string{"logs"}, []string{"shop_data staging_data"}},
		"typo":       {file(1, data, logs), file(1, "data: {}", "logs: {}"), []string{"log"}, []string{`--except "log"`, "They have data, logs"}},
		"nothing":    {file(1, data), file(1, "data: {}"), []string{"data"}, []string{"nothing to restore"}},
		"cache":      {file(1, data, "tmp: {}"), file(1, "data: {}", "tmp: {labels: {orch.cache: 'true'}}"), nil, []string{"shop_data staging_data"}},
		"own names":  {file(1, "data: {name: live, "+hourly+"}"), file(1, "data: {name: test}"), nil, []string{"live test"}},
		"slots":      {file(2, slots("shop")), file(2, slots("staging")), nil, []string{"shop_data_1 staging_data_1", "shop_data_2 staging_data_2"}},
		"more slots": {file(2, slots("shop")), file(1, slots("staging")), nil, []string{"shop_data_2 has no partner", "--except data_2"}},
		"all slots":  {file(2, slots("shop")), file(2, slots("staging")), []string{"data"}, []string{"nothing to restore"}},
		"no tasks":   {file(1, data, logs), file(0, "data: {}", "logs: {}"), nil, []string{"shop_data staging_data", "shop_logs staging_logs"}},
		"no partner": {file(1, data, logs), file(1, "data: {}", "tmp: {}"), nil,
			[]string{"staging_tmp has no partner in stack shop", "shop_logs has no partner in stack staging", "--except tmp --except logs"}},
		"production's own": {file(1, data, logs), strings.Replace(file(1, "data: {}", "logs: {name: shop_logs, external: true}"), ":/logs", ":/logs:ro", 1), nil,
			[]string{"shop_logs belongs to service shop_db too"}},
	} {
		t.Run(name, func(t *testing.T) {
			restore, err := twoStacks(t, tc.shop, tc.staging).start(intoStaging(tc.except...))
			if err != nil {
				for _, part := range tc.want {
					wantRefusal(t, err, part)
				}
				return
			}
			got := mapped(restore.Volumes, func(v api.TransferVolume) string { return v.Backup.Volume + " " + v.Name })
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("pairs (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStackRestoreRefusals(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	stacks := func(into, from string) api.TransferRequest {
		return api.TransferRequest{Kind: api.TransferRestore, Stack: &api.StackRestore{Into: into, From: from}}
	}
	guess := func(from string) api.TransferRequest {
		return api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"staging_data"}, From: from}
	}
	early := intoStaging()
	early.At = c.now.Add(-24 * time.Hour)
	for want, req := range map[string]api.TransferRequest{
		"staging_data has no backup":    stacks("shop", "staging"),
		`found no other stack "shop"`:   stacks("shop", "shop"),
		`found no other stack "shpo"`:   stacks("staging", "shpo"),
		`no stack "stage" with named`:   stacks("stage", "shop"),
		"its oldest is from 2026-01-02": early,
		"shop_data is none. `orch volume restore --stack staging --from-stack shop`": guess("shop_data"),
		"shop is none. `orch volume restore --stack staging --from-stack shop`":      guess("shop"),
	} {
		_, err := c.start(req)
		wantRefusal(t, err, want)
	}
}

func TestRefusalWithoutAnyVolumeToRestore(t *testing.T) {
	c := twoStacks(t, production, stagingApp)
	swapped := api.TransferRequest{Kind: api.TransferRestore, Stack: &api.StackRestore{Into: "shop", From: "staging"}}
	early := intoStaging()
	early.At = c.now.Add(-24 * time.Hour)
	for isSwapped, req := range map[bool]api.TransferRequest{true: swapped, false: early} {
		_, err := c.start(req)
		wantRefusal(t, err, "can be restored")
		if text := fmt.Sprint(err); strings.Contains(text, "--except") || strings.Contains(text, "may be swapped") != isSwapped {
			t.Errorf("swapped: %v: %s", isSwapped, text)
		}
	}
}

// If both stacks have backups, swapped names would overwrite production.
func TestSwappedStacksNeedConsent(t *testing.T) {
	needs := func(c *cluster, into, from string) []api.LapseID {
		req := api.TransferRequest{Kind: api.TransferRestore, Stack: &api.StackRestore{Into: into, From: from}}
		restore, _, err := prepare(c.snap(), &req, c.newID(), c.now)
		c.must(err)
		return api.Unaccepted(checkDirection(c.snap(), restore, api.Consent{Accepted: []api.LapseID{"overwrite:test"}}, false))
	}
	c := twoStacks(t, oneDatabase, strings.Replace(oneDatabase, hourly, "", 1))
	c.must(c.edit(c.stack("test", oneDatabase)))
	c.backUp("test_data")
	got := slices.Concat(needs(c, "staging", "shop"), needs(c, "test", "shop"), needs(c, "shop", "test"))
	if diff := cmp.Diff([]api.LapseID{"overwrite:shop"}, got); diff != "" {
		t.Errorf("to accept (-want +got):\n%s", diff)
	}
}

// Production is in another cluster, and its stack has the same name.
func TestStackRestoreFromAnotherCluster(t *testing.T) {
	c := newCluster(t, oneDatabase)
	foreign := func(id string, age time.Duration) *api.VolumeBackup {
		return &api.VolumeBackup{ID: id, Volume: "shop_data", Store: "offsite", Slot: 1, At: c.now.Add(-age), Bytes: 1, Cluster: "live", Imported: true}
	}
	c.commit(planBackups(c.snap(), []*api.VolumeBackup{foreign("imported", 48*time.Hour)}))
	found := []*api.VolumeBackup{foreign("older", 2*time.Hour), foreign("newest", time.Hour)}
	c.backUp("shop_data")
	req := api.TransferRequest{Kind: api.TransferRestore, Stack: &api.StackRestore{Into: "shop", From: "shop"}}
	restore, changes, err := prepareWith(found, c.snap(), &req, c.newID(), c.now)
	c.must(c.try(changes, err))
	c.finish(restore)
	known := mapped(slices.DeleteFunc(newCatalog(c.snap()).backupsFor("shop_data"), func(b *api.VolumeBackup) bool { return !b.Imported }),
		func(b *api.VolumeBackup) string { return b.ID })
	if restore.Volumes[0].Backup.ID != "newest" || restore.Stack.Cluster != "live" || !slices.Equal(known, []string{"imported", "newest"}) {
		t.Errorf("restored %+v of %+v, and imported %v", restore.Volumes[0].Backup, restore.Stack, known)
	}
}

// A leader of 0.6.0 would put all volumes on one node, and would start the services before their migrations.
func TestStackRestoreIsAnAddition(t *testing.T) {
	c, req := twoStacks(t, oneDatabase, oneDatabase), intoStaging()
	_, changes, err := prepare(c.snap(), &req, c.newID(), c.now)
	c.must(err)
	if len(api.AdditionsIn(&req)) != 1 || len(api.AdditionsStoredBy(changes)) != 1 {
		t.Errorf("in the request: %v, in the state: %v", api.AdditionsIn(&req), api.AdditionsStoredBy(changes))
	}
}
