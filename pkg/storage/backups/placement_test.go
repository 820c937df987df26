package backups

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// forgetTasks deletes the tasks that have ended, as the passing of time does.
func (c *cluster) forgetTasks() {
	for _, t := range api.Sorted(c.snap().Tasks) {
		if t.Status.State.Terminal() {
			c.commit([]api.Change{{Task: t, Delete: true}}, nil)
		}
	}
	c.settle()
}

func TestLastReplicaKeepsItsDataUnderAnotherNumber(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.must(c.edit(draining("n2")))
	c.scale("shop_db", 2)
	c.runs("shop_db.1 on n1", "shop_db.2 on n3")
	c.scale("shop_db", 0)
	c.forgetTasks()
	c.wipe("n1")
	c.settle()
	c.must(c.forget("shop_data"))
	c.scale("shop_db", 1)
	c.runs("shop_db.1 on n3")
}

func TestRejoinedMachineDisputesNoSharedDirectory(t *testing.T) {
	c := newCluster(t, oneDatabase)
	c.must(c.edit(draining("n3")))
	c.now = c.now.Add(time.Hour)
	c.scale("shop_db", 2)
	machine := c.snap().Nodes["n2"].Info
	c.now = c.now.Add(time.Hour)
	c.setState("n2", api.NodeDown)
	c.must(c.edit(change.RemoveNode{Node: "n2", Volumes: api.VolumesAbandoned}))
	c.runs("shop_db.1 on n1", "shop_db.2 on n1")

	c.join(4)
	c.changeNode("n4", func(n *api.Node) { n.Hostname, n.Info = "n2", machine })
	c.loseContainers("n1")
	c.runs("shop_db.1 on n1", "shop_db.2 on n1")
	c.backUp("shop_data")
}

func TestServicesStayTogetherOnAReplacedCopy(t *testing.T) {
	c := newCluster(t, withReader)
	c.until(api.TransferDone, request(api.TransferMove, "n3"))
	c.setState("n3", api.NodeDown)
	c.must(c.forget("shop_data"))
	c.runs("shop_db.1 on n1", "shop_web.1 on n1")
}
