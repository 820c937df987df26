package backups

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

const withJob = `
services:
  db: {image: db, volumes: ["data:/data"]}
jobs:
  export: {image: db, volumes: ["data:/data"], triggers: {manual: true}}
volumes:
  data: {x-orch: {backup: {to: offsite, every: 1h}}}
`

// meanwhile is a command or an event during a transfer.
type meanwhile func(*cluster, *api.Transfer) error

func deploying(from, to string) meanwhile {
	return func(c *cluster, _ *api.Transfer) error { return c.deploy(strings.Replace(withJob, from, to, 1)) }
}

func editing(edits ...change.Edit) meanwhile {
	return func(c *cluster, _ *api.Transfer) error {
		for _, edit := range edits {
			if err := c.edit(edit); err != nil {
				return err
			}
		}
		return nil
	}
}

func scaling(replicas int) change.Edit {
	return change.Scale{ScaleRequest: &api.ScaleRequest{Replicas: map[string]int{"shop_db": replicas}}}
}

func draining(id api.NodeID) change.Edit {
	return change.UpdateNode{UpdateNodeRequest: &api.UpdateNodeRequest{Node: string(id), Availability: api.AvailabilityDrain}}
}

// lockOut removes a compromised node. No transfer may refuse that.
func (c *cluster) lockOut(id api.NodeID) error {
	err := c.edit(change.Func(func(p *change.Plan) error {
		errRemoval := p.Apply(change.RemoveNode{Node: id, Volumes: api.VolumesAwaited})
		record, err := api.RemovedNodes.Put(p.After(), string(id), &api.RemovedNode{BreakIn: &api.BreakInState{}})
		p.Add(record...)
		return errors.Join(errRemoval, err)
	}))
	if err != nil {
		c.t.Errorf("the lock-out is refused: %v", err)
	}
	return err
}

