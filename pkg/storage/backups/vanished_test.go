package backups

import (
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

const withoutPolicy = "services: {db: {image: db, volumes: [\"data:/data\"]}}\nvolumes: {data: {}}"

// losses are the ways in which n1 can lose shop_data.
var losses = map[string]func(*cluster){
	"has vanished from node n1": func(c *cluster) { c.wipe("n1") },
	"was replaced on node n1": func(c *cluster) {
		c.changeNode("n1", func(n *api.Node) { n.Info.Stamps = map[string]api.VolumeStamp{} })
	},
	"has gone back to older data on node n1": func(c *cluster) {
		older := c.snap().Nodes["n1"].Info.Stamps["shop_data"]
		older.Number--
		older.Latest--
		c.changeNode("n1", func(n *api.Node) { n.Info.Stamps = map[string]api.VolumeStamp{"shop_data": older} })
	},
}

func (c *cluster) hasNoProblem() {
	c.t.Helper()
	if found := slices.DeleteFunc(problems(c.snap(), c.now), func(p api.Problem) bool { return p.Kind != api.KindVolume }); len(found) > 0 {
		c.t.Errorf("problems: %+v", found)
	}
}

func TestTaskWaitsForVanishedData(t *testing.T) {
	ways := map[string]func(c *cluster, before api.NodeInfo){
		"the data comes back": func(c *cluster, before api.NodeInfo) {
			c.changeNode("n1", func(n *api.Node) { n.Info = before })
			c.settle()
			c.runs("shop_db.1 on n1")
		},
		"restore": func(c *cluster, _ api.NodeInfo) {
			c.until(api.TransferDone, request(api.TransferRestore, ""))
			c.runs("shop_db.1 on n1")
		},
		"restore elsewhere": func(c *cluster, _ api.NodeInfo) {
			c.until(api.TransferDone, request(api.TransferRestore, "n2"))
			c.runs("shop_db.1 on n2")
		},
		"forget": func(c *cluster, _ api.NodeInfo) {
			c.must(c.forget("shop_data"))
			c.runs("shop_db.1 on n1")
		},
	}
	for cause, lose := range losses {
		for name, goOn := range ways {
			t.Run(cause+", "+name, func(t *testing.T) {
				c := newCluster(t, withPolicy("every: 1d"))
				c.backUp("shop_data")
				before := c.snap().Nodes["n1"].Info
				lose(c)
				c.loseContainers("n1")
				c.runs()
				c.lists("shop_data n1 lost")
				c.advises("orch volume restore shop_data")
				if p := problems(c.snap(), c.now)[0]; p.Code != api.ProblemVolumeLost || !strings.Contains(p.Why, cause) {
					t.Errorf("the problem is %+v", p)
				}
				_, err := newCatalog(c.snap()).takeRequest(newCatalog(c.snap()).where("shop_data", (*volumeCopy).current), "")
				wantRefusal(t, err, cause)

				goOn(c, before)
				c.hasNoProblem()
			})
		}
	}
}

func TestVanishedDataWithoutBackups(t *testing.T) {
	for _, mode := range []string{"replicas: 1", "mode: global, placement: {constraints: [node.hostname == n1]}"} {
		for cause, lose := range losses {
			t.Run(mode+", "+cause, func(t *testing.T) {
				c := newCluster(t, strings.Replace(withoutPolicy, "image: db,", "image: db, deploy: {"+mode+"},", 1))
				lose(c)
				c.loseContainers("n1")
				c.runs()
				c.advises("orch volume forget shop_data")
				c.must(c.forget("shop_data"))
				c.hasNoProblem()
				if len(c.running()) != 1 {
					t.Errorf("running: %q", c.running())
				}
			})
		}
	}
}

func TestOldCopyDoesNotReplaceVanishedData(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	c.loseContainers("n2")
	c.runs()
	c.advises("orch volume use shop_data --node n1")
	c.until(api.TransferDone, request(api.TransferUse, "n1"))
	c.runs("shop_db.1 on n1")
	c.lists("shop_data n1 current")
}

func TestRestoreBringsBackAllVanishedVolumesOfATask(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, `"data:/data"`, `"data:/data", "files:/files"`, 1)+"  files: {x-orch: {backup: {to: offsite, every: 1h}}}\n")
	c.backUp("shop_data")
	c.wipe("n1")
	c.loseContainers("n1")
	c.until(api.TransferDone, request(api.TransferRestore, ""))
	c.runs("shop_db.1 on n1")
}

