package backups

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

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
	c.advises("orch service update --detach --constraint-rm node.hostname==n1 shop_db && orch volume restore shop_data")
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
