package work

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
	"github.com/orch-dev/orch/tests/stores"
)

// backupNode is a worker with real directories, restic and commands. A goroutine stands for the task that writes.
type backupNode struct {
	Engine // the methods that backups do not use
	t      *testing.T
	worker *Worker
	root   string
	store  api.StoreAccess

	hasWriter bool
	running   sync.Mutex // held by the writer for each step, and during a pause
	pauses    int
	onPause   func()
	onResume  func()
	resumeErr error
}

func newBackupNode(t *testing.T, root string) *backupNode {
	stores.Restic(t)
	n := &backupNode{t: t, root: root, store: stores.Directory(t)}
	n.worker = New(Config{Hostname: "n1", Engine: n, View: func() *api.Snapshot { return &api.Snapshot{} }, RunDir: t.TempDir(), CacheDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	t.Cleanup(func() {
		if left, _ := os.ReadDir(n.worker.RunDir); len(left) > 0 {
			t.Errorf("credentials remain: %v", left)
		}
	})
	return n
}

func (n *backupNode) path(volume string) string { return filepath.Join(n.root, volume, "_data") }

func (n *backupNode) VolumePath(_ context.Context, name string) (string, error) {
	_, err := os.Stat(n.path(name))
	return n.path(name), err
}

func (n *backupNode) CreateVolume(_ context.Context, name, _ string, _ map[string]string) (string, error) {
	return n.path(name), os.MkdirAll(n.path(name), 0o755)
}

func (n *backupNode) RemoveVolume(_ context.Context, name string) error {
	return os.RemoveAll(filepath.Join(n.root, name))
}

func (n *backupNode) VolumeUsers(_ context.Context, names []string) ([]api.VolumeUser, error) {
	return []api.VolumeUser{{Volume: names[0], Task: "t", Writes: n.hasWriter}}, nil
}

func (n *backupNode) PauseWriters(context.Context, []string, time.Duration) (func() (time.Duration, error), error) {
	n.running.Lock()
	n.pauses++
	if n.onPause != nil {
		n.onPause()
	}
	began := time.Now()
	return func() (time.Duration, error) {
		if n.onResume != nil {
			n.onResume()
		}
		n.running.Unlock()
		return time.Since(began), n.resumeErr
	}, nil
}

// Exec runs the command in the node's directory. The exit code 99 stands for a broken connection to the engine.
func (n *backupNode) Exec(ctx context.Context, _ api.TaskID, command *api.Exec, with api.Streams) (int, error) {
	cmd := exec.CommandContext(ctx, command.Command[0], command.Command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = n.root, with.Out, with.Err
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if with.In != nil {
		in, _ := cmd.StdinPipe()
		go func() {
			if _, err := io.Copy(in, with.In); err == nil {
				in.Close()
			}
		}()
	}
	_ = cmd.Run()
	if cmd.ProcessState.ExitCode() == 99 {
		return 0, errors.New("the connection broke")
	}
	return cmd.ProcessState.ExitCode(), ctx.Err()
}

func (n *backupNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// volume creates a volume with a file of random bytes.
func (n *backupNode) volume(name string, size int) string {
	content := make([]byte, size)
	rand.Read(content)
	n.must(errors.Join(os.MkdirAll(n.path(name), 0o755), os.WriteFile(n.path(name)+"/file", content, 0o644)))
	return n.path(name)
}

// write calls step again and again, except during pauses, until the test ends.
func (n *backupNode) write(step func()) {
	n.hasWriter = true
	step()
	var writer sync.WaitGroup
	n.t.Cleanup(writer.Wait)
	writer.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); n.t.Context().Err() == nil; <-tick {
			n.running.Lock()
			step()
			n.running.Unlock()
		}
	})
}

func (n *backupNode) tryTake(volumes ...api.TakeVolume) (last api.BackupProgress, err error) {
	for i := range volumes {
		volumes[i].Store = n.store
	}
	err = n.worker.takeBackup(n.t.Context(), &api.TakeRequest{Cluster: "c", Set: "s", Volumes: volumes}, func(p *api.BackupProgress) error {
		last = *p
		return nil
	})
	return last, err
}

func (n *backupNode) take(volumes ...api.TakeVolume) []api.VolumeBackup {
	n.t.Helper()
	last, err := n.tryTake(volumes...)
	n.must(err)
	return last.Backups
}

const testScratch = api.ScratchPrefix + "test"

func (n *backupNode) tryStage(b api.VolumeBackup) error {
	return n.worker.stageBackup(n.t.Context(), &api.StageRequest{Scratch: testScratch, Store: n.store, Backup: b, Compare: true}, func(*api.Progress) error { return nil })
}

// staged restores a backup, and returns its directory.
func (n *backupNode) staged(b api.VolumeBackup) string {
	n.t.Helper()
	n.must(n.tryStage(b))
	n.onlyData(testScratch)
	return n.path(testScratch)
}

// onlyData checks that nothing remains beside a volume's content.
func (n *backupNode) onlyData(volume string) {
	n.t.Helper()
	if entries, err := os.ReadDir(filepath.Join(n.root, volume)); len(entries) != 1 {
		n.t.Errorf("the directory of %s has %v, %v", volume, entries, err)
	}
}

// tagged returns the snapshots that look like backups.
func (n *backupNode) tagged() (ids []string) {
	n.t.Helper()
	repo, err := restic.Open(n.store, restic.Options{})
	n.must(err)
	defer repo.Close()
	snapshots, err := repo.Snapshots(n.t.Context())
	n.must(err)
	for _, s := range snapshots {
		if s.Tags.Orch {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (n *backupNode) fails(err error, parts ...string) {
	n.t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			n.t.Errorf("got %v, want an error with %q", err, part)
		}
	}
}