func TestOnlyACommandRemovesAVolume(t *testing.T) {
	for name, tt := range map[string]struct {
		stop, lose func(*cluster)
		waits      bool
	}{
		"stack rm, docker volume rm": {func(c *cluster) { c.must(c.edit(removeShop)) }, func(c *cluster) { c.removeByHand("n1", "shop_data") }, false},
		"stack rm, orch volume rm": {func(c *cluster) { c.must(c.edit(removeShop)) }, func(c *cluster) {
			c.wipe("n1")
			c.must(c.try(volume.PlanDeleted(c.snap(), "shop_data", "n1"), nil))
		}, false},
		"stack rm, a new engine":       {func(c *cluster) { c.must(c.edit(removeShop)) }, func(c *cluster) { c.wipe("n1") }, true},
		"scale 0, docker volume prune": {func(c *cluster) { c.scale("shop_db", 0) }, func(c *cluster) { c.removeByHand("n1", "shop_data") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, withoutPolicy)
			tt.stop(c)
			tt.lose(c)
			c.settle()
			c.must(c.deploy(withoutPolicy))
			if waits := len(c.running()) == 0; waits != tt.waits || c.warned("has vanished") != tt.waits {
				t.Errorf("running: %q; warnings: %q", c.running(), c.warnings)
			}
		})
	}
}

// The leader places the task by an old report. Its node then refuses the start, and reports its volumes.
func TestDataVanishesBeforeAPlacedTaskStarts(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.scale("shop_db", 0)
	c.slow = true
	c.scale("shop_db", 1)
	placed := tasksWith(c.snap(), "shop_data", "n1")
	if len(placed) != 1 || len(placed[0].Expects) != 1 || placed[0].Expects[0].Generation == 0 {
		t.Fatalf("placed: %+v", placed)
	}
	c.wipe("n1")
	c.settle()
	c.slow = false
	c.settle()
	c.runs()
	c.must(c.forget("shop_data"))
	c.runs("shop_db.1 on n1")
}

func TestCacheDoesNotWait(t *testing.T) {
	cache := strings.Replace(withoutPolicy, "data: {}", "data: {x-orch: {cache: true}}", 1)
	mishaps := map[string]func(*cluster){
		"drain":   func(c *cluster) { c.must(c.edit(draining("n1"))) },
		"down":    func(c *cluster) { c.setState("n1", api.NodeDown) },
		"node rm": func(c *cluster) { c.setState("n1", api.NodeDown); c.must(c.edit(change.RemoveNode{Node: "n1"})) },
	}
	for cause, lose := range losses {
		mishaps[cause] = lose
	}
	for name, mishap := range mishaps {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, cache)
			mishap(c)
			c.loseContainers("n1")
			c.hasNoProblem()
			if len(c.running()) != 1 {
				t.Errorf("running: %q", c.running())
			}
		})
	}
}

func TestNoEmptyStartBesideARetiredMirror(t *testing.T) {
	const retired = "shop_data_mirror-20260101-120000"
	for _, choice := range []string{"use", "forget"} {
		c := newCluster(t, "services: {web: {image: web}}")
		c.list("n2", retired)
		c.must(c.deploy(withoutPolicy))
		if copies := volume.Copies(c.snap()); len(copies) > 0 || !c.warned("former mirror") {
			t.Fatalf("the database has the copies %+v; warnings: %q", copies, c.warnings)
		}
		c.advises("orch volume use shop_data --content " + retired + " --node n2")
		if choice == "use" {
			c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{"shop_data"}, Content: retired, Node: "n2"})
		} else {
			c.must(c.forget("shop_data"))
		}
		c.hasNoProblem()
		if len(c.running()) != 2 {
			t.Errorf("after %s, running: %q", choice, c.running())
		}
	}
}