// duringTransfers has the commands by their procedures. Events are under "".
var duringTransfers = map[string]map[string]meanwhile{
	api.CallDeploy.Path: {
		"update":           deploying("db: {image: db", "db: {image: 'db:2'"),
		"canary":           deploying("db: {image: db", "db: {x-orch: {canary: 10%}, image: 'db:2'"),
		"a constraint":     deploying("db: {image: db", "db: {deploy: {placement: {constraints: [node.hostname == n1]}}, image: db"),
		"a shorter keep":   deploying("every: 1h", "every: 1h, keep: 10s"),
		"no policy":        deploying("{x-orch: {backup: {to: offsite, every: 1h}}}", "{}"),
		"one more replica": deploying("db: {image: db", "db: {deploy: {replicas: 2}, image: db"),
		"one more volume": func(c *cluster, _ *api.Transfer) error {
			return c.deploy(strings.Replace(withJob, `["data:/data"]`, `["data:/data", "wal:/wal"]`, 1) + "  wal:\n")
		},
		"rename with prune": func(c *cluster, _ *api.Transfer) error {
			d := c.stack("shop", strings.Replace(withJob, "db: {", "postgres: {", 1))
			d.Prune = true
			return c.edit(d)
		},
	},
	api.CallSteer.Path: {"update and rollback": func(c *cluster, t *api.Transfer) error {
		c.must(deploying("db: {image: db", "db: {image: 'db:2'")(c, t))
		return c.edit(change.Steer{SteerRequest: &api.SteerRequest{Service: "shop_db", Action: api.SteerRollback}})
	}},
	api.CallRestart.Path: {"restart": editing(change.Restart{RestartRequest: &api.RestartRequest{Names: []string{"shop_db"}}})},
	api.CallRemoveStacks.Path: {"stack rm and deploy": func(c *cluster, _ *api.Transfer) error {
		c.must(c.edit(change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}))
		return c.deploy(withJob)
	}},
	api.CallRunJob.Path: {"job run": func(c *cluster, _ *api.Transfer) error {
		next := *c.snap().ServiceByName("shop_export")
		next.Job = &api.JobState{Runs: []api.JobRun{{Number: 1, State: api.RunQueued, Trigger: api.TriggerManual, Due: c.now}}}
		return c.try([]api.Change{{Service: &next}}, nil)
	}},
	api.CallRunTask.Path: {"orch run": editing(change.Run{RunTaskRequest: &api.RunTaskRequest{Service: "shop_db"}})},
	api.CallScale.Path:   {"scale to 0 and 1": editing(scaling(0), scaling(1)), "scale to 2": editing(scaling(2))},
	api.CallUpdateNode.Path: {
		"drain the source": editing(draining("n1")),
		"drain the target": func(c *cluster, t *api.Transfer) error { return c.edit(draining(t.To)) },
	},
	api.CallReboot.Path: {"the target's turn": func(c *cluster, t *api.Transfer) error {
		if why := reboot.Unrest(change.Input{Snapshot: c.snap(), Now: c.now}); !strings.Contains(why, "has not ended") {
			c.t.Errorf("a turn does not wait for the transfer: %q", why)
		}
		return c.try(reboot.PlanStep(c.snap(), &api.RebootRequest{Run: "run", Step: api.RebootTake, Node: t.To}, false, api.Author{}, c.now))
	}},
	api.CallRemoveNode.Path: {
		"node rm of the source, awaiting":   editing(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}),
		"node rm of the source, abandoning": editing(change.RemoveNode{Node: "n1", Volumes: api.VolumesAbandoned}),
		"node rm of the target":             func(c *cluster, t *api.Transfer) error { return c.edit(change.RemoveNode{Node: t.To}) },
	},
	api.CallEndBreakIn.Path: {
		"the source is compromised": func(c *cluster, _ *api.Transfer) error { return c.lockOut("n1") },
		"the target is compromised": func(c *cluster, t *api.Transfer) error { return c.lockOut(t.To) },
	},
	api.CallLeave.Path:        {"the target leaves": func(c *cluster, t *api.Transfer) error { return c.edit(change.Leave{Node: t.To}) }},
	api.CallForgetVolume.Path: {"volume forget": func(c *cluster, _ *api.Transfer) error { return c.forget("shop_data") }},
	api.CallRemoveVolume.Path: {"volume rm": func(c *cluster, t *api.Transfer) error {
		if _, err := newCatalog(c.snap()).removable(&api.RemoveVolumeRequest{Volume: "shop_data", Node: string(t.To)}, 0); err != nil {
			return err
		}
		c.wipe(t.To)
		return nil
	}},
	api.CallUnmirror.Path: {"volume unmirror": func(c *cluster, _ *api.Transfer) error {
		// The record is not committed: this cluster has no nodes that would make the mirror.
		mirror, err := api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "shop_data"}})
		c.must(err)
		if _, err = volume.PlanEnding(c.snap().With(mirror), "shop_data", api.MirrorUnfold); api.CodeOf(err) != api.CodeConflict {
			c.t.Errorf("a mirror may end during its transfer: %v", err)
		}
		return err
	}},
	api.CallExpireBackups.Path: {"volume expire": func(c *cluster, _ *api.Transfer) error {
		_, err := c.expire(api.ExpireRequest{Backups: []string{"03"}})
		return err
	}},
	api.CallRemoveStore.Path: {"store rm": func(c *cluster, _ *api.Transfer) error {
		changes, err := planStoreRemoval(c.snap(), "offsite", true)
		return c.asAdmin(changes, err)
	}},
	api.CallStartTransfer.Path: {"another move": func(c *cluster, _ *api.Transfer) error {
		_, err := c.start(request(api.TransferMove, "n3"))
		return err
	}},
	"": {
		"the source goes and returns": func(c *cluster, _ *api.Transfer) error {
			c.setState("n1", api.NodeDown)
			c.setState("n1", api.NodeReady)
			return nil
		},
		"the target is lost": func(c *cluster, t *api.Transfer) error { c.setState(t.To, api.NodeDown); return nil },
		"quorum recovery": func(c *cluster, _ *api.Transfer) error {
			next := *c.snap().Cluster
			next.Epoch++
			return c.try([]api.Change{{Cluster: &next}}, nil)
		},
	},
}

