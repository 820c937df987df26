package backups

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/leader"
	"github.com/orch-dev/orch/pkg/reconcile"
	"github.com/orch-dev/orch/pkg/restic"
	"github.com/orch-dev/orch/pkg/volume"
)

// saveState returns a function that restores the present state on n3. The workers n1 and n2 survive with their volumes.
// Each of edits changes the state just before it is saved.
func (c *cluster) saveState(edits ...func()) (restore func()) {
	restoreUnheard := c.saveStateUnheard(edits...)
	return func() {
		report := restoreUnheard()
		report("n1")
		report("n2")
		c.loseContainers("n1")
	}
}

// saveStateUnheard is saveState for a test that lets each worker send its first report.
func (c *cluster) saveStateUnheard(edits ...func()) (restore func() (report func(api.NodeID))) {
	for _, id := range []api.NodeID{"n1", "n2"} {
		c.changeNode(id, func(n *api.Node) { n.Role = api.RoleWorker })
	}
	for _, edit := range edits {
		edit()
	}
	var file bytes.Buffer
	save, err := c.store.Save()
	c.must(err)
	c.must(save(&file))
	return func() func(api.NodeID) {
		survivors := c.snap().Nodes
		c.store, c.planner = state.New(), reconcile.Planner{Steps: c.features.Steps()}
		c.must(c.store.Restore(&file))
		c.recoverUnheard()
		return func(id api.NodeID) {
			c.changeNode(id, func(n *api.Node) { n.Info, n.State = survivors[id].Info, survivors[id].State })
		}
	}
}

// recover makes n3 the only manager, in a new Raft group.
func (c *cluster) recover() {
	before := c.snap().Nodes
	c.recoverUnheard()
	for id := range c.snap().Nodes {
		c.changeNode(id, func(n *api.Node) { n.Info.EngineVersion = before[id].Info.EngineVersion })
	}
	c.settle()
}

// recoverUnheard is recover before any worker has reported.
func (c *cluster) recoverUnheard() {
	entry, err := state.Encode(leader.PlanAlone(c.snap(), c.snap().Nodes["n3"], 1, c.now))
	c.must(err)
	if refused := c.store.Apply(c.store.Index()+api.IndexLeap, entry); refused != nil {
		c.t.Fatal(refused)
	}
	c.settle()
}

// advice returns the first command of the only problem with a volume.
func (c *cluster) advice() string {
	c.t.Helper()
	found := slices.DeleteFunc(problems(c.snap(), c.now), func(p api.Problem) bool { return p.Kind != api.KindVolume })
	if len(found) != 1 {
		c.t.Fatalf("problems: %+v", found)
	}
	return regexp.MustCompile("`(.*?)`").FindStringSubmatch(found[0].Do)[1]
}

func (c *cluster) advises(want string) {
	c.t.Helper()
	if got := c.advice(); got != want {
		c.t.Errorf("the advice is %q, want %q", got, want)
	}
}

func TestRestoredStateStartsNoTaskOnAnOldCopy(t *testing.T) {
	for _, choice := range []string{"n1", "n2"} {
		c := newCluster(t, oneDatabase)
		restore := c.saveState()
		c.until(api.TransferDone, request(api.TransferMove, "n2"))
		c.now = c.now.Add(3 * day)
		restore()
		c.runs()
		c.advises("orch volume use shop_data --node n2")
		if entries, _ := newCatalog(c.snap()).entries(nil, c.now); !strings.Contains(entries[1].Problem, "it has newer data") {
			t.Errorf("the list says %+v", entries[1])
		}
		_, err := newCatalog(c.snap()).removable(&api.RemoveVolumeRequest{Volume: "shop_data", Node: "n2"}, 0)
		wantRefusal(t, err, "choose the newer copy")
		_, err = newCatalog(c.snap()).takeRequest(newCatalog(c.snap()).where("shop_data", (*volumeCopy).current), "")
		wantRefusal(t, err, "its copy on n1 is out of date")

		c.until(api.TransferDone, request(api.TransferUse, choice))
		c.runs("shop_db.1 on " + choice)
		c.loseContainers(api.NodeID(choice))
		c.runs("shop_db.1 on " + choice)
	}
}

