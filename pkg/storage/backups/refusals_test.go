package backups

import (
	"slices"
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

// withSeparateCopies has the database on n1, and web with another copy of the same slot on n3.
func withSeparateCopies(t *testing.T, file string) *cluster {
	t.Helper()
	c := newCluster(t, file)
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
	return c
}

func TestSeparateCopyWithoutBackupsIsAProblem(t *testing.T) {
	isTold := func(p api.Problem) bool {
		return p.Code == api.ProblemBackupFailed && strings.Contains(p.Why, "its copy on n3 gets no backups: shop_web")
	}
	for file, want := range map[string]bool{withReader: false, strings.Replace(withReader, "/web:ro", "/web", 1): true} {
		c := withSeparateCopies(t, file)
		if found := problems(c.snap(), c.now); slices.ContainsFunc(found, isTold) != want {
			t.Errorf("the problems are %+v, for\n%s", found, file)
		}
	}
}

// A transfer leaves the copy alone that another service has in the same slot.
func TestTransferEndsBesideAnotherCopyOfItsSlot(t *testing.T) {
	c := withSeparateCopies(t, withReader)
	move := request(api.TransferMove, "n2")
	move.From = "n1"
	c.until(api.TransferDone, move)
	c.loseContainers("n3")
	c.loseContainers("n2")
	c.runs("shop_db.1 on n2", "shop_web.1 on n3")
}

func TestMoveOntoAnotherCopyOfItsSlotIsRefused(t *testing.T) {
	c := withSeparateCopies(t, withReader)
	move := request(api.TransferMove, "n3")
	move.From = "n1"
	_, err := c.start(move)
	wantRefusal(t, err, "node n3 has its own current copy of shop_data")
}
