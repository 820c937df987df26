package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	volumerecords "github.com/orch-dev/orch/pkg/plan/volume"
)

// fileAdvice is a warning that asks for a change of the compose file.
type fileAdvice struct {
	earlier string // is deployed first, without a warning. Optional
	file    string // its %s is wrong at first, and then right
	wrong   string
	words   string // of the warning
	right   string
}

// run checks that the changed file gets no such warning, and that it runs.
func (a fileAdvice) run(d drilling) {
	if a.earlier != "" {
		d.mustSucceed(d.deployText(a.earlier))
	}
	d.warning(d.deployText(fmt.Sprintf(a.file, a.wrong), "--detach"), a.words)
	changed := d.deployText(fmt.Sprintf(a.file, a.right))
	if !changed.succeeded() || strings.Contains(changed.stderr, a.words) {
		d.violate(adviceMends, "the file follows the advice %q, and gets: %s", a.words, changed.stderr)
	}
}

// warning returns the warning of a command that has some words.
func (d drilling) warning(c *command, words string) string {
	for _, text := range warningsIn(c.stderr) {
		if strings.Contains(text, words) {
			return text
		}
	}
	d.violate(adviceMends, "%v has no warning with %q: %s%s", c, words, c.stdout, c.stderr)
	return ""
}

// followWarning types the command of a warning.
func (d drilling) followWarning(c *command, words string) {
	d.typeAdvised(d.warning(c, words), words)
}

