package restic

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/tests/stores"
)

// Another node's backup ends, and removes its lock, after restic has listed the locks.
func TestLockGoesAway(t *testing.T) {
	versions(t, func(t *testing.T, program string) {
		access := stores.StartS3(t, stores.Place{}).Repository("a")
		repository, err := url.Parse(strings.TrimPrefix(access.Repository, "s3:"))
		must(t, err)
		lock := repository.JoinPath("locks", strings.Repeat("ab", 32))
		change := func(method, content string) {
			req, _ := http.NewRequest(method, lock.String(), strings.NewReader(content))
			req.Header.Set("Authorization", "Credential="+stores.AccessKeyID+"/")
			if res, err := http.DefaultClient.Do(req); err != nil || res.Body.Close() != nil || res.StatusCode >= 300 {
				t.Errorf("%s the lock: %v, %v", method, res, err)
			}
		}
		change(http.MethodPut, strings.Repeat("lock", 50))
		var removed atomic.Bool
		store := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: repository.Host})
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == lock.Path && !removed.Swap(true) {
				change(http.MethodDelete, "")
			}
			store.ServeHTTP(w, r)
		}))
		defer front.Close()
		access.Repository = "s3:" + front.URL + repository.Path

		const dump = "all of the dump"
		saved, err := open(t, access, Options{Program: program}).BackupStream(t.Context(), "dump.sql", strings.NewReader(dump), Backup{Urgent: true})
		if err != nil || saved.Bytes != int64(len(dump)) || !removed.Load() {
			t.Errorf("saved %+v: %v; the lock was asked for: %v", saved, err, removed.Load())
		}
	})
}

// A killed run's lock goes, but not while it runs, and not on the word of a machine with the same host name.
func TestFreeOwnLocks(t *testing.T) {
	ctx, access, program := t.Context(), stores.Directory(t), stores.Restic(t)
	own := open(t, access, Options{Program: program, CacheDir: t.TempDir()})
	namesake := open(t, access, Options{Program: program, CacheDir: t.TempDir()})
	leaves := func(r *Repo, want int) {
		t.Helper()
		must(t, r.FreeOwnLocks(ctx))
		if locks, _ := filepath.Glob(access.Repository + "/locks/*"); len(locks) != want {
			t.Errorf("%d locks are left, want %d", len(locks), want)
		}
	}
	// The backup has its lock when it reads its input.
	kill := doing(func() {
		leaves(own, 1)
		ids, err := own.lockIDs(ctx)
		locks := own.readLocks(ctx, ids)
		if err != nil || len(locks) != 1 {
			t.Errorf("locks %v: %v", locks, err)
			return
		}
		must(t, syscall.Kill(locks[0].PID, syscall.SIGKILL))
	})
	if _, err := own.BackupStream(ctx, DumpFile, io.MultiReader(bytes.NewReader(random(4<<20)), kill), Backup{}); err == nil {
		t.Fatal("the killed backup has succeeded")
	}
	const noProcess = 1 << 23
	namesake.noteRun(command{}, note{pid: noProcess})
	leaves(namesake, 1)
	namesake.options.LockWait = time.Millisecond
	if err := namesake.Prune(ctx); !errors.Is(err, ErrLocked) { // to the namesake, the lock of a live run looks the same
		t.Errorf("the namesake has pruned past the lock: %v", err)
	}
	leaves(own, 0)
	if left := own.endedRuns(); len(left) > 0 {
		t.Errorf("notes are left: %v", left)
	}
}

func TestJudgeLocks(t *testing.T) {
	const ended, unknown = 1 << 23, 1<<23 + 1 // no process has such a number
	now := time.Now()
	for name, tt := range map[string]struct {
		lock lock
		want [2]bool // dead, doubtful
	}{
		"of another machine":   {lock{now, "other", ended}, [2]bool{}},
		"expired":              {lock{now.Add(-time.Hour), "other", ended}, [2]bool{true, false}},
		"of a run here":        {lock{now, "own", os.Getpid()}, [2]bool{}},
		"of an ended run":      {lock{now, "own", ended}, [2]bool{true, false}},
		"of a namesake":        {lock{now, "own", unknown}, [2]bool{false, true}},
		"a namesake's expired": {lock{now.Add(-time.Hour), "own", unknown}, [2]bool{true, false}},
	} {
		if dead, doubtful := judgeLocks([]lock{tt.lock}, "own", []note{{pid: ended}}, now); [2]bool{dead, doubtful} != tt.want {
			t.Errorf("%s: dead: %t, doubtful: %t", name, dead, doubtful)
		}
	}
}
