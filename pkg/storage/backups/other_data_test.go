package backups

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// In these tests a node has a volume of the right name, or could make one, but the task's data is elsewhere.

const withoutTasks = "services: {web: {image: web, deploy: {replicas: 0}}}"

func TestReinstalledMachineDoesNotBringACopyBack(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
	again := *c.snap().Nodes["n2"]
	c.setState("n2", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n2", Volumes: api.VolumesAwaited}))
	again.ID, again.Meta = "again", api.Meta{}
	again.Info.Volumes, again.Info.Stamps = nil, map[string]api.VolumeStamp{}
	c.commit([]api.Change{{Node: &again}}, nil)
	c.settle()

	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferMove, Volumes: []string{"shop_data"}, From: "n1", Node: "again"})
	c.runs("shop_db.1 on again")
}

func TestNewSidecarWaitsForItsVolume(t *testing.T) {
	const (
		vpn     = "services:\n  vpn: {image: vpn}\n"
		apart   = vpn + "  db: {image: db, volumes: [data:/data]}\nvolumes: {data: {}}"
		sidecar = vpn + "  db: {image: db, volumes: [data:/data], network_mode: 'service:vpn'}\nvolumes: {data: {}}"
	)
	c := newCluster(t, apart)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.runs("shop_db.1 on n2", "shop_vpn.1 on n1")
	c.scale("shop_db", 0)
	c.must(c.deploy(strings.Replace(sidecar, "image: db,", "image: db, deploy: {replicas: 1},", 1)))
	c.runs("shop_vpn.1 on n1")
	var reasons string
	for _, task := range c.snap().Tasks {
		if scheduler.Unplaceable(task) {
			reasons += task.Reason
		}
	}
	if !strings.Contains(reasons, "`orch restart shop_vpn.1`") {
		t.Errorf("the sidecar waits for %q", reasons)
	}

	c.must(c.edit(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_vpn.1"}}}))
	c.runs("shop_db.1 on n2", "shop_vpn.1 on n2")
}

// The stamp on n2 calls its copy the newest, because n2 was away at the restore. The stamp on n1 knows better.
func TestCopyOfAnAbsentNodeIsNotTakenForTheNewest(t *testing.T) {
	c := newCluster(t, withoutTasks)
	restore := c.saveState()
	c.must(c.deploy(oneDatabase))
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.backUp("shop_data")
	c.setState("n2", api.NodeDown)
	c.until(api.TransferDone, request(api.TransferRestore, "n3"))
	restore()
	c.setState("n2", api.NodeReady)
	c.must(c.deploy(oneDatabase))
	c.runs()

	c.advises("orch volume forget shop_data")
	c.must(c.forget("shop_data"))
	if len(c.running()) != 1 {
		t.Errorf("running: %q", c.running())
	}
}

func TestRestoredStateOfAClusterWithoutStamps(t *testing.T) {
	for _, choice := range []string{"n1", "n2"} {
		c := newCluster(t, withoutTasks)
		c.sendsNoStamps = true
		c.must(c.deploy(oneDatabase))
		restore := c.saveState(c.asOfVersion03)
		c.until(api.TransferDone, request(api.TransferMove, "n2"))
		restore()
		c.sendsNoStamps = false
		c.settle()
		c.runs()

		c.advises("orch volume use shop_data --node n2")
		c.until(api.TransferDone, request(api.TransferUse, choice))
		c.runs("shop_db.1 on " + choice)
	}
}

func TestLeftoverWithoutStampDelaysNoUpgrade(t *testing.T) {
	c := newCluster(t, withoutTasks)
	c.must(c.deploy(oneDatabase))
	c.list("n2", "shop_data")
	c.saveState(c.asOfVersion03)
	c.recover()
	c.hasNoProblem()
	c.loseContainers("n1")
	c.runs("shop_db.1 on n1")
}

func TestNoAdviceToRestoreADumpThatNoServiceLoads(t *testing.T) {
	file := withPolicy("every: 1h, dump: postgres")
	c := newCluster(t, file)
	c.backUp("shop_data")
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	restore()
	c.must(c.edit(removeShop))
	c.advises("orch volume use shop_data --node n1")

	c.must(c.deploy(file))
	c.advises("orch volume restore shop_data")
}

func TestAdviceForADisputedCopyThatIsLostToo(t *testing.T) {
	c := newCluster(t, oneDatabase)
	restore := c.saveState()
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.until(api.TransferDone, request(api.TransferMove, "n3")) // this node loses its disk
	c.wipe("n1")
	restore()
	c.runs()
	c.advises("orch volume forget shop_data")
	c.must(c.forget("shop_data"))
	c.hasNoProblem()
	if len(c.running()) != 1 {
		t.Errorf("running: %q", c.running())
	}
}

func TestNewClusterStartsOnNoOldCopy(t *testing.T) {
	earlier := newCluster(t, oneDatabase)
	earlier.until(api.TransferDone, request(api.TransferMove, "n2"))
	bringDisk := func(c *cluster, id api.NodeID) {
		disk := earlier.snap().Nodes[id].Info
		c.changeNode(id, func(n *api.Node) { n.Info.Volumes, n.Info.ForeignStamps = disk.Volumes, disk.Stamps })
		c.settle()
	}
	waiting := func(t *testing.T) *cluster {
		c := newCluster(t, withoutTasks)
		bringDisk(c, "n1")
		c.must(c.deploy(oneDatabase))
		c.runs()
		c.advises("orch volume forget shop_data")
		return c
	}
	t.Run("the newest copy joins", func(t *testing.T) {
		c := waiting(t)
		bringDisk(c, "n2")
		c.runs("shop_db.1 on n2")
		c.hasNoProblem()
	})
	t.Run("forget", func(t *testing.T) {
		c := waiting(t)
		c.must(c.forget("shop_data"))
		c.runs("shop_db.1 on n1")
		c.hasNoProblem()
	})
	t.Run("the newest copy has no stamp", func(t *testing.T) {
		c := waiting(t)
		c.list("n2", "shop_data")
		c.must(c.forget("shop_data"))
		c.runs("shop_db.1 on n2")
	})
	t.Run("a global service reads the volume first", func(t *testing.T) {
		c := newCluster(t, withoutTasks)
		bringDisk(c, "n1")
		bringDisk(c, "n2")
		c.must(c.edit(c.stack("tools", "services: {saver: {image: saver, volumes: ['data:/data:ro'], deploy: {mode: global}}}\nvolumes: {data: {name: shop_data}}")))
		if stamp, has := c.snap().Nodes["n2"].Info.Stamps["shop_data"]; has {
			t.Errorf("the earlier stamp is overwritten with %+v", stamp)
		}
		c.must(c.deploy(oneDatabase))
		if got := c.running()[0]; got != "shop_db.1 on n2" {
			t.Errorf("%s runs", got)
		}
	})
	t.Run("the cluster has its own data", func(t *testing.T) {
		c := newCluster(t, oneDatabase)
		bringDisk(c, "n2")
		c.loseContainers("n1")
		c.runs("shop_db.1 on n1")
		c.hasNoProblem()
	})
}

// After the saved state, the first replica has lost its node, and has started in the directory of the second.
func TestNewerCopyIsAlsoAnotherReplicas(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	restore := c.saveState()
	c.changeNode("n2", func(n *api.Node) {
		stamp := n.Info.Stamps["shop_data"]
		stamp.Slots = []int{1, 2}
		n.Info.Stamps = map[string]api.VolumeStamp{"shop_data": stamp}
	})
	restore()
	c.advises("orch volume use shop_data --node n2 --from n1")
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{"shop_data"}, From: "n1", Node: "n2"})
	c.runs("shop_db.1 on n2", "shop_db.2 on n2")
	c.hasNoProblem()
}

