package backups

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	state "github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/plan/volume"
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