// warningDrills follow the advice in warnings.
var warningDrills = []drill{
	{name: "return to a database's directory", run: func(d drilling) {
		const file = "services: {db: {image: 'db:1', volumes: ['%s:/var/lib/postgresql/data']}}\nvolumes: {data: {}, renamed: {}}"
		d.mustSucceed(d.deployText(fmt.Sprintf(file, "data")))
		d.mustSucceed(d.deployText(fmt.Sprintf(file, "renamed"), "--accept", "empty:shop_db"))
		d.must("service rollback shop_db")
		d.expect("the database has its volume again", func() bool { return len(d.data.opened) == 1 && d.data.opened[0].volume == "shop_data" })
	}},
	{name: "allow many writers for start-first", run: fileAdvice{
		file:  "services: {web: {image: 'app:1', volumes: ['uploads:/data'], deploy: {update_config: {order: start-first}}}}\nvolumes: {uploads: {%s}}",
		words: "x-orch: {writers: many}", right: "x-orch: {writers: many}",
	}.run},
	{name: "run a step for each replica", run: fileAdvice{
		earlier: "services: {web: {image: 'app:1', volumes: ['uploads:/data']}}\nvolumes: {uploads: {}}",
		file:    "services: {web: {image: 'app:1', volumes: ['uploads:/data'], pre_start: [{command: 'true'%s}]}}\nvolumes: {uploads: {}}",
		words:   "per_replica: true", right: ", per_replica: true",
	}.run},
	{name: "name an anonymous volume", run: fileAdvice{
		file:  "services: {web: {image: 'app:1', volumes: ['%s/data']}}\nvolumes: {uploads: {}}",
		words: "declare a named volume", right: "uploads:",
	}.run},
	{name: "keep replicas on one node", run: func(d drilling) {
		const file = "services: {web: {image: 'app:1', volumes: ['uploads:/data'], deploy: {replicas: 2%s}}}\nvolumes: {uploads: {}}"
		split := d.deployText(fmt.Sprintf(file, ""))
		d.holds(lossIsAsked, "the deploy asks for the split", slices.Equal(split.asksFor(), []string{"split:shop_uploads"}))
		d.mustSay(split, "keep the tasks on one node")
		d.mustSucceed(d.deployText(fmt.Sprintf(file, ", placement: {constraints: [node.hostname==n1]}")))
		d.check("the replicas have the same files", len(d.directoriesOf("shop_web")) == 1)
	}},
	{name: "name the service of another stack", run: fileAdvice{
		file:  "services: {db: {image: 'db:1'}, web: {image: 'app:1', x-orch: {reach: [%s]}}}",
		wrong: "database", words: "which is no service", right: "db",
	}.run},
	{name: "keep a tool from the managers", run: fileAdvice{
		file:  "services: {web: {image: 'app:1', volumes: ['/var/run/docker.sock:/var/run/docker.sock'], x-orch: {docker_socket: cluster}%s}}",
		words: "add the constraint node.role == worker", right: ", deploy: {placement: {constraints: [node.role == worker]}}",
	}.run},
	{name: "mirror the other volume too", mirrors: true, managers: 3, run: fileAdvice{
		file:  "services: {db: {image: 'db:1', volumes: ['data:/data', 'uploads:/more']}}\nvolumes: {data: {x-orch: {copies: 2, size: 400m}}, uploads: {%s}}",
		words: "give that one copies: 2 too", right: "x-orch: {copies: 2, size: 400m}",
	}.run},
	{name: "update a bind mount stop-first", run: fileAdvice{
		file:  "services: {web: {image: 'app:1', volumes: ['/srv/web:/data'], deploy: {update_config: {order: %s}}}}",
		wrong: "start-first", words: "Use order: stop-first", right: "stop-first",
	}.run},
	{name: "mount a canary's path read-only", run: fileAdvice{
		file:  "services: {web: {image: 'app:1', volumes: ['/srv/web:/data%s'], x-orch: {canary: {share: 10%%, wait: 5s}}}}",
		words: "or mount the path read-only", right: ":ro",
	}.run},
	{name: "give the address its label again", run: func(d drilling) {
		d.must("node update --label-add %s n2", addressLabel)
		d.must("address add %v --label %s", ownAddress, addressLabel)
		d.warning(d.must("address add %v", ownAddress), "repeat the command with --label")
		d.must("address add %v --label %s", ownAddress, addressLabel)
		d.expect("n2 holds the address", func() bool { return d.node(2).holds(ownAddress) })
	}},
	{name: "promote managers for a mirror", mirrors: true, run: func(d drilling) {
		const file, words = "services: {db: {image: 'db:%d', volumes: ['data:/data']}}\nvolumes: {data: {x-orch: {copies: 2, size: %[1]d000m}}}", "`orch node promote`"
		d.warning(d.deployText(fmt.Sprintf(file, 1)), words)
		d.must("node promote n2 n3")
		again := d.deployText(fmt.Sprintf(file, 2))
		d.expect("the warning is gone", func() bool { return again.succeeded() && !strings.Contains(again.stderr, words) })
	}},
	{name: "prune an orphan", run: func(d drilling) {
		const one = "services: {web: {image: 'app:1'}}"
		d.mustSucceed(d.deployText("services: {web: {image: 'app:1'}, worker: {image: 'app:1'}}"))
		d.warning(d.deployText(one), "--prune removes them")
		d.mustSucceed(d.deployText(one, "--prune"))
		d.expect("the orphan is gone", func() bool { return d.state.ServiceByName("shop_worker") == nil })
	}},
	{name: "deploy a dependency again", run: func(d drilling) {
		const file = "services: {db: {image: 'db:1'}, web: {image: 'app:1', depends_on: [db]}}"
		d.mustSucceed(d.deployText(file))
		d.warning(d.must("service rm shop_db"), "until shop_db is deployed again")
		d.must("service update --detach --force shop_web")
		d.mustSucceed(d.deployText(file))
	}},
	{name: "restart an ended slot", run: func(d drilling) {
		d.must("service create --name web --restart-condition none app:1")
		crashTask(d.step)
		d.sleep(d.ctx, 5*time.Second)
		d.followWarning(d.orch("service scale --detach web=1"), "orch restart")
		d.expectRunning("web", "app:1")
	}},
	{name: "roll the whole stack back", run: func(d drilling) {
		const file = "services: {web: {image: 'app:%d', x-orch: {canary: 10%%}}, worker: {image: 'app:%[1]d'}}"
		d.mustSucceed(d.deployText(fmt.Sprintf(file, 1)))
		d.mustSucceed(d.deployText(fmt.Sprintf(file, 2)))
		d.followWarning(d.must("service rollback shop_web"), "orch stack rollback")
		d.expectRunning("shop_worker", "app:1")
	}},
	{name: "roll back what fails its clients", run: func(d drilling) {
		d.mustSucceed(d.deployText(busyShop(tagBusy, "fail_on_errors: false", "")))
		d.sleep(d.ctx, time.Minute)
		d.followWarning(d.must("service update --update-monitor 30s --image app:%s shop_web", tagErrors), "orch service rollback")
		d.expectRunning("shop_web", "app:"+tagBusy)
	}},
	{name: "drain start-first", run: func(d drilling) {
		d.onlyOn(d.node(2), func() { d.must("service create --name web app:1") })
		d.warning(d.must("node drain --plan n2"), "order: start-first")
		d.must("service update --update-order start-first web")
		d.stacks.recent = &effects{steps: map[string][]api.StepVerb{}, gaps: map[string]bool{}}
		d.must("node drain n2")
		d.expect("web has served all the time", func() bool { return !d.stacks.recent.gaps["web"] })
		d.stacks.recent = nil
	}},
	{name: "drain with the volumes", run: func(d drilling) {
		d.openBank(hourly)
		d.followWarning(d.must("node drain n2"), "--move-volumes")
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "remove a node that has left", run: func(d drilling) {
		m := d.node(3)
		d.setCut([]*machine{m}, d.machines, true)
		left := d.orchAt(on(m), "leave --force")
		d.setCut([]*machine{m}, d.machines, false)
		d.sleep(d.ctx, 10*time.Second)
		d.typeAdvised(left.stderr, "orch node rm")
		d.expect("two nodes are left", func() bool { return len(d.state.Nodes) == 2 })
	}},
	{name: "shorten the life of backups", run: func(d drilling) {
		d.openBank(backupPolicy{to: "offsite", every: "10s", keep: "2h"})
		d.sleep(d.ctx, time.Minute)
		first := d.backupsOfBank()[0].ID
		shorter := bankWith(composeVolume{backup: backupPolicy{to: "offsite", every: "10s", keep: "20s"}})
		d.followWarning(d.deploy(d.anyDoor(), shorter), "orch volume expire")
		d.expect("the first backup has expired", func() bool { return d.backupsOfBank()[0].ID != first })
	}},
	{name: "delete the backups too", run: func(d drilling) {
		d.openBank(hourly)
		d.must("stack rm bank")
		d.followWarning(d.must("volume rm bank_data"), "--backups")
		d.expect("no backup is left", func() bool { return len(d.backupsOfBank()) == 0 })
	}},
	{name: "restore after an empty start", run: func(d drilling) {
		d.openBank(hourly)
		d.must("stack rm bank")
		d.must("volume rm bank_data")
		d.followWarning(d.deploy(d.anyDoor(), bankWith(composeVolume{backup: hourly})), "orch volume restore")
		d.expectRunning("bank_db", "db:1")
	}},
	{name: "use the old copy instead of a backup", run: func(d drilling) {
		d.openBank(hourly)
		d.must("volume move bank_data --node n3")
		d.node(3).powerOff()
		d.sleep(d.ctx, 15*time.Second)
		d.followWarning(d.must("volume restore bank_data --plan"), "orch volume use")
		d.expectRunning("bank_db", "db:1")
		d.node(3).powerOn()
	}},
	{name: "give up a volume without a backup", run: func(d drilling) {
		d.openBank(backupPolicy{})
		d.node(2).powerOff()
		d.sleep(d.ctx, 15*time.Second)
		d.followWarning(d.orch("volume restore --lost"), "orch volume forget")
		d.expectRunning("bank_db", "db:1")
		d.node(2).powerOn()
	}},
	{name: "make a mirror plain", mirrors: true, run: func(d drilling) {
		d.openMirroredBank(400)
		d.followWarning(d.deploy(d.anyDoor(), bankWith(composeVolume{backup: hourly})), "orch volume unmirror")
		d.expect("the mirror is gone", func() bool { return len(d.allMirrors()) == 0 })
		d.expectRunning("bank_db", "db:1")
	}},
}

// backupsOfBank returns them oldest first.
func (d drilling) backupsOfBank() []*api.VolumeBackup {
	all, err := volumerecords.Backups(d.state)
	must(err)
	return all["bank_data"]
}
