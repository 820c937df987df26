package backups

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

var withReader = strings.Replace(oneDatabase, "services:", "services:\n  web: {image: web, volumes: [\"data:/web:ro\"]}", 1)

var removeShop = change.RemoveStacks{RemoveStacksRequest: &api.RemoveStacksRequest{Stacks: []string{"shop"}}}

func TestTransfersDoNotWaitForEachOther(t *testing.T) {
	file := strings.Replace(oneDatabase, `"data:/data"`, `"data:/data", "files:/files"`, 1) + "  files: {x-orch: {backup: {to: offsite, every: 1h}}}\n"
	c := newCluster(t, file)
	c.backUp("shop_data")
	c.backUp("shop_files")
	c.scale("shop_db", 0)
	c.wipe("n1")
	c.must(c.forget("shop_data"))
	c.must(c.forget("shop_files"))
	data := c.until(api.TransferInstalling, request(api.TransferRestore, "n2"))
	files := c.until(api.TransferInstalling, api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_files"}, Node: "n3"})
	c.finish(data)
	c.finish(files)
}

// A transfer leaves the copy alone that another service has in the same slot.
func TestTransferEndsBesideAnotherCopyOfItsSlot(t *testing.T) {
	c := newCluster(t, withReader)
	c.backUp("shop_data")
	for _, task := range api.Sorted(c.snap().Tasks) {
		if task.ServiceName == "shop_web" { // as an early version has placed it
			next := *task
			next.NodeID = "n3"
			c.commit([]api.Change{{Task: &next}}, nil)
		}
	}
	c.list("n3", "shop_data")
	c.settle()
	c.runs("shop_db.1 on n1", "shop_web.1 on n3")
	move := request(api.TransferMove, "n2")
	move.From = "n1"
	c.until(api.TransferDone, move)
	c.loseContainers("n3")
	c.loseContainers("n2")
	c.runs("shop_db.1 on n2", "shop_web.1 on n3")
}
