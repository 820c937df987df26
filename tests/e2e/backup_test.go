package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/plan/doctor"
)

// oneManager has the workers n2 and n3, which the writer runs on.
var oneManager = lab.Options{Nodes: 3, Managers: 1}

// TestVolumeBackups backs up two volumes of a busy writer over SFTP, and goes back and forth in time.
func TestVolumeBackups(t *testing.T) {
	t.Parallel()
	a := newArchive(t, oneManager)
	secrets := a.addSFTP(t)
	w := a.deployWriter(t, "EVERY=10s")
	first := w.task(t)
	odd := w.addOddTree(t)

	before := w.tally(t).Done
	backup := w.awaitScheduled(t, time.Now())
	after := w.tally(t).Done
	a.do(t, []string{backup.ID[:8], "offsite"}, "volume", "backups", firstVolume)
	a.do(t, []string{firstVolume, secondVolume, first.NodeName, writerService}, "volume", "ls")
	if entry := a.copies(t, firstVolume)[first.NodeName]; entry.Bytes <= 0 || entry.LastBackup.Before(backup.At) || entry.Problem != "" {
		t.Errorf("orch volume ls, after a backup at %v: %+v", backup.At, entry)
	}
	w.redeploy(t, "EVERY=24h")
	a.do(t, nil, "volume", "backup", secondVolume)
	a.do(t, nil, "volume", "verify", firstVolume)
	if entry := a.copies(t, firstVolume)[first.NodeName]; entry.Verified.IsZero() {
		t.Errorf("orch volume ls, after a test restore: %+v", entry)
	}
	w.undisturbed(t, first)

	w.write(t, "newer")
	a.do(t, nil, "volume", "restore", firstVolume, secondVolume, "--at", backup.At.Format(time.RFC3339Nano), "-y")
	w.startedBetween(t, before, after)
	w.hasOddTree(t, odd, oldRestic(t))
	w.reads(t, "")
	kept := a.replaced(t)
	if len(kept) != 2 {
		t.Fatalf("the restore of two volumes has kept %v", kept)
	}
	a.do(t, nil, "volume", "use", firstVolume, "--content", kept[0], "-y")
	w.reads(t, "newer")

	a.awaitNoScratch(t)
	a.forgotten(t, first.NodeName, secrets)
}

// TestVolumeOfLostNode restores volumes after their node was lost: by a power cut, and by a cut wire.
func TestVolumeOfLostNode(t *testing.T) {
	t.Parallel()
	a := newArchive(t, oneManager)
	secrets := a.addS3(t)
	w := a.deployWriter(t)
	home := w.task(t).NodeName
	spare := a.names("n1", home)[0]
	w.write(t, "in the backup")
	before := w.tally(t).Done
	a.do(t, nil, "volume", "backup", firstVolume)
	after := w.tally(t).Done
	w.write(t, "only on the lost node")

	mustDo(t, a.Kill(t.Context(), home))
	a.followAdvice(t)
	w.runsOn(t, spare)
	w.startedBetween(t, before, after)
	w.reads(t, "in the backup")

	successor := w.task(t)
	mustDo(t, a.Start(t.Context(), home))
	a.settle(t)
	a.awaitCopies(t, firstVolume, map[string]api.CopyState{home: api.CopyOld, spare: api.CopyCurrent})
	w.undisturbed(t, successor)
	a.do(t, nil, "volume", "use", firstVolume, "--node", home, "-y")
	w.runsOn(t, home)
	w.reads(t, "only on the lost node")

	// A node that is only cut off goes on writing to its copy, until it returns.
	mustDo(t, a.Cut(home))
	a.awaitDown(t, home)
	a.do(t, []string{"may still"}, "volume", "restore", "--lost", "-y")
	w.runsOn(t, spare)
	w.reads(t, "in the backup")
	if err := a.once(t.Context(), map[string]int{writerService: 1}); err == nil {
		t.Error("the task on the cut-off node has ended without a fence")
	}
	mustDo(t, a.Heal(home))
	a.settle(t)
	w.runsOn(t, spare)

	// A singleton's successor waits for the fence.
	w.redeploy(t, "SINGLETON=true")
	mustDo(t, a.Cut(spare))
	a.do(t, nil, "volume", "restore", firstVolume, secondVolume, "--node", home, "-y")
	w.runsOn(t, home)
	w.startedAfterLastWrite(t, spare)
	mustDo(t, a.Heal(spare))
	a.settle(t)
	a.awaitNoScratch(t)
	a.forgotten(t, home, secrets)
}

