package swarmapi

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/rpc/logbatch"
)

func (s *Server) serviceLogs(w http.ResponseWriter, r *http.Request) error {
	svc, err := findService(s.m.Replica.Snapshot(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return s.logs(w, r, string(svc.ID), &svc.Spec.Task)
}

func (s *Server) taskLogs(w http.ResponseWriter, r *http.Request) error {
	t, err := findTask(s.m.Replica.Snapshot(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return s.logs(w, r, string(t.ID), &t.Spec)
}

// logFormat says which output a client wants, and in which form.
type logFormat struct {
	stdout, stderr      bool
	timestamps, details bool
	driverDetails       bool // lines begin with the details of the log driver
	raw                 bool // without frames, for a terminal
}

// logRequest reads the parameters of a request for the output of tasks with this spec.
func logRequest(r *http.Request, spec *api.TaskSpec, now time.Time) (logFormat, api.LogOptions, error) {
	format := logFormat{
		stdout: dialect.Flag(r, "stdout"), stderr: dialect.Flag(r, "stderr"),
		timestamps: dialect.Flag(r, "timestamps"), details: dialect.Flag(r, "details"), raw: spec.Options().TTY,
	}
	format.driverDetails = format.details && spec.Log != nil && slices.ContainsFunc(api.SortedKeys(spec.Log.Options), func(option string) bool {
		return strings.HasPrefix(option, "labels") || strings.HasPrefix(option, "env")
	})
	options := api.LogOptions{Follow: dialect.Flag(r, "follow"), Details: format.driverDetails}
	if !format.stdout && !format.stderr {
		return format, options, api.Errorf(api.CodeInvalid, "Bad parameters: you must choose at least one stream")
	}
	var err error
	if options.Since, err = dialect.Time(r, "since"); err != nil {
		return format, options, err
	}
	if tail := r.URL.Query().Get("tail"); tail != "" && tail != "all" {
		lines, err := strconv.Atoi(tail)
		if err != nil {
			return format, options, api.Errorf(api.CodeInvalid, "invalid tail %q: give a number or \"all\"", tail)
		}
		if options.Tail = max(lines, 0); lines == 0 && options.Since.Before(now) { // to orch, 0 means all
			options.Since = now
		}
	}
	return format, options, nil
}

// logs streams the output of a service or a task. This manager asks the nodes itself, so that the stream survives a
// change of leader, and names only tasks that the client can inspect here.
func (s *Server) logs(w http.ResponseWriter, r *http.Request, id string, spec *api.TaskSpec) error {
	format, options, err := logRequest(r, spec, s.m.Now())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", types.MediaTypeRawStream)
	if !format.raw && !dialect.VersionOf(r).Before(dialect.Version{Major: 1, Minor: 42}) {
		w.Header().Set("Content-Type", types.MediaTypeMultiplexedStream)
	}
	out := http.NewResponseController(w)
	_ = out.Flush() // the next write returns the error
	ctx := rpc.WithRead(r.Context(), api.ReadStale)
	write := func(chunk *api.LogChunk) error {
		task := s.m.Replica.Snapshot().Tasks[chunk.TaskID]
		if task == nil { // the docker command would stop at its line
			return nil
		}
		chunk.At = cmp.Or(chunk.At, s.m.Now())
		_, err := w.Write(format.line(task, chunk))
		return err
	}
	options.Batches = true
	err = rpc.Follow(ctx, s.client, api.CallServiceLogs, &api.ServiceLogsRequest{Service: id, Options: options, Listed: true}, func(message *api.LogChunk) error {
		if err := logbatch.Unpack(message, write); err != nil {
			return err
		}
		return out.Flush()
	})
	if err != nil && ctx.Err() == nil {
		_, _ = w.Write(format.frame(stdcopy.Systemerr, fmt.Appendf(nil, "Error grabbing logs: %v\n", err))) // the status is sent already
	}
	return nil
}

// logTime is RFC 3339 with a fixed width.
const logTime = "2006-01-02T15:04:05.000000000Z07:00"

// line returns a chunk as the client wants it, or nothing.
func (f logFormat) line(t *api.Task, chunk *api.LogChunk) []byte {
	stream, wanted := stdcopy.Stdout, f.stdout
	if chunk.Stderr {
		stream, wanted = stdcopy.Stderr, f.stderr
	}
	if !wanted {
		return nil
	}
	var line []byte
	if f.timestamps {
		line = append(chunk.At.UTC().AppendFormat(line, logTime), ' ')
	}
	text := chunk.Data
	if f.details {
		line = fmt.Appendf(line, "com.docker.swarm.node.id=%s,com.docker.swarm.service.id=%s,com.docker.swarm.task.id=%s", t.NodeID, t.ServiceID, t.ID)
		switch first, rest, found := bytes.Cut(text, []byte(" ")); {
		case !f.driverDetails || !found:
		case len(first) == 0:
			text = rest
		case bytes.Contains(first, []byte("=")): // the output of removed containers has no details
			line, text = fmt.Appendf(line, ",%s", first), rest
		}
		line = append(line, ' ')
	}
	return f.frame(stream, append(line, text...))
}

// frame puts the stream and the length before a line, unless the output is raw.
func (f logFormat) frame(stream stdcopy.StdType, line []byte) []byte {
	if f.raw {
		return line
	}
	return append(binary.BigEndian.AppendUint32([]byte{byte(stream), 0, 0, 0}, uint32(len(line))), line...)
}
