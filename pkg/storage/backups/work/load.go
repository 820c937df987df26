package work

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

// loadDump answers api.CallLoadDump.
func (w *Worker) loadDump(ctx context.Context, req *api.LoadDumpRequest, send func(*api.Progress) error) error {
	repo, err := w.openStore(req.Store)
	if err != nil {
		return withCode(err)
	}
	defer repo.Close()
	report, stop := reporter(send)
	defer stop()

	// A failure of the store ends the command, and does not look like the end of its input.
	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out, in := io.Pipe()
	fetched := make(chan error, 1)
	go func() {
		err := fetchDump(running, repo, req.Backup, in, report)
		if err == nil {
			in.Close()
		} else {
			cancel(err)
		}
		fetched <- err
	}()
	_, command := dumpCommands(req.Dump)
	var messages tail
	code, err := w.Engine.Exec(running, req.Task, &command, api.Streams{In: out, Out: io.Discard, Err: &messages, Whole: true})
	ended := context.Cause(running)
	out.Close()
	if err != nil || code != 0 {
		cancel(nil)
	}
	fetchErr := <-fetched
	switch volume := req.Backup.Volume; {
	case ended != nil:
		return withCode(ended)
	case err != nil:
		return fmt.Errorf("loading the dump of volume %s did not finish: %w%s", volume, err, messages.suffix())
	case code != 0:
		return api.Errorf(api.CodeConflict, "loading the dump of volume %s failed with exit code %d%s", volume, code, messages.suffix())
	case errors.Is(fetchErr, io.ErrClosedPipe):
		return api.Errorf(api.CodeConflict, "the load command of volume %s ended before it had read the whole dump from standard input%s", volume, messages.suffix())
	}
	return withCode(fetchErr)
}

// fetchDump writes a backup's dump, and checks its digest. An imported backup has none.
func fetchDump(ctx context.Context, repo *restic.Repo, b api.VolumeBackup, to io.Writer, report func(api.Progress)) error {
	sum := &digest{Hash: sha256.New()}
	progress := &meter{report: report, progress: api.Progress{Step: "loading the dump of " + b.Volume, Total: b.Bytes}}
	if err := repo.Dump(ctx, b.ID, restic.DumpFile, io.MultiWriter(to, sum, progress)); err != nil {
		return err
	}
	if b.Digest != "" && sum.hex() != b.Digest {
		return api.Errorf(api.CodeConflict, "backup %.8s of volume %s differs from the dump that was taken; restore another backup", b.ID, b.Volume)
	}
	return nil
}

// meter reports the bytes that are written to it, once a second.
type meter struct {
	report   func(api.Progress)
	progress api.Progress
	last     time.Time
}

func (m *meter) Write(p []byte) (int, error) {
	m.progress.Done += int64(len(p))
	if time.Since(m.last) >= time.Second {
		m.last = time.Now()
		m.report(m.progress)
	}
	return len(p), nil
}
