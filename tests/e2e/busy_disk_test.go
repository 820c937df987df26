package e2e

import (
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
)

// The volume busy_files has 2 GiB. A quarter of its files is rewritten before each backup.
const (
	busyFiles    = 32
	busyFileSize = 64 << 20
)

// TestBusyDisk runs pgbench, backups and deploys for the time in ORCH_BUSY. The managers' logs, the volumes and
// the store are all on this machine's disk. No command may fail, and there may be one election at most.
func TestBusyDisk(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("ORCH_BUSY"))
	if err != nil {
		t.Skip("run `make test-disk`")
	}
	a := newArchive(t, lab.Options{Nodes: 3, Managers: 3})
	image := probeImage(string(images.PostgreSQL)) // a name that sweep removes
	mustDo(t, importOnce(images.PostgreSQL, image))
	a.env = append(a.env, "POSTGRES_IMAGE="+image, "RELEASE=first")
	a.addSFTP(t)
	deploy := []string{"deploy", "--timeout", "5m", "-c", "busy.yaml", "busy"}
	a.do(t, nil, deploy...)
	a.do(t, nil, "exec", "busy_client", "pgbench", "--initialize", "--quiet", "--scale", "20")
	db := a.serverOf(t, "busy_db")
	files := a.path(t, db.NodeName, "busy_files")
	mustDo(t, rewriteFiles(files, 0, busyFiles))

	term, end := a.term(t, "n1"), time.Now().Add(length)
	var loads sync.WaitGroup
	loads.Go(func() {
		repeatUntil(t, end, "pgbench", func(int) (string, error) {
			out, err := a.try(t, "exec", "busy_client", "pgbench", "--no-vacuum", "--client", "8", "--time", "60")
			t.Log(regexp.MustCompile(`tps = \d+`).FindString(out))
			return out, err
		})
	})
	loads.Go(func() {
		repeatUntil(t, end, "backup", func(round int) (string, error) {
			if err := rewriteFiles(files, round*busyFiles/4, busyFiles/4); err != nil {
				return "", err
			}
			return a.try(t, "volume", "backup", "busy_db", "busy_files")
		})
	})
	loads.Go(func() {
		repeatUntil(t, end, "deploy", func(round int) (string, error) {
			next := desk{cluster: a.cluster, dir: a.dir, env: append(slices.Clone(a.env), fmt.Sprint("RELEASE=", round))}
			return next.try(t, deploy...)
		})
	})
	loads.Go(func() {
		repeatUntil(t, end, "node ls", func(int) (string, error) {
			pause(t.Context(), 500*time.Millisecond)
			nodes, err := a.nodes(t.Context(), "n2")
			if i := slices.IndexFunc(nodes, func(n api.NodeEntry) bool { return n.State != api.NodeReady }); i >= 0 {
				err = fmt.Errorf("node %s is %s", nodes[i].Hostname, nodes[i].State)
			}
			return "", err
		})
	})
	loads.Wait()

	elections := a.term(t, "n1") - term
	t.Logf("%d elections, %d late writes of a leader", elections, a.logged(t, lateWrite))
	if elections > 1 {
		t.Errorf("%d elections, want one at most", elections)
	}
	if now := a.serverOf(t, "busy_db"); now.ID != db.ID {
		t.Error("the database's task was replaced")
	}
	for _, backup := range a.backupsOf(t, "busy_files") {
		t.Logf("a backup of %d MiB added %d MiB, with a pause of %v", backup.Bytes>>20, backup.Added>>20, backup.Pause)
	}
}

// repeatUntil runs a command again and again until the end, and logs the counts. Each failure fails the test.
func repeatUntil(t *testing.T, end time.Time, what string, command func(round int) (output string, err error)) {
	rounds, failed, longest := 0, 0, time.Duration(0)
	for ; time.Now().Before(end); rounds++ {
		began := time.Now()
		out, err := command(rounds)
		longest = max(longest, time.Since(began))
		if err != nil {
			failed++
			t.Errorf("%s, begun at %s: %v\n%s", what, began.Format(time.TimeOnly), err, out)
			pause(t.Context(), time.Second)
		}
	}
	t.Logf("%s: %d of %d failed, and the longest took %v", what, failed, rounds, longest.Round(time.Millisecond))
}

// rewriteFiles fills some of the busyFiles with random bytes, which restic cannot compress.
func rewriteFiles(dir string, first, count int) error {
	for i := range count {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint((first+i)%busyFiles)))
		if err != nil {
			return err
		}
		_, err = io.CopyN(f, cryptorand.Reader, busyFileSize)
		if f.Close(); err != nil {
			return err
		}
	}
	return nil
}

// term returns the Raft term that a manager knows. Each election raises it.
func (c *cluster) term(t *testing.T, manager string) uint64 {
	t.Helper()
	var info struct{ Raft api.RaftInfo }
	mustDo(t, json.Unmarshal([]byte(c.run(t, manager, "info", "--format", "json")), &info))
	if info.Raft.Term == 0 {
		t.Fatalf("%s names no term", manager)
	}
	return info.Raft.Term
}

// Messages of a leader about its disk.
const (
	lateWrite = "the disk does not accept the raft log: writes wait for it"
	gaveWay   = "the disk does not accept the raft log: another manager will lead"
)

// logged counts a message in the logs of all daemons.
func (c *cluster) logged(t *testing.T, message string) (times int) {
	t.Helper()
	for _, n := range c.Nodes() {
		log, err := os.ReadFile(n.Log())
		mustDo(t, err)
		times += strings.Count(string(log), message)
	}
	return times
}