// After the time of the state, the second replica's copy was deleted, and the first one's was moved to its node.
func TestRestoredStateTakesNoNewerCopyForAnotherReplicas(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.must(c.edit(draining("n3")))
	c.scale("shop_db", 2)
	c.runs("shop_db.1 on n1", "shop_db.2 on n2")
	c.scale("shop_db", 1)
	restore := c.saveState()
	c.removeByHand("n2", "shop_data")
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	restore()
	c.advises("orch volume use shop_data --node n2")
	c.until(api.TransferDone, request(api.TransferUse, "n2"))
	c.runs("shop_db.1 on n2")
}

// Both replicas have the copy of shop_files on n1, but each has its own shop_data.
func TestRestoreTakesOneCopyOfAVolume(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.scale("shop_db", 2)
	c.backUp("shop_data")
	c.must(c.deploy(strings.Replace(oneDatabase, `"data:/data"]`, `"data:/data", "files:/files"], deploy: {replicas: 0}`, 1) + "  files: {}\n"))
	c.list("n1", "shop_files")
	c.must(c.try(volume.PlanHomes(c.snap(), []api.VolumeHome{{Volume: "shop_files", Node: "n1", Slot: 1}, {Volume: "shop_files", Node: "n1", Slot: 2}})))
	c.scale("shop_db", 2)
	restore, _, err := prepare(c.snap(), &api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data"}, From: "n1", Node: "n3"}, c.newID(), c.now)
	if c.must(err); !slices.Equal(volume.Names(restore), []string{"shop_data", "shop_files"}) {
		t.Errorf("the restore has the volumes %q", volume.Names(restore))
	}
}

func TestCopyIsNotCalledLostBeforeItsNodeHasLooked(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	note := func() api.VolumeEntry {
		entries, err := newCatalog(c.snap()).entries(nil, c.now)
		c.must(err)
		return entries[0]
	}
	c.setState("n1", api.NodeDown)
	if e := note(); !e.NodeDown {
		t.Errorf("while the node is down: %+v", e)
	}
	c.changeNode("n1", func(n *api.Node) { n.State, n.Info = api.NodeReady, api.NodeInfo{} })
	if e := note(); e.State != api.CopyCurrent {
		t.Errorf("while its engine starts: %+v", e)
	}
	c.changeNode("n1", func(n *api.Node) { n.Info.EngineVersion = "28" })
	if e := note(); e.State != api.CopyLost || e.NodeDown {
		t.Errorf("without the volume: %+v", e)
	}
}

func TestPluginThatDoesNotAnswerHidesNoLoss(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.wipe("n1")
	c.changeNode("n1", func(n *api.Node) { n.Info.MoreVolumes = true })
	c.loseContainers("n1")
	c.runs()
}

func TestOldCopyThatIsNewerThanARetiredMirror(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.list("n3", "shop_data_mirror-20250101-120000")
	c.until(api.TransferDone, request(api.TransferMove, "n2"))
	c.wipe("n2")
	c.loseContainers("n2")
	c.advises("orch volume use shop_data --node n1")
}

// The engine has lost only the volume's definition, and n1 is the busiest node.
func TestTaskReturnsToItsBoundDirectory(t *testing.T) {
	c := newCluster(t, strings.Replace(withoutPolicy, "data: {}", "data: {driver_opts: {type: none, o: bind, device: /srv/db}}", 1))
	c.must(c.edit(c.stack("other", "services: {web: {image: web, deploy: {placement: {constraints: [node.hostname == n1]}}}}")))
	c.wipe("n1")
	c.loseContainers("n1")
	if p := problems(c.snap(), c.now)[0]; !strings.Contains(p.Do, "check that /srv/db on n1 has the data") {
		t.Errorf("the problem is %+v", p)
	}
	c.must(c.forget("shop_data"))
	c.runs("other_web.1 on n1", "shop_db.1 on n1")
}

func TestTmpfsDoesNotWait(t *testing.T) {
	c := newCluster(t, strings.Replace(withoutPolicy, "data: {}", "data: {driver_opts: {type: tmpfs, device: tmpfs}}", 1))
	c.wipe("n1")
	c.loseContainers("n1")
	c.runs("shop_db.1 on n1")
}

func TestLeftoverThatVanishesIsNoProblem(t *testing.T) {
	global := strings.Replace(withoutPolicy, "image: db,", "image: db, deploy: {mode: global},", 1)
	for before, after := range map[string]string{
		global: strings.Replace(global, "mode: global", "mode: global, placement: {constraints: [node.hostname == n1]}", 1),
		strings.Replace(global, "mode: global", "replicas: 3", 1): withoutPolicy,
	} {
		c := newCluster(t, strings.Replace(before, "replicas: 3", "replicas: 1", 1))
		c.must(c.deploy(before))
		c.must(c.deploy(after))
		c.runs(c.running()[0])
		for _, id := range []api.NodeID{"n2", "n3"} {
			c.wipe(id)
		}
		c.settle()
		c.hasNoProblem()
	}
}

func TestPruneBeforeTheFirstTaskOfANewService(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.must(c.edit(removeShop))
	c.must(c.deploy(strings.Replace(withoutPolicy, "image: db,", "image: db, deploy: {replicas: 0},", 1)))
	c.removeByHand("n1", "shop_data")
	c.scale("shop_db", 1)
	c.runs()
}

func TestNoMirrorIsMadeOfVanishedData(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	m := &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data"}, Primary: api.MirrorSide{Node: "n1"}}
	mayBeMade := func(when string, want bool) {
		if volume.Read(c.snap()).MayBeMade(m) != want {
			t.Errorf("%s, the mirror may be made: %t", when, !want)
		}
	}
	mayBeMade("with the data", true)
	c.wipe("n1")
	mayBeMade("without the data", false)
	m.Order = api.MirrorWait
	c.changeNode("n1", func(n *api.Node) { n.Info.EngineVersion = "" })
	mayBeMade("while the engine restarts", false)
}

// The node has made the first copy of a new, empty volume. Its report of the loss comes after its proposal.
func TestFirstCopyWithoutTheStampIsRefused(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, ID: "m", Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}}))
	mount := func(plain *api.Generation) error {
		_, err := volume.PlanProposal(c.snap(), &volume.Proposal{Kind: volume.Mount, Volume: "shop_data", Node: "n1", ID: "m", Mounted: spec, Plain: plain}, c.now)
		return err
	}
	wantRefusal(t, mount(&api.Generation{}), "has lost its data")
	c.must(mount(new(c.snap().Nodes["n1"].Info.Stamps["shop_data"].Generation)))
	c.must(mount(nil)) // an older node
}

