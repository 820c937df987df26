package model

import (
	"maps"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

var hourly = backupPolicy{to: "offsite", every: "1h"}

// bankWith returns a file with a database on the volume bank_data.
func bankWith(data composeVolume) *composeFile {
	data.key = "data"
	return &composeFile{
		stack: "bank", volumes: []composeVolume{data, {key: "uploads"}},
		services: []composeService{{part: partDB, release: 1, replicas: 1, volume: "data"}},
	}
}

// openBank deploys the bank on n2, and waits for its first backup.
func (d drilling) openBank(policy backupPolicy) {
	d.createStore("offsite")
	d.onlyOn(d.node(2), func() { d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{backup: policy}))) })
	d.sleep(d.ctx, 15*time.Second)
}

// openMirroredBank deploys the bank with its copies on n2 and n3.
func (d drilling) openMirroredBank(size int) {
	d.createStore("offsite")
	f := bankWith(composeVolume{backup: hourly, mirror: mirrorPolicy{size: size}})
	f.services[0].placement = "{constraints: [node.role==worker]}"
	d.mustSucceed(d.deploy(d.anyDoor(), f))
	d.sleep(d.ctx, 20*time.Second)
}

// dataDrills follow the advice for volumes, backups and mirrors.
var dataDrills = []drill{
	{code: api.ProblemVolumeLost, name: "bring the node back", run: func(d drilling) {
		d.openBank(hourly)
		d.node(2).powerOff()
		d.follow("bring the node back", func(overview.Problem) { d.node(2).powerOn() })
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemVolumeLost, name: "restore", run: func(d drilling) {
		d.openBank(hourly)
		d.loseNode(d.node(2), "orch volume restore")
	}},
	{code: api.ProblemVolumeLost, name: "use the old copy", run: func(d drilling) {
		d.openBank(hourly)
		d.must("volume move bank_data --node n3")
		d.loseNode(d.node(3), "orch volume use")
	}},
	{name: "a restore ends with the stamp", run: func(d drilling) {
		d.openBank(hourly)
		d.must("service rm bank_db") // so the command waits for no task
		d.must("volume restore bank_data --node n3")
		e := d.node(3).engine
		if _, isStamped := e.stampOf(e.volumes["bank_data"]); !isStamped {
			d.violate(newestOffered, "the restore is done, but its volume has no stamp")
		}
	}},
	{code: api.ProblemVolumeLost, name: "start empty", run: func(d drilling) {
		d.createStore("offsite")
		d.repositoryOf("offsite").full = true
		d.onlyOn(d.node(2), func() { d.mustSucceed(d.deploy(d.anyDoor(), bankWith(composeVolume{backup: hourly}))) })
		d.loseNode(d.node(2), "orch volume forget")
		d.repositoryOf("offsite").full = false
	}},
	{code: api.ProblemVolumeLost, name: "restore vanished data", run: wipeBank("orch volume restore")},
	{code: api.ProblemVolumeLost, name: "start without vanished data", run: wipeBank("orch volume forget")},
	{code: api.ProblemVolumeLost, name: "mount the disk", run: func(d drilling) {
		d.openBank(hourly)
		e := d.node(2).engine
		disk := maps.Clone(e.volumes)
		e.wipe()
		e.start()
		d.follow("mounting its disk", func(overview.Problem) {
			e.stop()
			e.volumes = disk
			e.start()
		})
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemVolumeOutdated, name: "use a former mirror's files", mirrors: true, run: forgetMirror("--content bank_data_mirror-")},
	{code: api.ProblemVolumeOutdated, name: "start without a former mirror's files", mirrors: true, run: forgetMirror("orch volume forget")},
	{name: "a former mirror's files outlast a restart of the engine", mirrors: true, run: func(d drilling) {
		backUpCluster(d.step)
		d.openMirroredBank(400)
		second := d.machineOf(d.anyMirror().Second.Node)
		d.spawn(func() {
			for second.copies["bank_data"] != nil { // until the node retires its copy
				if !d.sleep(d.ctx, time.Millisecond) {
					return
				}
			}
			second.engine.stop()
			d.sleep(d.ctx, 5*time.Second)
			second.engine.start()
		})
		d.restoreState(d.members.backups[0].content, d.members.backups[0].key)
		d.expect("the copy has become a plain volume", func() bool { return len(second.copies) == 0 })
	}},
	{code: api.ProblemVolumeOutdated, name: "choose the newer copy", run: outdateBank("--node n3")},
	{code: api.ProblemVolumeOutdated, name: "choose the older copy", run: outdateBank("--node n2")},
	{code: api.ProblemNoNode, name: "move volumes together", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name rows --mount source=rows,target=/data app:1") })
		d.onlyOn(d.node(3), func() { d.must("service create --name files --mount source=files,target=/data app:1") })
		d.must("service rm rows files")
		d.must("service create --detach --name both --mount source=rows,target=/rows --mount source=files,target=/files app:1")
		d.follow("orch why", func(overview.Problem) { d.typeAdvised(d.must("why both.1").stdout, "orch volume move") })
		d.expectRunning("both", "app:1")
	}},
	{code: api.ProblemTransferStuck, name: "bring the node back", run: func(d drilling) {
		d.stallRestore()
		d.follow("fix that, and orch goes on", func(overview.Problem) { d.node(2).powerOn() })
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemTransferStuck, name: "restore again", run: func(d drilling) {
		d.stallRestore()
		d.followCommand("orch volume restore")
		d.expectRunning("bank_db", "db:1")
		d.node(2).powerOn()
	}},
	{code: api.ProblemBackupFailed, name: "make room", run: func(d drilling) {
		d.openBank(hourly)
		d.repositoryOf("offsite").full = true
		d.orch("volume backup bank_data")
		d.follow("orch volume backup", func(p overview.Problem) {
			d.repositoryOf("offsite").full = false
			d.remedy(p)
		})
	}},
	{code: api.ProblemBackupFailed, name: "let others only read", run: func(d drilling) {
		d.openBank(backupPolicy{to: "offsite", every: "1h", dump: "postgres"})
		d.must("service create --accept writers:bank_data --name tool --mode global --mount source=bank_data,target=/data app:1")
		d.follow("orch volume backup", d.remedy)
	}},
	{code: api.ProblemBackupOverdue, name: "back up now", run: func(d drilling) {
		d.openBank(hourly)
		d.repositoryOf("offsite").absent = true // the next backup waits for the store
		d.passTime(2 * time.Hour)
		d.follow("orch volume backup", func(p overview.Problem) {
			d.repositoryOf("offsite").absent = false
			d.remedy(p)
		})
	}},
	{code: api.ProblemBackupEmpty, name: "restore the last files", run: func(d drilling) {
		d.openBank(hourly)
		d.data.noFiles = true
		d.mustSay(d.must("volume backup bank_data"), "is empty")
		d.data.noFiles = false
		for _, command := range []string{"volume ls", "volume backups bank_data", "risks"} {
			d.mustSay(d.orch("%s", command), "empty")
		}
		d.mustFail("its last backup is empty", "volume verify bank_data")
		d.mustFail("an earlier one has files", "volume restore bank_data")
		d.mustFail("an earlier one has files", "volume restore bank_data --plan")
		d.followCommand("orch volume restore")
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemBackupEmpty, name: "accept it", run: func(d drilling) {
		const file = `services: {db: {image: 'db:1', volumes: ['data:/var/lib/postgresql/data']}}
volumes: {data: {x-orch: {backup: {to: offsite}}}}`
		d.createStore("offsite")
		d.data.noFiles = true
		d.mustSucceed(d.deployText(file))
		d.follow("accept_risks: [no-backup]", func(overview.Problem) {
			d.mustSucceed(d.deployText(strings.Replace(file, "{backup:", "{accept_risks: [no-backup], backup:", 1)))
		})
		d.data.noFiles = false
	}},
	{name: "a scheduled backup has a warning", run: func(d drilling) {
		d.data.loss = "restic changes a name"
		d.openBank(hourly)
		d.data.loss = ""
		for _, command := range []string{"volume verify bank_data", "volume ls", "volume backups bank_data", "volume restore bank_data --plan"} {
			d.mustSay(d.orch("%s", command), "restic changes a name")
		}
	}},
	{code: api.ProblemVerifyFailed, name: "make room", run: func(d drilling) {
		d.openBank(backupPolicy{to: "offsite", every: "1h", verify: "1d"})
		d.data.fullDisks[d.node(2)] = true
		d.orch("volume verify bank_data")
		d.follow("orch volume verify", func(p overview.Problem) {
			d.data.fullDisks[d.node(2)] = false
			d.remedy(p)
		})
	}},
	{code: api.ProblemStateNotSaved, name: "make room", run: func(d drilling) {
		d.fillStore(hourly)
		d.follow("fix the cause", func(overview.Problem) { d.repositoryOf("offsite").full = false })
	}},
	{code: api.ProblemStateNotSaved, name: "give the store another address", run: func(d drilling) {
		d.fillStore(hourly)
		d.follow("orch volume store update", func(overview.Problem) {
			larger := *d.repositoryOf("offsite")
			larger.full = false
			d.data.repositories["/mnt/larger"] = &larger
			d.must("volume store update offsite /mnt/larger")
		})
	}},
	{code: api.ProblemBackupsMissing, name: "bring the files back", run: func(d drilling) {
		lost := d.loseBackup()
		d.follow("old versions", func(overview.Problem) { d.repositoryOf("offsite").snapshots[lost.ID] = lost })
		d.mustSay(d.must("volume backups bank_data"), lost.ID[:12])
	}},
	{code: api.ProblemBackupsMissing, name: "give them up", run: func(d drilling) {
		d.loseBackup()
		d.followCommand("--forget-missing")
	}},
	{code: api.ProblemNotPruned, name: "make room", run: func(d drilling) {
		d.fillStore(backupPolicy{to: "offsite", every: "10s", keep: "20s"})
		d.follow("fix the cause", func(overview.Problem) { d.repositoryOf("offsite").full = false })
	}},
	{code: api.ProblemDatabaseUnfenced, name: "update by force", run: func(d drilling) {
		d.must("node update --label-add zone=a n2")
		d.mustSucceed(d.deployText(`services:
  db: {image: 'db:1', volumes: ['data:/var/lib/postgresql/data'], deploy: {placement: {constraints: [node.labels.zone==a]}}}
volumes:
  data: {driver_opts: {type: nfs, o: addr=192.0.2.9, device: ':/shop'}}`))
		d.must("node update --label-add zone=a n3")
		d.follow("orch service update --force", d.remedy)
		d.expect("the database is a singleton", func() bool { return d.state.ServiceByName("shop_db").Spec.Task.Singleton })
	}},
	{code: api.ProblemMirrorSingle, name: "bring the node back", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		second := d.machineOf(d.anyMirror().Second.Node)
		second.powerOff()
		d.follow("bring a node back", func(overview.Problem) { second.powerOn() })
	}},
	{code: api.ProblemMirrorSingle, name: "add a node", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		second := d.machineOf(d.anyMirror().Second.Node)
		second.powerOff()
		d.follow("add one", func(overview.Problem) { d.mustSucceed(d.join(d.addMachine(), api.RoleWorker)) })
		second.powerOn()
	}},
	{code: api.ProblemMirrorDown, name: "bring the node back", mirrors: true, run: loseMirror(func(d drilling) {
		d.follow("bring the node back", func(overview.Problem) { d.machineOf(d.anyMirror().Primary.Node).powerOn() })
	})},
	{code: api.ProblemMirrorDown, name: "restore", mirrors: true, run: loseMirror(func(d drilling) { d.followCommand("orch volume restore") })},
	{code: api.ProblemMirrorDown, name: "start empty", mirrors: true, run: loseMirror(func(d drilling) { d.followCommand("orch volume forget") })},
	{code: api.ProblemMirrorDiffered, name: "restore", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		d.mirrors.differ = true
		d.follow("restore a backup", func(overview.Problem) {
			d.mirrors.differ = false
			d.must("volume restore bank_data")
			d.passTime(25 * time.Hour) // the problem stays for a day
		})
		d.expectRunning("bank_db", "db:1")
	}},
	{code: api.ProblemVolumeFilling, name: "raise the size", mirrors: true, run: func(d drilling) {
		d.mirrors.used = 390 << 20
		d.openMirroredBank(400)
		d.follow("raise x-orch.size", func(overview.Problem) { d.openMirroredBank(1000) })
	}},
}