const withSidecar = "services: {vpn: {image: vpn}, db: {image: db, volumes: [data:/data], network_mode: 'service:vpn'}}\nvolumes: {data: {}}"

func TestNewSidecarWaitsForImportedData(t *testing.T) {
	c := newCluster(t, "services: {vpn: {image: vpn}}")
	c.list("n2", "shop_data")
	c.must(c.deploy(withSidecar))
	c.runs("shop_vpn.1 on n1")
	c.must(c.edit(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_vpn.1"}}}))
	c.runs("shop_db.1 on n2", "shop_vpn.1 on n2")
}

func TestOwnerStaysWithAVolumeThatIsNamedAfterItsSidecar(t *testing.T) {
	c := newCluster(t, strings.Replace(withSidecar, "data: {}", "data: {name: '{{.Service.Name}}-data'}", 1))
	c.must(c.edit(draining("n1")))
	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityActive })
	c.settle()
	c.runs("shop_db.1 on n1", "shop_vpn.1 on n1")
}

// The leader of a restored state hears of the task's end before it hears of the node's stamps.
func TestPlacedTaskDoesNotStartOnAReplacedCopy(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.slow = true
	c.loseContainers("n1")
	c.changeNode("n1", func(n *api.Node) {
		stamp := n.Info.Stamps["shop_data"]
		stamp.Latest++
		n.Info.Stamps = map[string]api.VolumeStamp{"shop_data": stamp}
	})
	c.slow = false
	c.settle()
	c.runs()
	c.advises("orch volume use shop_data --node n1")
	c.until(api.TransferDone, request(api.TransferUse, "n1"))
	c.runs("shop_db.1 on n1")
}