func TestTransferWaitsForItsTargetsReport(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	move := c.until(api.TransferInstalling, request(api.TransferMove, "n2"))
	before := isListed(c.snap(), move)
	if c.list("n2", "shop_data"); before || !isListed(c.snap(), move) {
		t.Errorf("the volume counts as listed before the report: %t", before)
	}
}

func TestToolBesideAServerIsNotRefused(t *testing.T) {
	for tool, refused := range map[string]bool{
		"entrypoint: [/backup.sh]": false, `entrypoint: [sh], command: [-c, "sleep infinity"]`: false,
		"entrypoint: [docker-entrypoint.sh]": true, "command: [gosu, postgres, postgres]": true,
	} {
		const server = `image: "postgres:17", volumes: ["data:/var/lib/postgresql/data"]`
		err := newCluster(t, "services: {web: {image: web}}").deploy("services: {db: {" + server + "}, tool: {" + server + ", " + tool + "}}\nvolumes: {data: {}}")
		if (err != nil) != refused {
			t.Errorf("%s: %v", tool, err)
		}
	}
}

// Another service's task gets the node while the database waits.
func TestEmptyStartOnTheSameNodeIsCurrent(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.must(c.edit(draining("n2")))
	c.must(c.edit(draining("n3")))
	c.wipe("n1")
	c.loseContainers("n1")
	c.must(c.edit(c.stack("other", withoutPolicy)))
	c.must(c.forget("shop_data"))
	c.lists("other_data n1 current", "shop_data n1 current")
}

