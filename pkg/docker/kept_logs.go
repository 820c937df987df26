package docker

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/logfiles"
)

// Beside the last output of a task (kept_output.go), the node keeps the task's whole log. That log stays on the engine's
// disk. kept_limits.go has the limits.

const (
	// engineTime is the format of times in an engine's log.
	engineTime = "2006-01-02T15:04:05.000000000Z07:00"
	// wholeLogCut precedes a whole log that has lost its beginning.
	wholeLogCut = api.LogCut + ": log rotation or the node's limit for the logs of ended tasks has removed it\n"
)

// engineDir returns DataDir, and asks the engine if that is not known yet.
func (e *Engine) engineDir(ctx context.Context) (string, error) {
	if dir := e.DataDir(); dir != "" {
		return dir, nil
	}
	res, err := e.cli().Info(ctx, client.InfoOptions{})
	if err != nil {
		return "", err
	}
	e.dataDir.Store(&res.Info.DockerRootDir)
	return res.Info.DockerRootDir, nil
}

// wholeLogsDir returns the directory of this node's whole logs, given the engine's. A lab has one directory for its nodes.
func (c *Config) wholeLogsDir(engineDir string) string {
	dir := filepath.Join(engineDir, "orch-logs")
	if c.Lab != "" {
		dir = filepath.Join(dir, "lab-"+c.Lab)
	}
	return filepath.Join(dir, c.ClusterID+"-"+string(c.Node))
}

// keepWholeLog keeps the log files of a container. After an error, the task has only its last output. The caller holds
// keptLogs.
func (e *Engine) keepWholeLog(engineDir string, id api.TaskID, container string, rotated bool) {
	dir := filepath.Join(e.cfg.wholeLogsDir(engineDir), string(id))
	if logfiles.Keep(filepath.Join(engineDir, "containers", container), dir) == nil && rotated {
		_ = logfiles.MarkCut(dir)
	}
}

// openWholeLog returns the whole log of a task, or nil if there is none.
func (e *Engine) openWholeLog(ctx context.Context, id api.TaskID) *logfiles.Log {
	dir, err := e.engineDir(ctx)
	if err != nil || !filepath.IsLocal(string(id)) {
		return nil
	}
	log, _ := logfiles.Open(filepath.Join(e.cfg.wholeLogsDir(dir), string(id)))
	return log
}

// writeEntry writes an entry as the engine would.
func writeEntry(entry logfiles.Entry, opts api.LogOptions, stdout, stderr io.Writer) error {
	to, text := stdout, entry.Text
	if entry.Stderr {
		to = stderr
	}
	if opts.Timestamps {
		text = slices.Concat([]byte(entry.At.UTC().Format(engineTime)+" "), text)
	}
	_, err := orDiscard(to).Write(text)
	return err
}

// copyWholeLog is Logs for a whole log.
func copyWholeLog(ctx context.Context, log *logfiles.Log, opts api.LogOptions, stdout, stderr io.Writer) error {
	write := func(entry logfiles.Entry) error { return writeEntry(entry, opts, stdout, stderr) }
	cut := func(at time.Time) error {
		return write(logfiles.Entry{At: at, Stderr: true, Text: []byte(wholeLogCut)})
	}
	return log.Read(ctx, logfiles.Selection{Since: opts.Since, Until: opts.Until, Tail: opts.Tail}, cut, write)
}

// purgeWholeLogs removes all whole logs of this node.
func (e *Engine) purgeWholeLogs(ctx context.Context) error {
	if e.cfg.OutputDir == "" {
		return nil
	}
	dir, err := e.engineDir(ctx)
	if err != nil {
		return err
	}
	return os.RemoveAll(e.cfg.wholeLogsDir(dir))
}