// The leader of a restored state can order a backup before it has the report that tells of a newer copy.
func TestBackupOfACopyThatTurnsOutOld(t *testing.T) {
	c := newCluster(t, oneDatabase)
	before := newCatalog(c.snap())
	group := before.where("shop_data", (*volumeCopy).current)
	req, err := before.takeRequest(group, "")
	c.must(err)
	made, err := asOrdered(req, []api.VolumeBackup{{ID: strings.Repeat("a", 64), Volume: "shop_data", At: c.now}}, "n1", c.now)
	c.must(err)

	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	restore()
	_, err = planOutcome(c.snap(), group, "", made, c.now, nil)
	wantRefusal(t, err, "its copy on n1 is out of date")
}

func TestOldCopyKnowsThatItWasReplaced(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	c.changeNode("n2", func(n *api.Node) { n.State = api.NodeDown })
	restore()
	c.runs()
	c.advises("orch volume restore shop_data")
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.runs("shop_db.1 on n1")
}

func TestStateFromBeforeAVolumeWaitsForItsNewestCopy(t *testing.T) {
	for _, returns := range []bool{true, false} {
		c := newCluster(t, "services: {web: {image: web}}")
		restore := c.saveState()
		c.must(c.deploy(oneDatabase))
		first := volume.Copies(c.snap())[0].Node
		second := map[bool]api.NodeID{true: "n2", false: "n1"}[first == "n1"]
		c.until(api.TransferDone, request(api.TransferMove, string(second)))
		unreported := c.snap().Nodes[second].Info
		c.wipe(second)
		restore()
		c.must(c.deploy(oneDatabase))
		if copies := volume.Copies(c.snap()); len(copies) > 0 {
			t.Fatalf("the database has started without its data: %+v", copies)
		}
		if returns {
			c.changeNode(second, func(n *api.Node) { n.Info = unreported })
			c.settle()
		} else {
			c.must(c.forget("shop_data"))
		}
		if current := volume.Read(c.snap()).Get("shop_data").Current(1); current == nil || returns && current.Node != second {
			t.Errorf("the database has the copy %+v; the node has returned: %t", current, returns)
		}
	}
}

func TestRestoredStateAcceptsARestoreInPlace(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	restore()
	c.runs("shop_db.1 on n1")
}

func TestEveryEmptyStartKeepsTheLastGoodBackup(t *testing.T) {
	for name, mishap := range map[string]func(*cluster){
		"volume forget": func(c *cluster) {
			c.setState("n1", api.NodeDown)
			c.must(c.forget("shop_data"))
		},
		"node rm --abandon-volumes": func(c *cluster) {
			c.setState("n1", api.NodeDown)
			c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAbandoned}))
		},
		"the engine has lost its data": func(c *cluster) {
			c.wipe("n1")
			c.loseContainers("n1")
			c.must(c.forget("shop_data"))
		},
		"the volume was made anew between two reports": func(c *cluster) {
			c.changeNode("n1", func(n *api.Node) { n.Info.Stamps = map[string]api.VolumeStamp{} })
			c.loseContainers("n1")
			c.must(c.forget("shop_data"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, withPolicy("every: 1h, keep: 2h"))
			c.backUp("shop_data")
			good := newCatalog(c.snap()).backups["shop_data"][0]
			mishap(c)
			c.backUpEach(time.Hour, 4, "shop_data")
			c.keeps(1 + 3)
			if restore := c.until(api.TransferCopying, request(api.TransferRestore, "")); !strings.Contains(strings.Join(restore.Warnings, ""), good.ID[:12]) {
				t.Errorf("the restore warns %q", restore.Warnings)
			}
		})
	}
}

func TestEmptyStartKeepsTheLastBackupOfEachCopy(t *testing.T) {
	for mode, copies := range map[string]int{"replicas: 2": 2, "mode: global": 3} {
		file := strings.Replace(withPolicy("every: 1h, keep: 2h"), "image: db,", "image: db, deploy: {"+mode+"},", 1)
		c := newCluster(t, oneDatabase)
		remove := change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}
		c.must(c.edit(remove))
		c.must(c.deploy(file))
		c.backUp("shop_data")
		c.must(c.edit(remove))
		for id := range c.snap().Nodes {
			c.removeByHand(id, "shop_data")
		}
		c.must(c.deploy(file))
		c.backUpEach(time.Hour, 4, "shop_data")
		c.keeps(copies * (1 + 3))
	}
}

func TestAMoveKeepsNoBackupForEver(t *testing.T) {
	c := newCluster(t, withPolicy("every: 1h, keep: 2h"))
	c.backUp("shop_data")
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.backUpEach(time.Hour, 4, "shop_data")
	c.keeps(3)
}