func TestCopyToAnotherDiskOutranksItsOriginal(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	original := c.snap().Nodes["n1"].Info
	copied := original.Stamps["shop_data"]
	copied.Number++
	copied.Latest++
	c.changeNode("n1", func(n *api.Node) { n.Info.Stamps = map[string]api.VolumeStamp{"shop_data": copied} })
	c.loseContainers("n1")
	c.runs("shop_db.1 on n1")
	c.changeNode("n1", func(n *api.Node) { n.Info = original })
	c.loseContainers("n1")
	c.runs()
}

func TestAdviceActivatesTheNodeThatMustLoadADump(t *testing.T) {
	c := newCluster(t, `
services: {db: {image: postgres, volumes: [data:/data], deploy: {mode: global}}}
volumes: {data: {x-orch: {backup: {to: offsite, dump: postgres}}}}`)
	c.backUp("shop_data")
	c.wipe("n2")
	c.loseContainers("n2")
	c.changeNode("n2", func(n *api.Node) { n.Availability = api.AvailabilityPause })
	c.settle()
	c.advises("orch node activate n2 && orch volume restore shop_data --from n2")

	c.changeNode("n2", func(n *api.Node) { n.Availability = api.AvailabilityActive })
	c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data"}, From: "n2"})
	c.runs("shop_db.n1 on n1", "shop_db.n2 on n2", "shop_db.n3 on n3")
}

func TestDeployWarnsOfACopyThatWasGivenUp(t *testing.T) {
	c := newCluster(t, withoutPolicy)
	c.must(c.edit(removeShop))
	c.must(c.forget("shop_data"))
	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityPause })
	c.must(c.deploy(withoutPolicy))
	if !c.warned("volume shop_data starts empty, or with the old copy on n1, because it was given up: `orch node activate n1 && orch volume use shop_data --node n1`") {
		t.Errorf("warnings: %q", c.warnings)
	}

	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityActive })
	c.until(api.TransferDone, request(api.TransferUse, "n1"))
	c.runs("shop_db.1 on n1")
}

func TestNoEmptyMirrorIsMadeBesideARetiredOne(t *testing.T) {
	c := newCluster(t, withoutTasks)
	m := &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}, ID: "m", Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}}
	c.commit(api.Mirrors.Put(c.snap(), m.Volume, m))
	if !volume.Read(c.snap()).MayBeMade(m) {
		t.Fatal("a mirror without any earlier data may not be made")
	}
	c.list("n2", "shop_data_mirror-20260101-120000")
	if volume.Read(c.snap()).MayBeMade(m) {
		t.Error("the mirror may be made empty")
	}
}

// n1 has lost its copies of two mirrors, and has only their mount points.
func TestRetiredMirrorsOfOneTaskAreTakenInTurn(t *testing.T) {
	const date = "_mirror-20260101-120000"
	c := newCluster(t, withoutTasks)
	for _, name := range []string{"shop_data", "shop_files"} {
		c.list("n1", name)
		c.list("n2", name+date)
	}
	c.must(c.deploy("services: {db: {image: db, volumes: [data:/data, files:/files]}}\nvolumes: {data: {}, files: {}}"))
	for _, name := range []string{"shop_data", "shop_files"} {
		c.runs()
		used := c.until(api.TransferDone, api.TransferRequest{Kind: api.TransferUse, Volumes: []string{name}, Content: name + date, Node: "n2"})
		if got := sources(used); got != name+" as it is to n2" {
			t.Fatal(got)
		}
	}
	c.runs("shop_db.1 on n2")
}

func TestGlobalServiceMissesNoCopyOfAFormerReplica(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.must(c.edit(removeShop))
	c.must(c.deploy("services: {db: {image: db, volumes: [data:/data], deploy: {mode: global}}}\nvolumes: {data: {x-orch: {backup: {to: offsite}}}}"))
	c.setState("n1", api.NodeDown)
	c.hasNoProblem()
}
