package work

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// dump streams the output of a volume's dump command into its store.
func (t *taking) dump(ctx context.Context, s *source) error {
	step := "dumping " + s.Name
	t.report(api.Progress{Step: step})
	if _, err := s.repo.ID(ctx); err != nil { // a dump may lock tables, so it does not start for a store that is down
		return err
	}
	if err := s.noteEmptiness(ctx, s.dir); err != nil {
		return err
	}
	s.backup.Dump, s.backup.At = s.Dump.Kind, time.Now().UTC()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, in := io.Pipe()
	sum := &digest{Hash: sha256.New()}
	var command sync.WaitGroup
	// restic sees the end of the stream only after the command has succeeded.
	command.Go(func() { in.CloseWithError(t.runDump(ctx, s, in, sum)) })
	saved, err := s.repo.BackupStream(ctx, restic.DumpFile, out, t.snapshot(s, s.backup.At, step))
	cancel()
	out.Close()
	command.Wait()
	if err != nil {
		return err
	}
	s.backup.ID, s.backup.Added, s.backup.Bytes, s.backup.Digest = saved.ID, saved.Added, sum.bytes, sum.hex()
	if s.backup.VolumeEmpty {
		t.warnings = append(t.warnings, fmt.Sprintf("volume %s is empty, so the database keeps its data elsewhere and loses it with its task: "+
			"mount the volume at the database's data directory, then restore this backup", s.Name))
	}
	return nil
}

// runDump returns nil if the whole dump was written.
func (t *taking) runDump(ctx context.Context, s *source, to io.Writer, sum *digest) error {
	command, _ := dumpCommands(*s.Dump)
	var messages tail
	code, err := t.Engine.Exec(ctx, s.Task, &command, api.Streams{Out: io.MultiWriter(to, sum), Err: &messages, Whole: true})
	switch {
	case err != nil:
		return fmt.Errorf("the dump of volume %s did not finish: %w%s", s.Name, err, messages.suffix())
	case code != 0:
		return api.Errorf(api.CodeConflict, "the dump of volume %s failed with exit code %d%s", s.Name, code, messages.suffix())
	case sum.bytes == 0:
		return api.Errorf(api.CodeConflict, "the dump of volume %s is empty; its command must write the dump to standard output%s", s.Name, messages.suffix())
	}
	return nil
}

// digest hashes and counts a dump.
type digest struct {
	hash.Hash
	bytes int64
}

func (d *digest) Write(p []byte) (int, error) {
	d.bytes += int64(len(p))
	return d.Hash.Write(p)
}

func (d *digest) hex() string { return hex.EncodeToString(d.Sum(nil)) }

// tail keeps the end of a command's messages.
type tail struct {
	mu      sync.Mutex
	last    []byte
	secrets api.SecretValues
}

// HideSecrets is called by Engine.Exec.
func (t *tail) HideSecrets(secrets api.SecretValues) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.secrets = secrets
}

func (t *tail) Write(p []byte) (int, error) {
	const kept = 256 << 10 // more than a variable has, so that a quote does not begin within a secret
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = append(t.last, p[max(0, len(p)-kept):]...)
	t.last = t.last[max(0, len(t.last)-kept):]
	return len(p), nil
}

// suffix quotes the messages for the end of an error.
func (t *tail) suffix() string {
	const quoted = 600
	t.mu.Lock()
	defer t.mu.Unlock()
	hidden := t.secrets.HideIn(string(t.last))
	if text := strings.TrimSpace(hidden[max(0, len(hidden)-quoted):]); text != "" {
		return fmt.Sprintf("; last output: %q", text)
	}
	return ""
}
