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

// endedRuns returns the notes whose processes do not exist.
func (r *Repo) endedRuns() (ended []note) {
	if r.options.CacheDir == "" {
		return nil
	}
	entries, _ := os.ReadDir(r.notesDir()) // missing before the first run
	for _, e := range entries {
		var n note
		if _, err := fmt.Sscanf(e.Name(), noteFormat, &n.pid, &n.began); err == nil && errors.Is(unix.Kill(n.pid, 0), unix.ESRCH) {
			ended = append(ended, n)
		}
	}
	return ended
}

// locksOfHost returns the locks with this machine's host name.
func (r *Repo) locksOfHost(ctx context.Context) (locks []lock, _ error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	var ids bytes.Buffer
	if err := r.run(ctx, command{args: []string{"--no-lock", "--quiet", "list", "locks"}, stdout: &ids}); err != nil {
		return nil, err
	}
	for id := range strings.FieldsSeq(ids.String()) {
		l, err := query[lock](ctx, r, "cat", "lock", id)
		if err != nil {
			return nil, err
		}
		if l.Hostname == host {
			locks = append(locks, l)
		}
	}
	return locks, nil
}

// FreeOwnLocks removes the locks that ended runs with this CacheDir have left. Without such runs it does not contact
// the store. It removes nothing while any other lock has this machine's host name, because restic cannot remove a
// single lock, and would take a namesake's lock for dead.
func (r *Repo) FreeOwnLocks(ctx context.Context) error {
	ended := r.endedRuns()
	if len(ended) == 0 {
		return nil
	}
	locks, err := r.locksOfHost(ctx)
	if err != nil {
		return err
	}
	for _, l := range locks {
		if !slices.ContainsFunc(ended, func(n note) bool { return n.made(l) }) {
			return nil
		}
	}
	if len(locks) > 0 {
		if err := r.Unlock(ctx); err != nil {
			return err
		}
	}
	for _, n := range ended {
		os.Remove(r.notePath(n))
	}
	return nil
}
