package backups

import (
	"errors"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// After the time of the state, the data has gone to n2, and a second replica has taken the old directory on n1.
func TestRestoredStateFindsDataInACopyThatItHasGivenUp(t *testing.T) {
	toN2 := request(api.TransferRestore, "n2")
	for name, history := range map[string]func(*cluster) (restore func()){
		"the state has the last step of the restore": func(c *cluster) func() {
			transfer := c.until(api.TransferInstalling, toN2)
			restore, saved := c.saveState(), *transfer
			c.finish(transfer)
			return func() {
				restore()
				c.step(&saved, api.Errorf(api.CodeUnavailable, "n2 does not answer"))
			}
		},
		"the state has a failed restore": func(c *cluster) func() {
			c.step(c.until(api.TransferInstalling, toN2), errors.New("no space left"))
			restore := c.saveState()
			c.until(api.TransferDone, toN2)
			return restore
		},
		"the data was on n2 before": func(c *cluster) func() {
			c.until(api.TransferDone, request(api.TransferMove, "n2"))
			c.until(api.TransferDone, request(api.TransferMove, "n1"))
			restore := c.saveState()
			c.until(api.TransferDone, toN2)
			return restore
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, oneDatabase)
			c.backUp("shop_data")
			restore := history(c)
			c.changeNode("n3", func(n *api.Node) { n.Availability = api.AvailabilityPause })
			c.now = c.now.Add(time.Minute)
			c.scale("shop_db", 2)
			c.runs("shop_db.1 on n2", "shop_db.2 on n1")

			restore()
			c.runs("shop_db.1 on n2")
			c.lists("shop_data n1 old", "shop_data n2 current")
		})
	}
}

// The restore may have ended after the state was saved, and the data may have returned to its first node since.
func TestRestoredStateDoesNotEndARestoreToAnotherNode(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	transfer := c.until(api.TransferInstalling, request(api.TransferRestore, "n2"))
	restore, saved := c.saveState(), *transfer
	c.finish(transfer)
	c.until(api.TransferDone, request(api.TransferMove, "n1"))

	restore()
	c.finish(&saved)
	if saved.Phase != api.TransferFailed {
		t.Errorf("the restore is %s", saved.Phase)
	}
	c.runs("shop_db.1 on n1")
}

// A node refuses the calls of a new manager until it has heard of the restored state.
func TestRestoredStateWaitsUntilATargetKnowsIt(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.backUp("shop_data")
	c.setState("n1", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
	transfer := c.until(api.TransferInstalling, request(api.TransferRestore, "n2"))
	c.changeNode("n2", func(n *api.Node) { n.Role = api.RoleWorker })
	c.recover()

	c.step(transfer, &nodeError{hostname: "n2", err: api.Errorf(api.CodeDenied, "node n3 is not a manager of this cluster (any more)")})
	c.finish(transfer)
	if transfer.Phase != api.TransferDone {
		t.Fatalf("the restore is %s: %s", transfer.Phase, transfer.Error)
	}
	c.runs("shop_db.1 on n2")
}

// Only its stamp tells of the forgotten copy, as of one to which the data has returned.
func TestForgottenCopyStaysOldAfterARecovery(t *testing.T) {
	c := newCluster(t, "services: {web: {image: web}}")
	restore := c.saveState()
	c.must(c.edit(draining("n2")))
	c.must(c.edit(draining("n3")))
	c.must(c.deploy(oneDatabase))
	restore()
	c.setState("n1", api.NodeDown)
	c.must(c.forget("shop_data"))

	c.recover()
	c.must(c.deploy(oneDatabase))
	c.lists("shop_data n1 old", "shop_data n3 current")
}
