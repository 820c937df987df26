package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
	"github.com/orch-dev/orch/tests/stores"
)

// elections is a cluster with three managers and the workers n4 and n5. A laptop runs its commands.
type elections struct {
	*archive
	access string // the laptop's credentials
}

func newElections(t *testing.T) *elections {
	if os.Getenv("ORCH_ELECTIONS") == "" {
		t.Skip("`make test-elections` runs this test")
	}
	options := lab.Options{Nodes: 5, Managers: 3, Lease: time.Minute, ElectionTimeout: api.DefaultElectionTimeout}
	e := &elections{archive: newArchive(t, options), access: filepath.Join(t.TempDir(), "ada")}
	e.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", e.access)
	return e
}

// laptop returns a function that runs commands on a laptop whose context prefers this manager.
func (e *elections) laptop(t *testing.T, first string) func(args ...string) (string, error) {
	home := t.TempDir()
	run := func(args ...string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
		defer cancel()
		var out strings.Builder
		cmd := exec.CommandContext(ctx, "env", append([]string{"-u", "ORCH_HOST", "HOME=" + home, e.orch}, args...)...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = e.dir, e.env, &out, &out
		err := e.Spawn(lab.ClientName, cmd)
		if err == nil {
			err = cmd.Wait()
		}
		return out.String(), err
	}
	create := []string{"context", "create", "ada", "--from", e.access, "--manager", e.find(first).Addr.String()}
	for _, other := range e.managers() {
		if other != first {
			create = append(create, "--manager", e.find(other).Addr.String())
		}
	}
	if out, err := run(create...); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(args ...string) (string, error) { return run(append([]string{"--context", "ada"}, args...)...) }
}

// TestElections runs each of electionRows while the leader is killed, paused or cut off at a random
// moment. It prints its seed; ORCH_SEED=N repeats its choices.
func TestElections(t *testing.T) {
	seed := setting(t, "ORCH_SEED", int(time.Now().Unix()))
	t.Logf("ORCH_SEED=%d", seed)
	random, e := mathrand.New(mathrand.NewPCG(uint64(seed), 0)), newElections(t)
	e.store = stores.StartS3(t, e.outsidePlace()).Server
	values := map[string]string{"IMAGE": probeImage("v1"), "STORE": strings.Join(e.store.Args("offsite"), " "), "DIR": t.TempDir(), "HOME": "n4", "SPARE": "n5"}
	words := func(line string) []string {
		return strings.Fields(os.Expand(line, func(name string) string { return values[name] }))
	}
	pause := func(_ context.Context, node string) error { return e.Pause(node) }
	resume := func(_ context.Context, node string) error { return e.Resume(node) }
	faults := []followFault{{name: "killed", begin: e.KillDaemon, end: e.Start}, {name: "paused", begin: pause, end: resume}, {name: "cut off", begin: e.splitOff, end: e.rejoin}}
	for _, row := range electionRows {
		if row.mirrors && blockdev.Lacks() != "" {
			t.Logf("orch %s is left out: mirrored volumes need %s", row.command, blockdev.Lacks())
			continue
		}
		if row.before != "" {
			e.do(t, nil, words(row.before)...)
		}
		if row.command == "volume backup" {
			values["HOME"] = e.serverOf(t, writerService).NodeName
			values["SPARE"] = e.names("n1", "n2", "n3", values["HOME"])[0]
		}
		leader, fault := e.leader(t, "n1"), faults[random.IntN(len(faults))]
		first := []string{leader, e.managers()[random.IntN(3)]}[random.IntN(2)]
		// Most writes are made in a command's first 200 ms, and some commands then wait for seconds.
		delay := time.Duration(random.Float64() * float64([]time.Duration{200 * time.Millisecond, 200 * time.Millisecond, time.Second}[random.IntN(3)]))
		orch, failed, began := e.laptop(t, first), make(chan error), time.Now()
		go func() {
			time.Sleep(delay)
			failed <- fault.begin(t.Context(), leader)
		}()
		out, err := orch(words(row.command + " " + row.args)...)
		what := fmt.Sprintf("orch %s through %s, with the leader %s %s after %v", row.command, first, leader, fault.name, delay.Round(time.Millisecond))
		t.Logf("%s: %.1f s", what, time.Since(began).Seconds())
		mustDo(t, errors.Join(<-failed, fault.end(t.Context(), leader)))
		if err != nil {
			t.Errorf("%s: %v\n%s", what, err, out)
		}
		e.awaitManagers(t)
		if row.then == "" {
			continue
		}
		if out := e.do(t, nil, words(row.then)...); strings.Count(out, "\n") != row.lines {
			t.Errorf("%s: orch %s has not %d lines:\n%s", what, row.then, row.lines, out)
		}
	}
}

// awaitManagers waits until each of the three managers reaches a leader.
func (e *elections) awaitManagers(t *testing.T) {
	t.Helper()
	for _, manager := range e.managers() {
		await(t, patience, manager+" reaches a leader", func() error {
			_, err := e.Orch(t.Context(), manager, "--consistent", "stack", "ls")
			return err
		})
	}
}

// Work on volumes ends although no leader lasts as long as the work does.
func TestLongWork(t *testing.T) {
	e := newElections(t)
	e.addS3(t)
	w := e.deployWriter(t)
	home := w.task(t).NodeName
	spare := e.names("n1", "n2", "n3", home)[0]
	await(t, patience, "the first scheduled backup", func() error {
		if len(w.backupsOf(t, firstVolume)) == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	large, err := os.Create(w.file(t, "large"))
	mustDo(t, err)
	_, err = io.CopyN(large, mathrand.NewChaCha8([32]byte{}), int64(setting(t, "ORCH_MEGABYTES", 150))<<20)
	mustDo(t, errors.Join(err, large.Close()))
	w.write(t, "in the backup")

	orch := e.laptop(t, "n1")
	for _, args := range [][]string{
		{"volume", "backup", firstVolume}, {"volume", "verify", firstVolume},
		{"volume", "restore", "-y", firstVolume, secondVolume}, {"volume", "move", firstVolume, "--node", spare},
	} {
		stop := e.keepElecting(t)
		out, err := orch(args...)
		if t.Logf("orch %s: the leader was paused %d times", strings.Join(args, " "), stop()); err != nil {
			t.Fatalf("orch %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	if backups := w.backupsOf(t, firstVolume); len(backups) != 2 {
		t.Errorf("want one scheduled backup and one by the command: %+v", backups)
	}
	w.runsOn(t, spare)
	w.reads(t, "in the backup")
	w.continues(t, home)

	// The volume's node stands still for a part of its lease.
	mustDo(t, e.Pause(spare))
	resumed := make(chan error, 1)
	time.AfterFunc(20*time.Second, func() { resumed <- e.Resume(spare) })
	out, err := orch("volume", "backup", firstVolume)
	if err := errors.Join(err, <-resumed); err != nil {
		t.Errorf("a backup on a node that stands still: %v\n%s", err, out)
	}
}

// keepElecting pauses the leader for 0.6 s, 1.5 s after each election, until stop is called. stop returns how often.
func (e *elections) keepElecting(t *testing.T) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	pauses := make(chan int)
	go func() {
		n := 0
		for pause(ctx, 500*time.Millisecond); ctx.Err() == nil; pause(ctx, 1500*time.Millisecond) {
			nodes, _ := e.nodes(ctx, "n1")
			for _, node := range nodes {
				if node.Leader && e.Pause(node.Hostname) == nil {
					time.Sleep(600 * time.Millisecond)
					if err := e.Resume(node.Hostname); err != nil {
						t.Error(err)
					}
					n++
				}
			}
		}
		pauses <- n
	}()
	return func() int { cancel(); return <-pauses }
}
