package docker

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
	"github.com/orch-dev/orch/pkg/docker/internal/logfiles"
)

// Logs copies the task's output to stdout and stderr; a nil writer skips that stream. Each Write is a
// line, or a part of a long one, and starts with its time if opts.Timestamps is set. With Follow, Logs
// returns when the task has exited and everything was read. If the container was removed, Logs returns
// the output that the node has kept.
func (e *Engine) Logs(ctx context.Context, id api.TaskID, opts api.LogOptions, stdout, stderr io.Writer) error {
	op := "logs of task " + string(id)
	var found []container.Summary
	var err error
	if !e.hasOnlyOutput(id) {
		if found, err = e.list(ctx, taskLabel(id), LabelRole+"="+RoleTask); err != nil {
			return dockerd.Wrap(op, err)
		}
	}
	if len(found) > 0 {
		err = e.output(ctx, found[0].ID, opts, stdout, stderr)
	}
	if len(found) == 0 || cerrdefs.IsNotFound(err) || cerrdefs.IsConflict(err) { // also if it is being removed
		if err := e.removedLogs(ctx, id, opts, stdout, stderr); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
		return nil
	}
	if err != nil && ctx.Err() != nil { // the client closes the body when ctx ends
		err = ctx.Err()
	}
	return dockerd.Wrap(op, err)
}

// maxMessage is the longest message of an engine's log with its time: the engine splits longer lines.
const maxMessage = len("2026-01-01T00:00:00.000000000Z ") + 16<<10

// copyLines copies the plain log of a container with a terminal, with one Write for each message of the engine.
func copyLines(stdout io.Writer, res io.Reader) error {
	lines := bufio.NewReaderSize(res, maxMessage)
	for {
		message, err := lines.ReadSlice('\n')
		if len(message) > 0 {
			if _, err := stdout.Write(message); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return err
		}
	}
}

// output copies a container's log, with one Write for each message of the engine. A nil writer skips that stream.
func (e *Engine) output(ctx context.Context, container string, opts api.LogOptions, stdout, stderr io.Writer) error {
	about, err := e.cli().ContainerInspect(ctx, container, client.ContainerInspectOptions{})
	if err != nil {
		return err
	}
	if opts.Tail == 0 {
		if oldest, cut := e.rotated(&about.Container); cut && !oldest.Before(opts.Since) {
			notice := logfiles.Entry{At: oldest, Stderr: true, Text: []byte(api.LogCut + ": log rotation has removed it\n")}
			if err := writeEntry(notice, opts, stdout, stderr); err != nil {
				return err
			}
		}
	}
	return e.outputOf(ctx, &about.Container, opts, stdout, stderr)
}

// rotated reports whether a container's log has lost its beginning, and when the rest begins.
func (e *Engine) rotated(c *container.InspectResponse) (oldest time.Time, cut bool) {
	const localFiles = 5 // the default of the driver local
	log := c.HostConfig.LogConfig
	maxFiles, err := strconv.Atoi(log.Config["max-file"])
	if err != nil && log.Type != jsonFile {
		maxFiles = localFiles
	}
	if e.DataDir() == "" {
		return oldest, false
	}
	return logfiles.Rotated(filepath.Join(e.DataDir(), "containers", c.ID), maxFiles, parseTime(c.State.StartedAt))
}

// outputOf is output for a container that was inspected, without a notice about rotation.
func (e *Engine) outputOf(ctx context.Context, c *container.InspectResponse, opts api.LogOptions, stdout, stderr io.Writer) error {
	o := client.ContainerLogsOptions{ShowStdout: stdout != nil, ShowStderr: stderr != nil, Follow: opts.Follow, Timestamps: opts.Timestamps, Details: opts.Details}
	if opts.Tail > 0 {
		o.Tail = strconv.Itoa(opts.Tail)
	}
	if !opts.Since.IsZero() {
		o.Since = opts.Since.Format(time.RFC3339Nano)
	}
	if !opts.Until.IsZero() {
		o.Until = opts.Until.Format(time.RFC3339Nano)
	}
	res, err := e.cli().ContainerLogs(ctx, c.ID, o)
	if err != nil {
		return err
	}
	defer res.Close()
	if c.Config.Tty { // stdout and stderr are one stream
		return copyLines(orDiscard(stdout), res)
	}
	return copyFrames(orDiscard(stdout), orDiscard(stderr), res)
}

// copyFrames copies the log of a container without a terminal, with one Write for each message of the engine.
// stdcopy.StdCopy does the same, but moves its whole buffer of 32 KiB after each message.
func copyFrames(stdout, stderr io.Writer, res io.Reader) error {
	frames := bufio.NewReader(res)
	header := make([]byte, 8) // the stream, three zeroes, and the length
	var message []byte
	for {
		_, err := io.ReadFull(frames, header)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		stream, size := stdcopy.StdType(header[0]), int(binary.BigEndian.Uint32(header[4:]))
		if stream > stdcopy.Systemerr {
			return fmt.Errorf("the engine has sent the unknown stream %d", stream)
		}
		message = slices.Grow(message[:0], size)[:size]
		if _, err := io.ReadFull(frames, message); err != nil {
			return err
		}
		switch stream {
		case stdcopy.Systemerr:
			err = fmt.Errorf("error from daemon in stream: %s", message)
		case stdcopy.Stderr:
			_, err = stderr.Write(message)
		default:
			_, err = stdout.Write(message)
		}
		if err != nil {
			return err
		}
	}
}

func orDiscard(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}
