package backups

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// withMirrorOnTwoNodes returns a cluster whose volume shop_data has its primary on n1, and a current copy on n2.
func withMirrorOnTwoNodes(t *testing.T) *cluster {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data"]}
volumes:
  data: {}
`)
	spec := api.MirrorSpec{Volume: "shop_data", Size: 1 << 30}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", &api.Mirror{MirrorSpec: spec, Mounted: spec, ID: "m", Made: true, Epoch: 1, Since: 1, Current: true,
		Primary: api.MirrorSide{Node: "n1", Hostname: "n1"}, Second: api.MirrorSide{Node: "n2", Hostname: "n2"}}))
	c.settle()
	return c
}

func TestOneCopyOfAMirrorIsNotRemoved(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	c.commit([]api.Change{{Service: c.snap().ServiceByName("shop_db"), Delete: true}}, nil)
	c.settle()
	for _, node := range []string{"n1", "n2"} {
		_, err := newCatalog(c.snap()).planRemoval(&api.RemoveVolumeRequest{Volume: "shop_data", Node: node}, 0)
		if err == nil || !strings.Contains(err.Error(), "one of the two copies") {
			t.Errorf("--node %s: %v", node, err)
		}
	}
}

func TestSecondCopyOnALostNodeIsListedAsLost(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	c.setState("n2", api.NodeDown)
	entries, err := newCatalog(c.snap()).entries(nil, c.now)
	if err != nil || len(entries) != 2 || entries[0].State != api.CopyCurrent || entries[1].State != api.CopyLost {
		t.Errorf("%+v, %v", entries, err)
	}
}

// The primary keeps its mount while the record is in doubt, so nothing can be installed there.
func TestNoRestoreOntoAMountedMirrorInDoubt(t *testing.T) {
	c := withMirrorOnTwoNodes(t)
	m, _ := api.Mirrors.Get(c.snap(), "shop_data")
	m.Cluster, m.Seen = m.Cluster+1, map[api.NodeID]api.MirrorCopy{"n1": {ID: "m", Epoch: 1, Whole: true, Primary: true}}
	c.commit(api.Mirrors.Put(c.snap(), "shop_data", m))
	_, err := c.start(api.TransferRequest{Kind: api.TransferRestore, Volumes: []string{"shop_data"}})
	if err == nil || !strings.Contains(err.Error(), "orch volume forget shop_data") {
		t.Errorf("the restore: %v", err)
	}
}
