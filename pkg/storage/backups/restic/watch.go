package restic

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

// A run makes progress if it moves minBytes or computes for a hundredth of the time. An idle restic does much less.
const minBytes = 16 << 10

const (
	keptLines = 30
	keptBytes = 600 // of a line
)

// errLockGone: another process has removed its lock after restic listed the locks. An old restic keeps trying to
// read that lock for a minute, so starting it again is faster.
var errLockGone = errors.New("other processes keep changing the repository's locks; try again")

var goneLock = regexp.MustCompile(`^Load\(<lock/.*(not exist|no such file|not found)`)

// goneSnapshot: restic 0.16 retries a missing snapshot for minutes, and does not go on to other IDs.
var goneSnapshot = regexp.MustCompile(`^Load\(<snapshot/.*(not exist|no such file|not found)`)

// notRemoved: forget has left a snapshot. restic 0.17 and 0.18 then exit with 0, and 0.19 as after an incomplete backup.
var notRemoved = regexp.MustCompile(`^unable to remove snapshot/`)

// notPruned: prune has left a file, and exits with 0. That is no failure if the file was gone already.
var notPruned = regexp.MustCompile(`^unable to remove <?(data|index)/`)

// watch follows a run of restic, and decides when to give up on the store.
type watch struct {
	repo     *Repo
	patience time.Duration
	waiting  func() bool
	sshLog   string
	printed  atomic.Int64 // bytes; status lines are no progress

	progressAt time.Time
	progress   work

	mu         sync.Mutex
	lines      []string             // the end of the standard error, without complaints about files
	failing    map[string]time.Time // requests that restic retries, with their first failure
	hopeless   bool
	lockGone   bool
	noSnapshot string // complaint
	fileErrors int
	firstFile  string // complaint
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// counted returns a writer for restic's output. To may be nil.
func (w *watch) counted(to io.Writer) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		w.printed.Add(int64(len(p)))
		if to == nil {
			return len(p), nil
		}
		return to.Write(p)
	})
}

// complain takes a line of the standard error.
func (w *watch) complain(raw []byte) {
	c := parseComplaint(string(raw))
	line := strings.Join(strings.Fields(w.repo.redact(c.text)), " ")
	if len(line) > keptBytes { // the cause is at the end
		line = line[:keptBytes/2] + "..." + line[len(line)-keptBytes/2:]
	}
	line = strings.ToValidUTF8(line, "?")
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.aboutFile {
		w.fileErrors++
		w.firstFile = cmp.Or(w.firstFile, strings.TrimPrefix(line, "ignoring error for "))
		return
	}
	if request, _, ok := strings.Cut(line, " operation successful after "); ok {
		delete(w.failing, request)
		return
	}
	if request, _, ok := strings.Cut(line, " returned error, retrying after "); ok {
		w.lockGone = w.lockGone || goneLock.MatchString(line)
		if goneSnapshot.MatchString(line) {
			w.noSnapshot = line
		}
		first, again := w.failing[request]
		if !again {
			w.failing[request] = time.Now()
		} else if isFinal(line) || time.Since(first) > w.patience/3 {
			w.hopeless = true
		}
	}
	if line != "" && !isStackTrace(raw) {
		w.lines = append(w.lines[max(0, len(w.lines)-keptLines+1):], line)
	}
}

// messages returns the last messages of restic, and then those of ssh. The caller holds mu.
func (w *watch) messages() []string {
	lines := slices.Clone(w.lines)
	if log, err := os.Open(w.sshLog); err == nil {
		defer log.Close()
		text, _ := io.ReadAll(io.LimitReader(log, maxLine))
		lines = append(lines, strings.FieldsFunc(string(text), unicode.IsControl)...)
	}
	return lines
}

// isStackTrace recognises the lines that restic prints after an unexpected error.
func isStackTrace(line []byte) bool {
	s := string(line)
	return !strings.Contains(s, " ") && (strings.Contains(s, ".go:") || strings.Contains(s, ".s:") ||
		strings.HasPrefix(s, "github.com/") || strings.HasPrefix(s, "golang.org/") || strings.HasPrefix(s, "main.") || strings.HasPrefix(s, "runtime."))
}

// check returns an error if the run should be stopped.
func (w *watch) check(pid int, now time.Time) error {
	done, err := workOf(pid)
	done.bytes -= w.printed.Load()
	if err != nil || done.bytes-w.progress.bytes >= minBytes || done.cpu-w.progress.cpu >= max(w.patience/100, 50*time.Millisecond) ||
		(w.waiting != nil && w.waiting()) {
		w.progress, w.progressAt = done, now
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lockGone {
		return errLockGone
	}
	if w.noSnapshot != "" {
		return w.repo.failure(ErrNoSnapshot, w.noSnapshot)
	}
	if w.hopeless || now.Sub(w.progressAt) > w.patience {
		return w.repo.explain(w.messages(), ErrUnreachable, fmt.Sprintf("no response for %s", w.patience))
	}
	return nil
}

// result returns the error of a run that has ended by itself, given the result of Wait.
func (w *watch) result(err error) error {
	const incomplete = 3
	w.mu.Lock()
	defer w.mu.Unlock()
	files := w.firstFile
	if w.fileErrors > 1 {
		files += fmt.Sprintf(", and %d more errors", w.fileErrors-1)
	}
	var exit *exec.ExitError
	switch {
	case slices.ContainsFunc(w.lines, notRemoved.MatchString),
		slices.ContainsFunc(w.lines, notPruned.MatchString) && slices.ContainsFunc(w.lines, isFinal):
		return w.repo.explain(w.messages(), ErrFailed, "")
	case errors.As(err, &exit) && exit.ExitCode() == incomplete:
		return w.repo.failure(ErrIncomplete, files)
	case err != nil:
		failure := w.repo.explain(w.messages(), ErrFailed, err.Error())
		if errors.Is(failure, ErrFailed) && files != "" {
			failure.Cause = files + "; " + failure.Cause
		}
		return failure
	case strings.HasPrefix(files, "/"): // an old version's restore ignores errors
		return w.repo.failure(ErrFailed, files)
	}
	return nil
}
