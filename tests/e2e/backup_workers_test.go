package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/stores"
)

// TestAppendOnlyStore backs up, restores and moves volumes on workers that reach only an append-only server.
func TestAppendOnlyStore(t *testing.T) {
	t.Parallel()
	a := newArchive(t, oneManager)
	servers := stores.StartREST(t, a.outsidePlace())
	limited := servers.AppendOnly.Location("offsite")
	create := append([]string{"volume", "store", "create", "offsite", "--worker-location", limited.Repository}, servers.Full.Args("offsite")...)
	for name, value := range limited.Env {
		create = append(create, "--worker-env", name+"="+value)
	}
	a.do(t, []string{"Created store"}, create...)
	a.do(t, []string{"append-only"}, "volume", "store", "ls")
	w := a.deployWriter(t)
	home := w.task(t).NodeName
	spare := a.names("n1", home)[0]
	a.do(t, nil, "volume", "backup", firstVolume)

	servers.Full.Stop() // a worker with the full login would fail from here on
	w.write(t, "saved")
	a.do(t, nil, "volume", "backup", firstVolume)
	a.do(t, nil, "volume", "verify", firstVolume)
	w.write(t, "a mistake")
	a.do(t, nil, "volume", "restore", firstVolume, secondVolume, "-y")
	w.reads(t, "saved")
	a.do(t, nil, "volume", "move", firstVolume, "--node", spare)
	w.runsOn(t, spare)
	a.do(t, nil, "volume", "backup", firstVolume)
	servers.Full.Resume()

	ids := strings.Fields(a.do(t, nil, "volume", "backups", firstVolume, "-q"))
	doomed := ids[len(ids)/2]
	a.do(t, nil, "volume", "expire", firstVolume, "--backup", doomed, "-y")
	await(t, patience, "the leader has deleted the backup", func() error {
		if left, _ := filepath.Glob(filepath.Join(servers.Dir, "offsite", "snapshots", doomed+"*")); len(left) > 0 {
			return fmt.Errorf("the store has %s", left)
		}
		return nil
	})
	a.awaitNoScratch(t)
	a.forgotten(t, home, []string{stores.FullPassword, stores.AppendPassword})
}