// loseNode switches a machine off until the bank runs elsewhere.
func (d drilling) loseNode(m *machine, words string) {
	m.powerOff()
	d.followCommand(words)
	d.expectRunning("bank_db", "db:1")
	m.powerOn()
}

// outdateBank restores a state from before the bank has moved from n2 to n3.
func outdateBank(words string) func(drilling) {
	return func(d drilling) {
		d.openBank(hourly)
		backUpCluster(d.step)
		saved := d.members.backups[0]
		d.must("volume move bank_data --node n3")
		d.sleep(d.ctx, 15*time.Second)
		d.restoreState(saved.content, saved.key)
		d.followCommand(words)
		d.expectRunning("bank_db", "db:1")
	}
}

// restoreState loses all managers, and restores a saved state.
func (d drilling) restoreState(content, key string) {
	must(os.WriteFile("cluster.backup", []byte(content), 0o600))
	d.loseAllManagers(func(host *machine) *command {
		return d.execute(&command{door: on(host), args: strings.Fields("cluster restore cluster.backup"), stdin: key})
	})
}

// wipeBank lets the bank's node come back without its volume.
func wipeBank(words string) func(drilling) {
	return func(d drilling) {
		d.openBank(hourly)
		d.node(2).engine.wipe()
		d.node(2).engine.start()
		d.followCommand(words)
		d.expectRunning("bank_db", "db:1")
	}
}