func TestMountPointOfAFormerMirrorIsNoData(t *testing.T) {
	const retired = "shop_data_mirror-20260101-120000"
	c := newCluster(t, withoutTasks)
	c.list("n1", "shop_data")
	c.list("n2", retired)
	c.must(c.deploy(oneDatabase))
	c.runs()
	c.advises("orch volume use shop_data --content " + retired + " --node n2")
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{"shop_data"}, Content: retired, Node: "n2"})
	c.runs("shop_db.1 on n2")
}

func TestPlainDataOfAForgottenMirrorIsOffered(t *testing.T) {
	const plain = "shop_data_plain-20260101-120000"
	c := newCluster(t, withoutTasks)
	restored := *c.snap().Cluster
	restored.Epoch++
	c.commit([]api.Change{{Cluster: &restored}}, nil)
	c.list("n1", "shop_data")
	c.list("n1", plain)
	c.must(c.deploy(oneDatabase))
	c.runs()
	c.advises("orch volume use shop_data --content " + plain + " --node n1")
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{"shop_data"}, Content: plain, Node: "n1"})
	c.runs("shop_db.1 on n1")
}

// The move may have failed after the time of the recovered state, and the task may have run on its source since.
func TestRecoveredStateDoesNotFinishAMove(t *testing.T) {
	c := newCluster(t, oneDatabase)
	move := c.until(api.TransferInstalling, request(api.TransferMove, "n2"))
	recovered := *c.snap().Cluster
	recovered.Epoch++
	c.commit([]api.Change{{Cluster: &recovered}}, nil)
	if changes := advance(c.snap(), move, nil, c.now); move.Phase != api.TransferFailed || len(changes) > 0 {
		t.Errorf("the move is %s, with %d changes of copies", move.Phase, len(changes))
	}
}

func TestVolumeMovesToASharedOne(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.must(c.edit(removeShop))
	c.changeNode("n2", func(n *api.Node) { n.Info.SharedVolumes = []string{"shop_files"} })
	c.must(c.deploy("services: {db: {image: db, volumes: [data:/data, files:/files]}}\nvolumes: {data: {}, files: {}}"))
	for _, task := range c.snap().Tasks {
		if move := scheduler.Reunion(c.snap(), task, c.now); move != nil {
			c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferMove, Volumes: []string{move.Volume}, From: move.From, Node: move.To})
		}
	}
	c.runs("shop_db.1 on n2")
}