// notDuringTransfers has the other procedures with which users change something, by the reason for having no row.
var notDuringTransfers = map[string]string{
	"changes services like a deploy, through the same plan": "DockerChange SetService Update RollBackStack RemoveServices",
	"moves no task that has a local volume":                 "Rebalance StopJob",
	"has tests of its own":                                  "BackUpVolume VerifyBackup CancelCall CancelTransfer CreateStore UpdateStore",
	"concerns neither volumes nor their tasks": `AddAddress RemoveAddress AddNotify RemoveNotify TestNotify AddUser UpdateUser RemoveUser Admit Block SetList RemoveList
		BackupKey UnlockKey CreateFile RemoveFile CreateNetwork RemoveNetwork FinishRotation RotateAuthority RotateGossipKey RotateToken
		ImageBuilt PruneImages RetryCertificate ReplaceCertificates UILink UpdateCluster`,
}

func TestEveryCommandHasATransferRow(t *testing.T) {
	exempt := strings.Fields(strings.Join(api.Sorted(notDuringTransfers), " "))
	for _, procedure := range api.SortedKeys(api.Procedures) {
		p := api.Procedures[procedure]
		byUser := p.Access != api.AccessManager && p.Access != api.AccessMember
		if byUser && p.Effect != api.Reads && p.By == api.ByLeader && duringTransfers[procedure] == nil && !slices.Contains(exempt, path.Base(procedure)) {
			t.Errorf("%s needs a row in duringTransfers, or a reason in notDuringTransfers", procedure)
		}
	}
}

// Each command comes in each phase of each transfer.
func TestCommandsDuringTransfers(t *testing.T) {
	transfers := map[string]func(*cluster) api.TransferRequest{
		"move":             func(*cluster) api.TransferRequest { return request(api.TransferMove, "n2") },
		"restore in place": func(*cluster) api.TransferRequest { return request(api.TransferRestore, "") },
		"restore of a lost volume": func(c *cluster) api.TransferRequest {
			c.setState("n1", api.NodeDown)
			return request(api.TransferRestore, "n3")
		},
	}
	for kind, begin := range transfers {
		for _, phase := range []api.TransferPhase{api.TransferCopying, api.TransferStopping, api.TransferInstalling} {
			for _, commands := range duringTransfers {
				for name, command := range commands {
					t.Run(fmt.Sprintf("%s/%s/%s", kind, phase, name), func(t *testing.T) {
						c := newCluster(t, withJob)
						c.backUp("shop_data")
						tr := c.until(phase, begin(c))
						if err := command(c, tr); err != nil {
							t.Log("refused: ", err)
						}
						c.endsWell(tr)
					})
				}
			}
		}
	}
}

// endsWell runs a transfer to its end. No task may have the volume on the target while it is installed. In the end,
// no task may use another copy than the one with the data, and no two servers one directory. A volume that has come to
// a ready node must have a running server.
func (c *cluster) endsWell(tr *api.Transfer) {
	c.t.Helper()
	c.settle()
	for i := 0; i < 4 && !tr.Phase.Ended(); i++ {
		if tr.Phase == api.TransferInstalling && volume.IsReady(c.snap(), tr.To) && len(tasksWith(c.snap(), "shop_data", tr.To)) > 0 {
			c.t.Errorf("%q run during the installation", c.running())
		}
		if b := tr.Volumes[0].Backup; b != nil && volume.IsReady(c.snap(), tr.To) && len(newCatalog(c.snap()).backupsFor("shop_data")) == 0 {
			c.t.Error("the backup was deleted during its restore")
		}
		c.step(tr, checkViable(c.snap(), tr))
	}
	c.now = c.now.Add(time.Minute)
	c.settle()
	data, servers := api.NodeID("n1"), map[api.NodeID]int{}
	if tr.Phase == api.TransferDone {
		data = tr.To
	}
	for _, task := range api.Sorted(c.snap().Tasks) {
		if task.Status.State != api.TaskRunning {
			continue
		}
		if task.Slot == 1 && task.NodeID != data && c.snap().Nodes[data] != nil {
			c.t.Errorf("the transfer is %s and the data is on %s, but %s runs on %s", tr.Phase, data, task.Name(), task.NodeID)
		}
		if slices.Contains([]string{"shop_db", "shop_postgres"}, task.ServiceName) {
			if servers[task.NodeID]++; servers[task.NodeID] > 1 {
				c.t.Errorf("two servers have one directory: %q", c.running())
			}
		}
	}
	if data != "n1" && volume.IsReady(c.snap(), data) && servers[data] == 0 {
		c.t.Errorf("the volume is on %s, and its database stays down", data)
	}
}