// Staging and production both have a stack shop, and one store.
func TestRestorePrefersItsOwnClustersBackup(t *testing.T) {
	c := newCluster(t, oneDatabase)
	add := func(id, cluster string, age time.Duration) {
		imported, err := unknownBackups(c.snap(), c.now, c.offsite(), []restic.Snapshot{{ID: id, Time: c.now.Add(-age), Host: "n1", Tags: backupTags(cluster, "shop_data")}})
		c.must(err)
		c.commit(backupRecords.Put(c.snap(), id, imported[0]))
	}
	chooses := func(req api.TransferRequest, want string, warnings int) {
		t.Helper()
		restore, _, err := prepare(c.snap(), &req, c.newID(), c.now)
		if c.must(err); restore.Volumes[0].Backup.ID != want || len(restore.Warnings) != warnings {
			t.Errorf("the restore takes %q, with the warnings %q", restore.Volumes[0].Backup.ID, restore.Warnings)
		}
	}
	add("staging", "other", time.Minute)
	chooses(request(api.TransferRestore, ""), "staging", 1)
	add("production", "c", time.Hour)
	chooses(request(api.TransferRestore, ""), "production", 0)
	chooses(api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data"}, Backup: "staging"}, "staging", 1)
}

func TestOldCopyThatIsNewerThanTheBackup(t *testing.T) {
	c := newCluster(t, oneDatabase)
	first := c.now
	c.backUp("shop_data")
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.setState("n2", api.NodeDown)
	c.advises("orch volume use shop_data --node n1")
	restore, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
	if c.must(err); restore.To != "n3" || !strings.Contains(strings.Join(restore.Warnings, ""), "node n1 has an old copy of shop_data that is newer than the backup") {
		t.Errorf("the restore goes to %s, and warns %q", restore.To, restore.Warnings)
	}

	c.setState("n2", api.NodeReady)
	c.now = c.now.Add(time.Hour)
	c.backUp("shop_data")
	c.setState("n2", api.NodeDown)
	c.advises("orch volume restore shop_data")

	c.until(api.TransferDone, request(api.TransferUse, "n1"))
	entries, err := newCatalog(c.snap()).entries(nil, c.now)
	if c.must(err); !entries[0].LastBackup.Equal(first) {
		t.Errorf("the last backup of n1's copy is from %v, want %v", entries[0].LastBackup, first)
	}
}

func TestAdviceForAPinnedDatabase(t *testing.T) {
	pinned := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {placement: {constraints: [node.hostname == n1, node.role == manager]}},", 1)
	c := newCluster(t, pinned)
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	c.advises("orch service update --detach --constraint-rm 'node.hostname==n1' shop_db && orch volume restore shop_data")
	c.must(c.deploy(strings.Replace(pinned, "node.hostname == n1, ", "", 1)))
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.runs("shop_db.1 on n2")
}

// asOfVersion03 leaves of the state only what version 0.3 has stored.
func (c *cluster) asOfVersion03() {
	next := *c.snap().Cluster
	next.VolumesRecorded = false
	changes := []api.Change{{Cluster: &next}}
	for _, n := range api.Sorted(c.snap().Nodes) {
		unstamped := *n
		unstamped.Info.Stamps = map[string]api.VolumeStamp{}
		changes = append(changes, api.Change{Node: &unstamped})
	}
	for _, r := range api.Sorted(c.snap().Records) {
		switch r.Kind {
		case "volume":
			changes = append(changes, api.Change{Record: r, Delete: true})
		case backupRecords.Name:
			b := checked(backupRecords.Get(c.snap(), r.ID))(c.t)
			changes = append(changes, checked(backupRecords.Put(c.snap(), r.ID, bare(b)))(c.t)...)
		}
	}
	c.commit(changes, nil)
}

func TestMigrationToRecords(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web}}")
	c.must(c.edit(draining("n2")))
	c.must(c.edit(draining("n3")))
	c.must(c.deploy(strings.Replace(withJob, "every: 1h", "every: 1d, keep: 30d", 1)))
	c.must(c.deploy(withPolicy("every: 1h, keep: 2d"))) // the job is left over
	c.backUpEach(time.Hour, 40, "shop_data")
	c.asOfVersion03()
	tasks, copies := c.snap().Tasks, c.snap().Cluster.Volumes

	c.commit(volume.Migrate(c.snap()), nil)
	c.settle()
	if !c.snap().Cluster.VolumesRecorded || len(c.snap().Tasks) != len(tasks) || !slices.Equal(c.snap().Cluster.Volumes, copies) {
		t.Errorf("after the migration: %+v", c.snap().Cluster)
	}
	c.now = c.now.Add(time.Hour)
	c.backUpEach(time.Hour, 60, "shop_data")
	c.keeps(40 + 49) // the earlier backups have the longest keep, and none is pinned
	if slices.ContainsFunc(newCatalog(c.snap()).backups["shop_data"], func(b *api.VolumeBackup) bool { return b.Pinned }) {
		t.Error("the migration counts as an empty start")
	}
}