// TestVolumeMoves moves volumes and removes them. Before that, its store and its daemon fail.
func TestVolumeMoves(t *testing.T) {
	t.Parallel()
	a := newArchive(t, oneManager)
	a.addS3(t)
	w := a.deployWriter(t)
	home := w.task(t).NodeName
	spare := a.names("n1", home)[0]
	odd := w.addOddTree(t)
	a.do(t, nil, "volume", "backup", firstVolume)
	w.refusals(t, home)
	w.killDaemonInPause(t)
	a.breakStore(t)

	before := w.tally(t).Done
	a.do(t, []string{secondVolume}, "volume", "move", firstVolume, "--node", spare)
	w.runsOn(t, spare)
	w.startedBetween(t, before, w.tally(t).Done)
	w.continues(t, home)
	w.hasOddTree(t, odd, false)
	a.awaitCopies(t, secondVolume, map[string]api.CopyState{home: api.CopyOld, spare: api.CopyCurrent})

	w.write(t, "written after the move")
	a.do(t, nil, "node", "drain", spare, "--move-volumes")
	w.runsOn(t, home)
	w.continues(t, spare)
	w.reads(t, "written after the move")
	a.awaitNoScratch(t)

	a.do(t, nil, "volume", "rm", firstVolume, "--node", spare)
	a.awaitCopies(t, firstVolume, map[string]api.CopyState{home: api.CopyCurrent})
	a.do(t, nil, "stack", "rm", writerStack)
	a.do(t, nil, "volume", "rm", firstVolume)
	a.awaitCopies(t, firstVolume, map[string]api.CopyState{"": api.CopyNone})
	a.do(t, nil, append([]string{"volume", "rm", "--backups", firstVolume, secondVolume}, a.replaced(t)...)...)
	if left := a.inEngine(t); len(left) > 0 {
		t.Errorf("the engine still has %v", left)
	}
	if left := a.do(t, nil, "volume", "ls", "-q"); left != "" {
		t.Errorf("orch volume ls still has %s", left)
	}
}

// awaitScheduled waits for a backup after a time, which must have both volumes at one moment.
func (w *writer) awaitScheduled(t *testing.T, after time.Time) (backup api.VolumeBackup) {
	t.Helper()
	await(t, patience, "the schedule has made a backup", func() error {
		pause(t.Context(), 10*pollEach)
		all := w.backupsOf(t, firstVolume)
		if len(all) == 0 || all[len(all)-1].At.Before(after) {
			return fmt.Errorf("the backups: %+v", all)
		}
		backup = all[len(all)-1]
		return nil
	})
	together := func(b api.VolumeBackup) bool { return b.Set == backup.Set && b.At.Equal(backup.At) }
	if others := w.backupsOf(t, secondVolume); backup.Pause <= 0 || !slices.ContainsFunc(others, together) {
		t.Errorf("want a pause, and both volumes at one moment: %+v\nthe other volume: %+v", backup, others)
	}
	return backup
}

var restoreAdvice = regexp.MustCompile("orch (volume restore [^`\n]*)")

// followAdvice waits until `orch why` has the age of the last backup and a command, and runs this command.
func (a *archive) followAdvice(t *testing.T) {
	t.Helper()
	var advice []string
	await(t, patience, "orch why says how to go on", func() error {
		out, _ := a.try(t, "why", writerService)
		if advice = restoreAdvice.FindStringSubmatch(out); advice == nil || !regexp.MustCompile(`backup.* (old|ago)`).MatchString(out) {
			return fmt.Errorf("it says:\n%s", out)
		}
		return nil
	})
	if running, err := a.slots(t.Context()); err != nil || len(running) > 0 {
		t.Fatalf("before anybody has asked for a restore, these run: %v, %v", running, err)
	}
	if out, err := a.onTerminal(t, "n1", "y\n", strings.Fields(advice[1])...); err != nil {
		t.Fatalf("%s: %v\n%s", advice[0], err, out)
	}
}

// refusals gives commands that must be refused, and must change nothing.
func (w *writer) refusals(t *testing.T, home string) {
	task, before := w.task(t), w.inEngine(t)
	for _, r := range []struct{ command, says string }{
		{"volume backup nothing", "nothing"},
		{"volume backup shop_first --to nowhere", "nowhere"},
		{"volume restore shop_first --at 2001-01-01T00:00:00Z -y", "2001"},
		{"volume restore shop_first --backup 0123456789 -y", "0123456789"},
		{"volume restore shop_first --node n9 -y", "n9"},
		{"volume move shop_first --node n1", "node.role"},
		{"volume use shop_first --content nothing -y", "nothing"},
		{"volume cancel shop_first", firstVolume},
		{"volume rm shop_first", writerService},
		{"volume rm shop_first --node " + home, writerService},
		{"volume store rm offsite", "shop_"},
	} {
		w.fail(t, []string{r.says}, strings.Fields(r.command)...)
	}
	unknown := desk{cluster: w.cluster, dir: w.dir, env: append(slices.Clone(w.env), "STORE=nowhere")}
	unknown.fail(t, []string{"nowhere", "orch volume store create"}, "deploy", "-c", "files.yaml", writerStack)
	if diff := cmp.Diff(before, w.inEngine(t)); diff != "" {
		t.Errorf("the refused commands changed the volumes (-before +after):\n%s", diff)
	}
	w.undisturbed(t, task)
}

