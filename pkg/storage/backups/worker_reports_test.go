package backups

import (
	"math"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// In these tests the worker n2 says something about a volume whose data is on n1. The cluster was never restored.

func (c *cluster) workerReports(edit func(*api.NodeInfo)) {
	c.changeNode("n2", func(n *api.Node) {
		n.Role = api.RoleWorker
		edit(&n.Info)
	})
	c.settle()
}

func stampedAs(number uint64) func(*api.NodeInfo) {
	stamp := api.VolumeStamp{Generation: api.Generation{Number: number}, Slots: []int{1}, Latest: number}
	return func(i *api.NodeInfo) {
		i.Volumes, i.Stamps = []string{"shop_data"}, map[string]api.VolumeStamp{"shop_data": stamp}
	}
}

func (c *cluster) generation() uint64 {
	return volume.Read(c.snap()).Get("shop_data").Current(1).Generation.Number
}

func TestWorkersStampHoldsNoForeignVolume(t *testing.T) {
	t.Run("it never had the volume", func(t *testing.T) {
		c := newCluster(t, oneDatabase)
		c.workerReports(stampedAs(c.generation() + 1))
		c.loseContainers("n1")
		c.runs("shop_db.1 on n1")
		c.hasNoProblem()
	})
	t.Run("the volume has left it", func(t *testing.T) {
		c := newCluster(t, oneDatabase)
		c.until(api.TransferDone, request(api.TransferMove, "n2"))
		c.until(api.TransferDone, request(api.TransferMove, "n1"))
		c.changeNode("n2", func(n *api.Node) {
			n.Role = api.RoleWorker
			stampedAs(c.generation() + 1)(&n.Info)
		})
		if standing := volume.Read(c.snap()).Judge("shop_data", 1, "n1"); !standing.MayStart() {
			t.Errorf("the copy on n1 is %+v", standing)
		}
	})
	t.Run("it cannot use up the numbers", func(t *testing.T) {
		c := newCluster(t, oneDatabase)
		c.workerReports(stampedAs(math.MaxUint64 - 1))
		c.until(api.TransferDone, request(api.TransferMove, "n3"))
		if number := c.generation(); number > uint64(c.now.UnixMilli())+1 {
			t.Errorf("the moved copy has the generation %d", number)
		}
	})
}

// A shared volume ties its task to no node, so the task would start on an empty one elsewhere.
func TestWorkerSharesNoForeignVolume(t *testing.T) {
	const withPlugin = "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {driver: disks}}"
	const withLocal = "services: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {driver: local}}"
	for name, test := range map[string]struct {
		file            string
		drivers, shared []string
	}{
		"by its name":         {file: oneDatabase, shared: []string{"shop_data"}},
		"by no driver":        {file: oneDatabase, drivers: []string{""}},
		"by the local driver": {file: withLocal, drivers: []string{"local:latest"}},
		"by its plug-in":      {file: withPlugin, drivers: []string{"disks"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, test.file)
			c.changeNode("n1", func(n *api.Node) { n.Info.VolumeDrivers = []string{"disks:latest", "local"} })
			c.workerReports(func(i *api.NodeInfo) { i.SharedDrivers, i.SharedVolumes = test.drivers, test.shared })
			c.setState("n1", api.NodeDown)
			c.runs()
			c.must(c.edit(change.RemoveNode{Node: "n1", Volumes: api.VolumesAwaited}))
			c.runs()
		})
	}
}