func TestRehearsalLeavesNoStamps(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.commit(api.Rehearsals.Put(c.snap(), api.RehearsalName, &api.Rehearsal{}))
	c.until(api.TransferDone, request(api.TransferRestore, "n2"))
	if stamps := c.snap().Nodes["n2"].Info.Stamps; len(stamps) > 0 {
		t.Errorf("the real cluster would take these for its newest copies: %v", stamps)
	}
}

func TestScalingUpWarnsOfAnEmptyStart(t *testing.T) {
	c := newCluster(t, strings.NewReplacer("image: db,", "image: db, deploy: {replicas: 2},", "data: {x-orch", "data: {name: 'data{{.Task.Slot}}', x-orch").Replace(oneDatabase))
	c.backUp("data2")
	c.must(c.edit(scaling(1)))
	c.removeByHand("n1", "data2")
	if c.must(c.edit(scaling(2))); !c.warned("volume data2 starts empty, although it has a backup") {
		t.Errorf("warnings: %q", c.warnings)
	}
}

func TestRestoreOfAnUnusedCopySaysSo(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	c.backUp("shop_data")
	c.scale("shop_db", 1)
	req := request(api.TransferRestore, "")
	req.From = "n2"
	if restore := c.until(api.TransferDone, req); len(restore.Services) > 0 || !strings.Contains(strings.Join(restore.Warnings, ""), "no replica uses this copy") {
		t.Errorf("it stops %q, and warns %q", restore.Services, restore.Warnings)
	}
}

func TestRestoreWarnsOfAnotherDumpCommand(t *testing.T) {
	c := newCluster(t, withPolicy("dump: {command: dump | gzip, load: gunzip | load}"))
	c.backUp("shop_data")
	for policy, want := range map[string]bool{"dump: {command: dump | gzip, load: zcat | load}": false, "dump: {command: dump, load: load}": true} {
		c.must(c.deploy(withPolicy(policy)))
		restore, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
		if c.must(err); strings.Contains(strings.Join(restore.Warnings, ""), "another dump command") != want {
			t.Errorf("%s: the restore warns %q", policy, restore.Warnings)
		}
	}
}

func TestLostVolumeGetsNoDataThatARestoreHasReplaced(t *testing.T) {
	c := newCluster(t, oneDatabase)
	good := request(api.TransferRestore, "")
	good.At = c.now
	c.backUpEach(time.Hour, 2, "shop_data")
	c.until(api.TransferDone, good)
	undo, _, err := prepare(c.snap(), new(request(api.TransferRestore, "")), c.newID(), c.now)
	if c.must(err); sources(undo) != "shop_data from 04:00 to n1" || !strings.Contains(strings.Join(undo.Warnings, ""), "that the last restore of shop_data has replaced") {
		t.Errorf("%s, with the warnings %q", sources(undo), undo.Warnings)
	}
	c.setState("n1", api.NodeDown)
	lost := c.until(api.TransferCopying, request(api.TransferRestore, "n2"))
	if sources(lost) != "shop_data from 03:00 to n2" || !strings.Contains(strings.Join(lost.Warnings, ""), "has replaced: --backup 040000000000 takes it") {
		t.Errorf("%s, with the warnings %q", sources(lost), lost.Warnings)
	}
}

// The task has waited since before the command, and no other node can take it.
func TestTaskThatStartsOnAForgottenCopyKeepsIt(t *testing.T) {
	c := newCluster(t, oneDatabase)
	for _, id := range []api.NodeID{"n2", "n3", "n1"} {
		c.setState(id, api.NodeDown)
	}
	c.must(c.forget("shop_data"))
	c.setState("n1", api.NodeReady)
	c.runs("shop_db.1 on n1")
	if current := volume.Read(c.snap()).Get("shop_data").Current(1); current == nil || current.Node != "n1" {
		t.Errorf("the task writes to a copy that its successor would ignore; the current one is %+v", current)
	}
}

