package releases

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Only a task on a node gives such a volume its name, and a broken release may have none.
func TestRollbackKeepsThePolicyOfANodesVolume(t *testing.T) {
	const source = "data-{{.Node.Hostname}}"
	spec := service("db", "db:1")
	spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: source, Target: "/data"}}
	spec.Backups = []api.BackupPolicy{{Volume: source, Store: "offsite", Every: time.Hour, Keep: 24 * time.Hour}}
	b := &rollback{Deploy: deploy(spec), snap: (&api.Snapshot{}).With([]api.Change{{Service: &api.Service{ID: "db", Stack: "shop", Spec: spec}}})}
	b.keepPolicies()
	equal(t, "policies", spec.Backups, b.Services[0].Backups)
}
