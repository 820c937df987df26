package model

import (
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// verifyDrills interrupt test restores. That says nothing about the backup.
var verifyDrills = []drill{
	{name: "a test restore loses its node", run: interruptTest("", loseForAWhile)},
	{name: "a test restore of a dump loses its node", run: interruptTest("postgres", loseForAWhile)},
	{name: "a test restore loses its daemon", run: interruptTest("", restartSecond)},
	{name: "a test restore of a dump loses its daemon", run: interruptTest("postgres", restartSecond)},
	{name: "a test restore of a dump is drained", run: interruptTest("postgres", func(d drilling) {
		d.must("node update --availability drain n2")
		d.sleep(d.ctx, 20*time.Second)
		d.must("node activate n2")
	})},
	{name: "a test restore meets a reboot", run: interruptTest("postgres", func(d drilling) {
		d.node(2).shutDown()
		d.sleep(d.ctx, 20*time.Second)
		d.node(2).powerOn()
	})},
	{name: "a test restore loses its leader", managers: 3, run: interruptTest("postgres", func(d drilling) { d.leader().restartDaemon() })},
	{name: "a test restore by hand loses its node", run: func(d drilling) {
		d.openBank(hourly)
		d.spawn(func() {
			d.awaitTest("")
			loseForAWhile(d)
		})
		d.mustSay(d.must("volume verify bank_data"), "can be restored")
		d.sleep(d.ctx, time.Minute)
	}},
}

func restartSecond(d drilling) { d.node(2).restartDaemon() }

func loseForAWhile(d drilling) {
	d.node(2).powerOff()
	d.sleep(d.ctx, 20*time.Second)
	d.node(2).powerOn()
}

// testResults is the part of a backup's status that is about test restores.
type testResults struct {
	Verify struct {
		Succeeded time.Time
		Error     string
	}
}

var testRecords = api.RecordKind[testResults]{Name: "backup status"}

// interruptTest causes a fault during the bank's first scheduled test restore. The next one would be a day later.
func interruptTest(dump string, fault func(drilling)) func(drilling) {
	return func(d drilling) {
		d.createStore("offsite")
		d.spawn(func() {
			d.awaitTest(dump)
			fault(d)
		})
		policy := backupPolicy{to: "offsite", every: "1h", verify: "1d", dump: dump}
		bank := bankWith(composeVolume{backup: policy})
		bank.services[0].placement = "{constraints: [node.hostname==n2]}"
		d.deploy(d.anyDoor(), bank) // the fault may fail the command
		d.expect("the test restore is repeated", func() bool {
			results, _ := testRecords.Get(d.state, "bank_data#1")
			if results == nil {
				return false
			}
			if results.Verify.Error != "" {
				d.violate(adviceMends, "an interrupted test restore counts as failed: %s", results.Verify.Error)
			}
			return !results.Verify.Succeeded.IsZero()
		})
		d.sleep(d.ctx, time.Minute)
	}
}

// awaitTest returns while n2 fills a scratch volume.
func (d drilling) awaitTest(dump string) {
	for d.sleep(d.ctx, 10*time.Millisecond) {
		for name, v := range d.node(2).engine.volumes {
			isFilled := dump == "" || v.content.torn
			if strings.HasPrefix(name, api.ScratchPrefix) && isFilled {
				return
			}
		}
	}
}