// The machine with the lost volume joins again, as a new node, while the volume is restored elsewhere.
func TestRestoreReplacesACopyThatHasReturned(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	again := *c.snap().Nodes["n1"]
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	restore := c.until(api.TransferStopping, request(api.TransferRestore, "n2"))
	again.ID, again.Meta = "again", api.Meta{}
	c.commit([]api.Change{{Node: &again}}, nil)
	c.settle()
	c.finish(restore)
	c.runs("shop_db.1 on n2")
}

// A further replica must not take the data that a disputed one may choose.
func TestNewReplicaWaitsForADispute(t *testing.T) {
	c := newCluster(t, oneDatabase)
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	restore()
	c.scale("shop_db", 2)
	c.runs()
	c.until(api.TransferDone, request(api.TransferUse, "n2"))
	if got := c.running(); len(got) != 2 || got[0] != "shop_db.1 on n2" {
		t.Errorf("%q run", got)
	}
}

// A restored state can place a task before the node with the newer copy has reported.
func TestPlacedTaskYieldsToADispute(t *testing.T) {
	c := newCluster(t, oneDatabase)
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	restore()
	c.runs()
	tasks := api.Sorted(c.snap().Tasks)
	placed := *tasks[slices.IndexFunc(tasks, func(t *api.Task) bool { return t.Status.State == api.TaskPending })]
	placed.NodeID, placed.Status.State, placed.Expects = "n1", api.TaskAssigned, []api.ExpectedVolume{{Name: "shop_data"}}
	c.commit([]api.Change{{Task: &placed}}, nil)
	c.settle()
	c.runs()
}

// The newer copy has gone with its disk, and there is no backup to restore.
func TestAdviceForADisputeWithoutBackup(t *testing.T) {
	c := newCluster(t, oneDatabase)
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	restore()
	c.advises("orch volume use shop_data --node n1")
}

// The restored state has no record of the volume. Only the stamps tell which copy is whose.
func TestReplicaFindsItsCopyByTheStamp(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	c.must(c.deploy(oneDatabase))
	c.scale("shop_db", 2)
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferMove, Volumes: []string{"shop_data"}, From: "n1", Node: "n3"})
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferMove, Volumes: []string{"shop_data"}, From: "n2", Node: "n1"})
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferMove, Volumes: []string{"shop_data"}, From: "n3", Node: "n2"})
	c.runs("shop_db.1 on n2", "shop_db.2 on n1")
	restore()
	c.must(c.deploy(oneDatabase))
	c.runs("shop_db.1 on n2")
}

func TestAdviceActivatesTheNodeOfTheNewerCopy(t *testing.T) {
	c := newCluster(t, oneDatabase)
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	restore()
	c.changeNode("n2", func(n *api.Node) { n.Availability = api.AvailabilityPause })
	c.advises("orch node activate n2 && orch volume use shop_data --node n2")
}

// A test restore has a volume of its own, so another replica's copy is not in its way.
func TestTestRestoreBesideAnotherReplica(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	c.backUp("shop_data")
	for _, id := range []api.NodeID{"n1", "n3"} {
		c.changeNode(id, func(n *api.Node) { n.Availability = api.AvailabilityPause })
	}
	for _, b := range newCatalog(c.snap()).backupsFor("shop_data") {
		if n, err := newCatalog(c.snap()).testNode(b, c.now); err != nil || n.ID != "n2" {
			t.Errorf("the backup of %s is tested on %v: %v", b.Node, n, err)
		}
	}
}

func TestReplicasFindTheirSharedCopyByTheStamp(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	two := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)
	c.must(c.deploy(strings.Replace(two, "replicas: 2", "replicas: 2, placement: {constraints: [node.hostname == n2]}", 1)))
	restore()
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n2", "shop_db.2 on n2")
}

// The replicas wait for a dependency, which uses their volume first.
func TestWaitingReplicasKeepTheirStamp(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	two := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)
	c.must(c.deploy(strings.Replace(two, "replicas: 2", "replicas: 2, placement: {constraints: [node.hostname == n2]}", 1)))
	restore()
	const behindFirst = `first: {image: web, volumes: ["data:/data"], restart: "no"}
  db: {depends_on: {first: {condition: service_completed_successfully}}, `
	c.must(c.deploy(strings.Replace(two, "db: {", behindFirst, 1)))
	c.runs("shop_first.1 on n2")
	if slots := c.snap().Nodes["n2"].Info.Stamps["shop_data"].Slots; !slices.Contains(slots, 2) {
		t.Errorf("the stamp names only the slots %v", slots)
	}
}

