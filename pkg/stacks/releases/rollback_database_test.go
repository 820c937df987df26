package releases

import (
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

// A rollback does not bring back writers: many, so it must not bring back the second server either.
func TestRollbackToTwoDatabaseServers(t *testing.T) {
	one := service("db", "postgres:17")
	one.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/var/lib/postgresql/data"}}
	two := one
	two.Replicas, two.ManyWriters = 2, []string{"shop_data"}
	c := newCluster(t)
	c.do(deploy(two))
	c.do(deploy(one))
	back := must(planRollback(c.snap(), &api.RollBackStackRequest{Stack: "shop", To: 1}))
	if _, err := c.plan(back.Deploy); err == nil || !strings.Contains(err.Error(), "would run 2 database servers") {
		t.Errorf("got the error %v", err)
	}
}
