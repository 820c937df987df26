package releases

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

func withBackups(spec api.ServiceSpec, every, keep time.Duration) api.ServiceSpec {
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
	if every > 0 {
		spec.Backups = []api.BackupPolicy{{Volume: "shop_data", Store: "offsite", Every: every, Keep: keep}}
	}
	return spec
}

func TestRollbackBringsNoOldPolicyBack(t *testing.T) {
	const day = 24 * time.Hour
	c := newCluster(t)
	c.do(deploy(withBackups(service("db", "db:1"), time.Hour, 2*day), withBackups(service("worker", "worker:1"), time.Hour, 2*day)))
	c.do(deploy(withBackups(service("db", "db:1"), day, 364*day)))
	today := c.snap().ServiceByName("shop_db").Spec.Backups[0]
	plan := c.rollBack(1)
	for _, svc := range api.Sorted(c.snap().Services) {
		for _, p := range svc.Spec.Backups {
			if p != today {
				t.Errorf("%s has the policy %q, today's is %q; the rollback warned %q", svc.Spec.Name, p, today, plan.Warnings)
			}
		}
	}
}

func TestRollbackOfARenameKeepsThePolicy(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(withBackups(service("db", "db:1"), 0, 0)))
	c.do(deploy(withBackups(service("postgres", "db:1"), time.Hour, 24*time.Hour)))
	plan := c.rollBack(1)
	if len(c.snap().ServiceByName("shop_db").Spec.Backups) == 0 {
		t.Errorf("shop_data is no longer backed up; the rollback warned %q", plan.Warnings)
	}
}

func TestRollbackGivesADumpToOneService(t *testing.T) {
	c := newCluster(t)
	c.do(deploy(withBackups(service("db", "db:1"), time.Hour, time.Hour), withBackups(service("worker", "worker:1"), time.Hour, time.Hour)))
	dumped := withBackups(service("db", "db:2"), time.Hour, time.Hour)
	dumped.Backups[0].Dump = &api.Dump{Kind: api.DumpPostgres}
	c.do(deploy(dumped))
	c.rollBack(1)
	db, worker := c.snap().ServiceByName("shop_db").Spec.Backups, c.snap().ServiceByName("shop_worker").Spec.Backups
	if len(db) != 1 || db[0].Dump == nil || len(worker) > 0 {
		t.Errorf("db has %v, and worker has %v", db, worker)
	}
}