func TestAdviceInAStateWithoutRecords(t *testing.T) {
	const retired = "shop_data_mirror-20260101-120000"
	c := newCluster(t, withoutTasks)
	c.commit(storeRecords.Delete(c.snap(), "offsite"), nil)
	c.list("n2", retired)
	c.must(c.deploy(withoutPolicy))
	c.advises("orch volume use shop_data --content " + retired + " --node n2")
}

func TestAdviceTellsARemovedNodeFromItsNamesake(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.must(c.deploy(strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {replicas: 2},", 1)))
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
	catalog := newCatalog(c.snap())
	all := catalog.where("shop_data", (*volumeCopy).current)
	all[1].node, all[1].hostname = "removed", all[0].hostname
	p := &preparation{catalog: catalog}
	if got, err := p.copyOn(strings.TrimPrefix(catalog.fromFlag(all[1]), " --from "), all); got != all[1] {
		t.Errorf("the advice chooses %+v, %v", got, err)
	}
	if _, err := p.copyOn(all[0].hostname, all); api.CodeOf(err) != api.CodeConflict {
		t.Errorf("the hostname alone: %v", err)
	}
}

func TestOwnerNamesTheLostVolumeOfItsSidecar(t *testing.T) {
	c := newCluster(t, "services:\n  vpn: {image: vpn}\n  db: {image: db, volumes: [data:/data], network_mode: 'service:vpn'}\nvolumes: {data: {}}")
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	var awaited []string
	for _, task := range c.snap().Tasks {
		if task.ServiceName == "shop_vpn" && scheduler.Unplaceable(task) {
			name, where := scheduler.Awaits(c.snap(), task, c.now)
			awaited = append(awaited, name+" on "+where)
		}
	}
	if diff := cmp.Diff([]string{"shop_data on n1 (removed)"}, awaited); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The advice for a volume depends on the tasks that wait for it.
func TestSidecarWaitsForItsVolumeThroughItsOwner(t *testing.T) {
	c := newCluster(t, "services:\n  vpn: {image: vpn}\n  db: {image: db, volumes: [data:/data], network_mode: 'service:vpn'}\nvolumes: {data: {}}")
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	if waiting := newCatalog(c.snap()).waitingTasks(); len(waiting) != 1 || waiting[0].ServiceName != "shop_db" {
		t.Errorf("the tasks that wait for a volume are %v, want that of shop_db", waiting)
	}
}

// Only the second replica's copy has survived, and the restored state does not know it.
func TestNewMirrorBeginsWithTheStampedCopyOfAnyReplica(t *testing.T) {
	c := newCluster(t, withoutTasks)
	restore := c.saveState()
	c.must(c.deploy(withoutPolicy))
	c.must(c.edit(draining("n3")))
	c.scale("shop_db", 2)
	home := volume.Read(c.snap()).Get("shop_data").Current(2).Node
	c.wipe(volume.Read(c.snap()).Get("shop_data").Current(1).Node)
	restore()

	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}, Cluster: 1}))
	c.slow = true
	c.must(c.deploy(strings.Replace(withoutPolicy, "db: {", "db: {deploy: {replicas: 2}, ", 1)))
	var nodes []api.NodeID
	for _, task := range find.Tasks(c.snap(), c.snap().ServiceByName("shop_db").ID) {
		nodes = append(nodes, task.NodeID)
	}
	if diff := cmp.Diff([]api.NodeID{home, home}, nodes); diff != "" {
		t.Errorf("the nodes of the replicas (-want +got):\n%s", diff)
	}
}

// The stamp on n1 still tells of the copy that the user gives up.
func TestForgetBesideAnOldCopyOfARejoinedNode(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	again := *c.snap().Nodes["n1"]
	c.recover()
	again.ID, again.Meta, again.Role = "again", api.Meta{}, api.RoleWorker
	c.commit([]api.Change{{Node: &again}}, nil)
	c.settle()
	c.runs()

	c.must(c.forget("shop_data"))
	if len(c.running()) != 1 {
		t.Errorf("running: %q", c.running())
	}
}