// forgetMirror restores a state from before the mirrored bank, and deploys the bank again.
func forgetMirror(words string) func(drilling) {
	return func(d drilling) {
		backUpCluster(d.step)
		saved := d.members.backups[0]
		f := bankWith(composeVolume{mirror: mirrorPolicy{size: 400}})
		f.services[0].placement = "{constraints: [node.role==worker]}"
		d.mustSucceed(d.deploy(d.anyDoor(), f))
		d.sleep(d.ctx, 20*time.Second)
		d.restoreState(saved.content, saved.key)
		d.sleep(d.ctx, 20*time.Second)
		d.deploy(d.anyDoor(), f, "--detach")
		d.followCommand(words)
		d.expectRunning("bank_db", "db:1")
	}
}

// stallRestore switches n2 off while that node replaces its copy.
func (d drilling) stallRestore() {
	d.openBank(hourly)
	d.must("volume restore bank_data --detach")
	for transferIn(d.state, api.TransferInstalling) == nil {
		if !d.sleep(d.ctx, time.Millisecond) {
			return
		}
	}
	d.node(2).powerOff()
}

// fillStore also changes the state, which the leader then tries to save.
func (d drilling) fillStore(policy backupPolicy) {
	d.openBank(policy)
	d.sleep(d.ctx, 30*time.Second)
	d.repositoryOf("offsite").full = true
	d.must("service create --name web app:1")
}

// loseBackup deletes a backup in the store's files, as an intruder would. The policy's short keep makes the leader look soon.
func (d drilling) loseBackup() *snapshot {
	d.openBank(backupPolicy{to: "offsite", every: "2m", keep: "4m"})
	d.must("volume backup bank_data")
	d.must("volume restore bank_data") // the last backup before a restore never expires
	last := d.data.promises.backups[len(d.data.promises.backups)-1]
	last.void = true
	repo := d.repositoryOf("offsite")
	lost := repo.snapshots[last.ID]
	delete(repo.snapshots, last.ID)
	return lost
}

// loseMirror switches the machines of both copies off, and lets n1 take the bank.
func loseMirror(follow func(drilling)) func(drilling) {
	return func(d drilling) {
		d.openMirroredBank(400)
		d.node(2).powerOff()
		d.node(3).powerOff()
		d.sleep(d.ctx, 15*time.Second)
		d.must("service update --detach --constraint-rm node.role==worker bank_db")
		follow(d)
		d.expectRunning("bank_db", "db:1")
		d.node(2).powerOn()
		d.node(3).powerOn()
	}
}
