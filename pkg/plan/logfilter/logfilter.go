// Package logfilter selects the lines of a task's output that a query asks for: by a pattern, or the requests to one
// service in an access log. Nodes filter. The leader does it for a node of 0.6.0.
package logfilter

import (
	"bytes"
	"context"
	"math"
	"regexp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

const (
	// maxPattern limits a pattern, in bytes.
	maxPattern = 1000
	// maxLine is the size at which the parts of a long line count as a line of their own, in bytes.
	maxLine = 1 << 20
)

// Source sends a task's output: a line, or a part of a long one, in each chunk. It may ignore Access.
type Source func(ctx context.Context, options api.LogOptions, send func(*api.LogChunk) error) error

// Filter applies api.LogOptions to the output of tasks.
type Filter struct {
	// Requests returns a function that selects the matching requests to a service in an access log.
	Requests func(service string, pattern *regexp.Regexp) func(line []byte) bool
}

// Compile parses api.LogOptions.Grep. The empty pattern matches each line.
func Compile(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > maxPattern {
		return nil, api.Errorf(api.CodeInvalid, "--grep: the pattern has %d bytes: give at most %d", len(pattern), maxPattern)
	}
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, `--grep: %v. To find a character such as ( or * itself, put \ before it`, err)
	}
	return compiled, nil
}

// Read sends the output of all that the options select. With Grep or Access, each chunk is a whole line, and Tail
// counts only the selected lines. A notice that output was cut passes each filter.
func (f Filter) Read(ctx context.Context, all Source, options api.LogOptions, send func(*api.LogChunk) error) error {
	if options.Grep == "" && options.Access == "" {
		return all(ctx, options, func(chunk *api.LogChunk) error {
			chunk.Notice = isNotice(chunk, textOf(chunk, options.Timestamps))
			return send(chunk)
		})
	}
	matches, err := f.matcher(options)
	if err != nil {
		return err
	}
	tail, skip, last := options.Tail, -1, math.MaxInt
	options.Grep, options.Tail = "", 0
	if tail > 0 {
		found, err := count(ctx, all, options, matches)
		if err != nil {
			return err
		}
		skip = found - tail
		if !options.Follow { // later lines are not among the last ones that were counted
			last = found
		}
	}
	found := 0
	return eachLine(ctx, all, options, matches, func(line *api.LogChunk) error {
		line.Filtered = true
		if line.Notice {
			if skip >= 0 { // the cut output is not among the last lines
				return nil
			}
			return send(line)
		}
		found++
		if found <= skip || found > last {
			return nil
		}
		return send(line)
	})
}

// count returns how many lines match so far.
func count(ctx context.Context, all Source, options api.LogOptions, matches match) (found int, err error) {
	options.Follow = false
	err = eachLine(ctx, all, options, matches, func(line *api.LogChunk) error {
		if !line.Notice {
			found++
		}
		return nil
	})
	return found, err
}

// match reports whether a line is wanted. text has neither the time nor the line break.
type match func(text []byte, stderr bool) bool

func (f Filter) matcher(options api.LogOptions) (match, error) {
	pattern, err := Compile(options.Grep)
	if err != nil {
		return nil, err
	}
	if options.Access == "" {
		return func(text []byte, _ bool) bool {
			if bytes.IndexByte(text, '\x1b') >= 0 {
				text = plain.Colour.ReplaceAll(text, nil)
			}
			return pattern.Match(text)
		}, nil
	}
	isWanted := f.Requests(options.Access, pattern)
	return func(text []byte, stderr bool) bool { return !stderr && isWanted(text) }, nil
}

// eachLine joins the parts of long lines, and calls each with the notices and the matching lines.
func eachLine(ctx context.Context, all Source, options api.LogOptions, matches match, each func(*api.LogChunk) error) error {
	judge := func(line *api.LogChunk) error {
		text := bytes.TrimRight(textOf(line, options.Timestamps), "\r\n")
		line.Notice = isNotice(line, text)
		if line.Notice || matches(text, line.Stderr) {
			return each(line)
		}
		return nil
	}
	begun := make(map[bool]*api.LogChunk) // by Stderr
	err := all(ctx, options, func(chunk *api.LogChunk) error {
		line := begun[chunk.Stderr]
		if line == nil {
			line = chunk
		} else {
			line.Data = append(line.Data, textOf(chunk, options.Timestamps)...)
		}
		if bytes.HasSuffix(line.Data, []byte("\n")) || len(line.Data) >= maxLine {
			delete(begun, line.Stderr)
			return judge(line)
		}
		if line == chunk { // the source may reuse the buffer
			begun[chunk.Stderr] = &api.LogChunk{Stderr: chunk.Stderr, At: chunk.At, Data: bytes.Clone(chunk.Data)}
		}
		return nil
	})
	for _, stderr := range []bool{false, true} {
		if err == nil && begun[stderr] != nil {
			err = judge(begun[stderr])
		}
	}
	return err
}

// textOf returns the data of a chunk without its time.
func textOf(chunk *api.LogChunk, stamped bool) []byte {
	if !stamped || chunk.At.IsZero() {
		return chunk.Data
	}
	_, text, _ := bytes.Cut(chunk.Data, []byte(" "))
	return text
}

// isNotice reports whether a node has put the chunk in place of output that is gone.
func isNotice(chunk *api.LogChunk, text []byte) bool {
	return chunk.Stderr && (bytes.HasPrefix(text, []byte(api.LogCut)) || bytes.HasPrefix(text, []byte(api.LogCutEntirely)))
}
