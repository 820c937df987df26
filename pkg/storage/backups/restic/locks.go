package restic

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A lock names only a host and a process, and another machine may have the same host name. So this machine notes each
// run that may lock, as an empty file. The note stays unless the run has ended without a lock.

// lockLife is how long restic heeds a lock that nobody refreshes.
const lockLife = 30 * time.Minute

// lock is a lock in the repository.
type lock struct {
	Time     time.Time // of its last refresh
	Hostname string
	PID      int
}

// note is a run of restic on this machine.
type note struct {
	pid   int
	began int64 // Unix seconds
}

const noteFormat = "%d-%d"

func (n note) made(l lock) bool { return l.PID == n.pid && l.Time.Unix() >= n.began }

// notesDir returns the directory with the notes for this repository.
func (r *Repo) notesDir() string {
	return filepath.Join(r.options.CacheDir, "runs", fmt.Sprintf("%.8x", sha256.Sum256([]byte(r.access.Repository))))
}

func (r *Repo) notePath(n note) string {
	return filepath.Join(r.notesDir(), fmt.Sprintf(noteFormat, n.pid, n.began))
}

// noteRun notes a run so that a power failure keeps the note, and returns the function that removes it. A failure
// must not stop a backup: a lock without a note only stays until it expires.
func (r *Repo) noteRun(c command, n note) (remove func()) {
	if r.options.CacheDir == "" || slices.Contains(c.args, "--no-lock") || os.MkdirAll(r.notesDir(), 0o700) != nil {
		return func() {}
	}
	if file, err := os.Create(r.notePath(n)); err == nil {
		_, _ = file.Sync(), file.Close()
	}
	return func() { os.Remove(r.notePath(n)) }
}

func hasEnded(pid int) bool { return errors.Is(unix.Kill(pid, 0), unix.ESRCH) }

// endedRuns returns the notes whose processes do not exist.
func (r *Repo) endedRuns() (ended []note) {
	if r.options.CacheDir == "" {
		return nil
	}
	entries, _ := os.ReadDir(r.notesDir()) // missing before the first run
	for _, e := range entries {
		var n note
		if _, err := fmt.Sscanf(e.Name(), noteFormat, &n.pid, &n.began); err == nil && hasEnded(n.pid) {
			ended = append(ended, n)
		}
	}
	return ended
}

// lockIDs returns the IDs of the repository's locks.
func (r *Repo) lockIDs(ctx context.Context) ([]string, error) {
	var ids bytes.Buffer
	err := r.run(ctx, command{args: []string{"--no-lock", "--quiet", "list", "locks"}, stdout: &ids})
	return strings.Fields(ids.String()), err
}

// readLocks returns the locks with these IDs. It leaves out those that are gone or damaged, as `restic unlock` does.
func (r *Repo) readLocks(ctx context.Context, ids []string) (locks []lock) {
	for _, id := range ids {
		if l, err := query[lock](ctx, r, "cat", "lock", id); err == nil {
			locks = append(locks, l)
		}
	}
	return locks
}

// judgeLocks reports whether `restic unlock` would remove a lock that is surely dead, and one that may be alive. It
// removes the expired locks, and those with this machine's host name whose process does not exist here.
func judgeLocks(locks []lock, host string, ended []note, now time.Time) (hasDead, hasDoubtful bool) {
	for _, l := range locks {
		switch {
		case now.Sub(l.Time) > lockLife:
			hasDead = true
		case l.Hostname != host:
		case slices.ContainsFunc(ended, func(n note) bool { return n.made(l) }):
			hasDead = true
		case hasEnded(l.PID):
			hasDoubtful = true
		}
	}
	return hasDead, hasDoubtful
}

// FreeOwnLocks is freeLocks, but does not contact the store unless a run with this CacheDir may have left a lock.
func (r *Repo) FreeOwnLocks(ctx context.Context) error {
	if len(r.endedRuns()) == 0 {
		return nil
	}
	return r.freeLocks(ctx)
}

// freeLocks removes the locks that have expired, and those of ended runs with this CacheDir. It removes nothing while a
// machine with the same host name may have a lock, because restic cannot remove a single one.
func (r *Repo) freeLocks(ctx context.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	ended := r.endedRuns()
	ids, err := r.lockIDs(ctx)
	if err != nil {
		return err
	}
	locks := r.readLocks(ctx, ids)
	hasDead, hasDoubtful := judgeLocks(locks, host, ended, time.Now())
	if hasDoubtful || (!hasDead && len(locks) < len(ids)) { // the notes stay for the next call
		return nil
	}
	if hasDead {
		later, err := r.lockIDs(ctx) // a run renews its lock under a new ID
		if err != nil || slices.ContainsFunc(later, func(id string) bool { return !slices.Contains(ids, id) }) {
			return err
		}
		if err := r.run(ctx, command{args: []string{"unlock"}, noLockWait: true}); err != nil {
			return err
		}
	}
	for _, n := range ended {
		os.Remove(r.notePath(n))
	}
	return nil
}
