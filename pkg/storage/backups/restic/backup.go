package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

// Backup describes a new snapshot.
type Backup struct {
	Tags Tags
	Host string
	Time time.Time // zero: now
	// Parent is an earlier snapshot of the directory. restic does not read files that have the same size, times and
	// inode as there. Without a parent, or if it is gone, restic reads every file.
	Parent string
	// Urgent is for a backup that paused tasks wait for. It has a task's priority, a third of the patience, and
	// does not wait for a lock.
	Urgent bool
	// Progress, if set, is called about once a second. Total is 0 while it is unknown.
	Progress func(done, total int64)
	// ShortID accepts the short ID that restic 0.14 reports, which saves a second run. Repo.Snapshot completes it.
	ShortID bool
}

// Saved is the result of a backup.
type Saved struct {
	ID    string // all 64 digits, unless Backup.ShortID is set
	Bytes int64  // of the files, holes included
	Added int64  // bytes that the repository did not have, before compression
}

// BackupDir backs up a directory. The snapshot has it at the top, under its base name. With ErrIncomplete
// it also returns the snapshot, perhaps with a short ID.
func (r *Repo) BackupDir(ctx context.Context, dir string, b Backup) (Saved, error) {
	c := command{dir: filepath.Dir(dir), args: []string{"--force", "--", filepath.Base(dir)}}
	if b.Parent != "" {
		c.args[0] = "--parent=" + b.Parent
	}
	saved, err := r.backup(ctx, c, b)
	if b.Parent != "" && errors.Is(err, ErrNoSnapshot) {
		b.Parent = ""
		return r.BackupDir(ctx, dir, b)
	}
	return saved, err
}

// BackupStream backs up a stream as a file at the top of a snapshot. If the reader fails, BackupStream returns that
// error and there is no snapshot. After a failure of restic, a Read may still be in progress.
func (r *Repo) BackupStream(ctx context.Context, name string, content io.Reader, b Backup) (Saved, error) {
	// A retry after a lock gets the same pipe. No byte is lost, because restic locks before it reads.
	out, in, err := os.Pipe()
	if err != nil {
		return Saved{}, err
	}
	defer out.Close()
	defer in.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var reading atomic.Bool
	var size atomic.Int64
	go func() {
		buffer := make([]byte, 64<<10)
		for {
			reading.Store(true)
			n, err := content.Read(buffer)
			reading.Store(false)
			size.Add(int64(n))
			if _, err := in.Write(buffer[:n]); err != nil {
				cancel(err)
				return
			}
			if err == io.EOF {
				in.Close()
				return
			} else if err != nil {
				cancel(err) // the pipe stays open until restic is dead: an EOF would complete the snapshot
				return
			}
		}
	}()
	saved, err := r.backup(ctx, command{args: []string{"--force", "--stdin", "--stdin-filename", name}, stdin: out, waiting: reading.Load}, b)
	if err == nil && saved.Bytes != size.Load() { // a run that was stopped late has taken some
		return Saved{}, r.failure(ErrFailed, fmt.Sprintf("it has saved %d of %d bytes", saved.Bytes, size.Load()))
	}
	return saved, err
}

// message is a line of JSON on the standard output of backup or restore.
type message struct {
	Type     string `json:"message_type"`
	Total    int64  `json:"total_bytes"`
	Done     int64  `json:"bytes_done"`
	Restored int64  `json:"bytes_restored"`

	Snapshot  string `json:"snapshot_id"`
	Processed int64  `json:"total_bytes_processed"`
	Added     int64  `json:"data_added"`
}

// messages returns a writer that calls take for each message.
func messages(take func(message)) io.Writer {
	return &lineWriter{line: func(line []byte) {
		var m message
		if json.Unmarshal(line, &m) == nil {
			take(m)
		}
	}}
}

func (r *Repo) backup(ctx context.Context, c command, b Backup) (Saved, error) {
	args := []string{"backup", "--json"}
	if b.Host != "" {
		args = append(args, "--host="+b.Host)
	}
	if !b.Time.IsZero() {
		args = append(args, "--time="+b.Time.UTC().Format("2006-01-02 15:04:05.000000000"))
	}
	for _, tag := range b.Tags.list() {
		args = append(args, "--tag="+tag)
	}
	c.args = append(args, c.args...)
	c.urgent, c.noLockWait = b.Urgent, b.Urgent
	if b.Urgent {
		c.patience = r.options.Patience / 3
	}
	var saved Saved
	c.stdout = messages(func(m message) {
		if m.Type == "summary" {
			saved = Saved{ID: m.Snapshot, Bytes: m.Processed, Added: m.Added}
		} else if m.Type == "status" && b.Progress != nil {
			b.Progress(m.Done, m.Total)
		}
	})
	if err := r.run(ctx, c); errors.Is(err, ErrIncomplete) {
		return saved, err
	} else if err != nil {
		return Saved{}, err
	}
	if saved.ID == "" {
		return Saved{}, r.failure(ErrFailed, "it reported no snapshot")
	}
	if len(saved.ID) < 64 && !b.ShortID {
		snapshot, err := r.Snapshot(ctx, saved.ID)
		if err != nil {
			return Saved{}, err
		}
		saved.ID = snapshot.ID
	}
	return saved, nil
}