// killDaemonInPause kills the daemon while it has paused the writer. The writer must go on without a daemon.
func (w *writer) killDaemonInPause(t *testing.T) {
	task := w.task(t)
	frozen := w.watchFreezer(t, task)
	await(t, patience, "the daemon is stopped during a pause", func() error {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = w.Orch(t.Context(), "n1", "volume", "backup", firstVolume) // fails with the daemon
		}()
		t.Cleanup(func() { <-ended })
		for {
			select {
			case <-ended:
				return fmt.Errorf("the backup has ended, and the test has missed its pause")
			case <-time.After(time.Millisecond):
			}
			if frozen() {
				if mustDo(t, w.Pause(task.NodeName)); frozen() {
					return nil
				}
				mustDo(t, w.Resume(task.NodeName))
			}
		}
	})
	mustDo(t, w.KillDaemon(t.Context(), task.NodeName))
	stood := w.onDisk(t, task.NodeName)
	// The limit is far below that of a pause.
	took := await(t, requestTime, "the writer goes on", func() error {
		if w.onDisk(t, task.NodeName) == stood {
			return fmt.Errorf("it stays at %d", stood)
		}
		return nil
	})
	t.Logf("the writer went on %v after the daemon's end", took)
	mustDo(t, w.Start(t.Context(), task.NodeName))
	w.settle(t)
}

// breakStore stops the store. The failed backup must show as broken until a backup succeeds.
func (a *archive) breakStore(t *testing.T) {
	shown := func(want bool) {
		t.Helper()
		await(t, patience, fmt.Sprint("top and doctor show a broken backup: ", want), func() error {
			top, _ := a.try(t, "top")
			findings := examineFrom(t, a.cluster, "n1")
			found := slices.ContainsFunc(findings, func(f doctor.Finding) bool {
				isOfOddLink := oldRestic(t) && strings.Contains(f.Found, "symbolic links that are not UTF-8") // a warning of good backups
				return f.Level != doctor.OK && strings.Contains(f.Found, firstVolume) && !isOfOddLink
			})
			if found != want || strings.Contains(top, firstVolume) != want {
				return fmt.Errorf("%s\n%+v", top, findings)
			}
			return nil
		})
	}
	a.store.Stop()
	before := a.backupsOf(t, firstVolume)
	a.fail(t, []string{"offsite"}, "volume", "backup", firstVolume)
	shown(true)
	if diff := cmp.Diff(before, a.backupsOf(t, firstVolume)); diff != "" {
		t.Errorf("the backups, without a store (-before +after):\n%s", diff)
	}
	a.store.Resume()
	a.do(t, nil, "volume", "backup", firstVolume)
	shown(false)
}

// forgotten checks that a worker has no secret in its files, its log, or the arguments and variables of a process.
func (a *archive) forgotten(t *testing.T, worker string, secrets []string) {
	t.Helper()
	n := a.find(worker)
	await(t, patience, worker+" has forgotten the store's credentials", func() (err error) {
		look := func(where string, data []byte) {
			if slices.ContainsFunc(secrets, func(secret string) bool { return bytes.Contains(data, []byte(secret)) }) {
				err = fmt.Errorf("%s has one", where)
			}
		}
		for _, path := range []string{n.StateDir, n.RunDir, n.Log()} {
			onDisk(t, path, look)
		}
		for _, process := range processesIn(t, n.NetNS) {
			for _, file := range []string{"cmdline", "environ"} {
				data, _ := os.ReadFile(filepath.Join(process, file)) // the process may have ended
				look(filepath.Join(process, file), data)
			}
		}
		return err
	})
}

// processesIn returns the directories in /proc of a network namespace's processes.
func processesIn(t *testing.T, netns string) []string {
	t.Helper()
	want, err := os.Stat(netns)
	mustDo(t, err)
	all, err := filepath.Glob("/proc/[0-9]*")
	mustDo(t, err)
	all = slices.DeleteFunc(all, func(process string) bool {
		ns, err := os.Stat(process + "/ns/net")
		return err != nil || !os.SameFile(ns, want)
	})
	if len(all) == 0 {
		t.Fatalf("no process runs in %s", netns)
	}
	return all
}

// watchFreezer returns a function that reports whether a task's processes are paused.
func (w *writer) watchFreezer(t *testing.T, task api.TaskEntry) (frozen func() bool) {
	t.Helper()
	res, err := w.engine.ContainerInspect(t.Context(), task.Status.ContainerID, client.ContainerInspectOptions{})
	mustDo(t, err)
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", res.Container.State.Pid))
	mustDo(t, err)
	group := regexp.MustCompile(`(?m)^\d+:(freezer)?:(.*)$`).FindStringSubmatch(string(groups)) // cgroup v1 comes first
	file, word := filepath.Join("/sys/fs/cgroup", group[2], "cgroup.events"), "frozen 1"
	if group[1] != "" {
		file, word = filepath.Join("/sys/fs/cgroup/freezer", group[2], "freezer.state"), "FROZEN"
	}
	return func() bool {
		state, err := os.ReadFile(file)
		mustDo(t, err)
		return strings.Contains(string(state), word)
	}
}