// No command was at fault: the target has changed by itself.
func TestMoveChecksItsTargetAgain(t *testing.T) {
	c := newCluster(t, strings.Replace(oneDatabase, "image: db,", "image: db, deploy: {placement: {constraints: [engine.labels.disk != slow]}},", 1))
	move := c.until(api.TransferCopying, request(api.TransferMove, "n2"))
	c.changeNode("n2", func(n *api.Node) { n.Info.EngineLabels = map[string]string{"disk": "slow"} })
	if c.finish(move); move.Phase != api.TransferFailed || !move.Stopped.IsZero() {
		t.Errorf("the move is %s, and has stopped the tasks at %v", move.Phase, move.Stopped)
	}
	c.runs("shop_db.1 on n1")
}

// The first attempt may have exchanged one of two volumes.
func TestRefusalAfterAnInterruptedInstallation(t *testing.T) {
	c := newCluster(t, shop)
	c.backUp("shop_data")
	restore := c.until(api.TransferInstalling, api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data", "shop_files"}})
	c.step(restore, errors.New("node n1 is not available"))
	c.step(restore, &nodeError{hostname: "n1", err: api.Errorf(api.CodeConflict, "container viewer on node n1 uses volume shop_files; stop the container first")})
	c.runs()
}

func TestForgetLeavesNoTaskOnAnOldCopy(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.changeNode("n1", func(n *api.Node) { n.Availability = api.AvailabilityPause })
	wantRefusal(t, c.forget("shop_data"), "task shop_db.1 would go on with a copy of volume shop_data on node n1 that is no longer current")
}

// The volume's node returns with an empty disk while the volume is restored elsewhere. Nothing binds the task to a node then.
func TestNoEmptyStartDuringARestore(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	restore := c.until(api.TransferCopying, request(api.TransferRestore, "n3"))
	c.now = c.now.Add(time.Minute)
	c.wipe("n1")
	c.changeNode("n1", func(n *api.Node) { n.State, n.Info.EngineSilent = api.NodeReady, true })
	c.loseContainers("n1")
	c.runs()
	c.finish(restore)
	c.runs("shop_db.1 on n3")
}

// The tasks run while a backup is read. One that loses its volume meanwhile waits for the restored data.
func TestVolumeVanishesDuringItsRestore(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	restore := c.until(api.TransferCopying, request(api.TransferRestore, ""))
	c.now = c.now.Add(time.Minute)
	c.wipe("n1")
	c.changeNode("n1", func(n *api.Node) { n.Info.EngineSilent = true })
	c.loseContainers("n1")
	c.runs()
	c.changeNode("n1", func(n *api.Node) { n.Info.EngineSilent = false })
	c.finish(restore)
	c.runs("shop_db.1 on n1")
}

// The next content is gone, so no further attempt can succeed.
func TestAdviceForAStuckRestore(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	restore := c.until(api.TransferInstalling, request(api.TransferRestore, ""))
	c.step(restore, errors.New("the engine is stopped"))
	c.advises("orch volume cancel shop_data && orch volume restore shop_data --backup " + restore.Volumes[0].Backup.ID[:12])
}