// The restored state has no record of the volume, and the first replica's data is gone.
func TestReplicaLeavesTheStampedCopyOfAnother(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	two := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
	c.wipe("n1")
	restore()
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
}

// A node that is down keeps its stamp.
func TestForgetOverrulesAStamp(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	two := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)
	c.must(c.deploy(two))
	restore()
	c.setState("n2", api.NodeDown)
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n1")
	c.must(c.forget("shop_data"))
	c.runs("shop_db.1 on n1", "shop_db.2 on n3")
}

// The state was saved just after the task had got its node. That node would start it without asking the scheduler again.
func TestRestoredStateStartsNoAssignedTaskOnAnOldCopy(t *testing.T) {
	c := newCluster(t, oneDatabase)
	task := *api.Sorted(c.snap().Tasks)[0]
	task.Status, task.Endpoint.State = api.TaskStatus{State: api.TaskAssigned}, api.EndpointPending
	saved := c.snap().With([]api.Change{{Task: &task}})
	restored := saved.With(leader.PlanAlone(saved, saved.Nodes["n3"], 1, c.now))
	if got := restored.Tasks[task.ID].Desired; got != api.DesiredStop {
		t.Errorf("the task is to %s", got)
	}
}

// The nodes of a restored state count as ready, but what the state has of their volumes is old.
func TestFirstStartWaitsForTheNodesOfARestoredState(t *testing.T) {
	for _, reports := range []bool{true, false} {
		c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
		restore := c.saveStateUnheard()
		c.must(c.deploy(strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {placement: {constraints: [node.hostname == n2]}},", 1)))
		report := restore()
		report("n1")
		c.must(c.deploy(oneDatabase))
		c.runs()
		if reports {
			report("n2")
			c.settle()
			c.runs("shop_db.1 on n2")
		} else {
			c.setState("n2", api.NodeDown)
			c.runs("shop_db.1 on n1")
		}
	}
}

// A task was lost with its node before it had made its volume. Then the machine with the data returns.
func TestUnseenCopyYieldsToAStamp(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveStateUnheard()
	c.must(c.deploy(strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {placement: {constraints: [node.hostname == n2]}},", 1)))
	report := restore()
	report("n1")
	c.setState("n2", api.NodeDown)
	c.commit(volume.PlanHomes(c.snap(), []api.VolumeHome{{Volume: "shop_data", Slot: 1, Node: "n1"}}))
	c.settle()
	report("n2")
	c.must(c.deploy(oneDatabase))
	c.runs()
	c.advises("orch volume use shop_data --node n2")
}

// The state was saved while the replica had no copy. Only the stamp of the forgotten copy tells of its next one.
func TestForgottenCopyTellsOfItsSuccessor(t *testing.T) {
	for _, returns := range []bool{true, false} {
		c := newCluster(t, oneDatabase)
		c.scale("shop_db", 0)
		c.must(c.forget("shop_data"))
		c.must(c.edit(draining("n1")))
		restore := c.saveState()
		c.scale("shop_db", 1)
		c.runs("shop_db.1 on n2")
		unreported := c.snap().Nodes["n2"].Info
		c.wipe("n2")
		restore()
		c.scale("shop_db", 1)
		c.runs()
		if returns {
			c.changeNode("n2", func(n *api.Node) { n.Info = unreported })
			c.settle()
		} else {
			c.advises("orch volume forget shop_data")
			c.must(c.forget("shop_data"))
		}
		c.runs("shop_db.1 on n2")
	}
}

// The second replica's own copy is younger than the directory in which it goes on.
func TestJoinedDirectoryOutranksTheEarlierCopy(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web, deploy: {replicas: 0}}}")
	restore := c.saveState()
	two := strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)
	c.must(c.deploy(oneDatabase))
	c.now = c.now.Add(time.Hour)
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
	c.now = c.now.Add(time.Hour)
	c.must(c.edit(draining("n3")))
	c.must(c.edit(draining("n2")))
	c.must(c.forget("shop_data"))
	c.runs("shop_db.1 on n1", "shop_db.2 on n1")
	restore()
	c.must(c.deploy(two))
	c.runs("shop_db.1 on n1", "shop_db.2 on n1")
}
