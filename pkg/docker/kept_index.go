package docker

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// indexFile is the name of the keptIndex in Config.OutputDir. Its first line is the saved index. Each further line is a
// keptLog that was added since.
const indexFile = ".index"

// keptIndex says whose output a node keeps, so that a query finds it without the task's record.
type keptIndex struct {
	Logs []*keptLog `json:"logs"` // the newest first
	// Gone has the span of the removed logs of each service, the latest removal first.
	Gone []api.KeptLog `json:"gone"`

	changed bool  // since it was saved
	grown   int64 // about the bytes that were added since the last pruning
}

// keptLog is the output of one task.
type keptLog struct {
	api.KeptLog
	Run runKind `json:"run,omitempty"`

	last  int64 // bytes of the last output on the disk; 0: not measured yet, or emptied
	whole int64 // the same of the whole log
}

// index returns the index, and reads it at the first call. The caller holds keptLogs.
func (e *Engine) index() *keptIndex {
	if e.kept == nil {
		e.kept = readIndex(e.cfg.OutputDir)
	}
	return e.kept
}

// readIndex returns as much of the index as can be read. pruning.reconcile finds the other tasks that have a record.
func readIndex(dir string) *keptIndex {
	x := &keptIndex{}
	data, _ := os.ReadFile(filepath.Join(dir, indexFile))
	saved, added, _ := bytes.Cut(data, []byte("\n"))
	if json.Unmarshal(saved, x) != nil {
		x = &keptIndex{}
	}
	for line := range bytes.Lines(added) {
		if log := new(keptLog); json.Unmarshal(line, log) == nil && !x.has(log.Task) {
			x.add(log)
		}
	}
	return x
}

// record adds a log of about size bytes, and appends it to the file. After an error, the next save has it.
func (x *keptIndex) record(dir string, log *keptLog, size int64) {
	x.grown += size
	if x.has(log.Task) {
		return
	}
	x.add(log)
	line, _ := json.Marshal(log) // never fails
	if file, err := os.OpenFile(filepath.Join(dir, indexFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_, _ = file.Write(append([]byte("\n"), line...)) // a crash may have cut the line before
		_ = file.Close()
	}
}

// save writes the index if it has changed. After an error, the next call tries again.
func (x *keptIndex) save(dir string) {
	if !x.changed {
		return
	}
	data, err := json.Marshal(x)
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, indexFile), data, atomicfile.Options{Sync: true})
	}
	x.changed = err != nil
}

func (x *keptIndex) has(id api.TaskID) bool {
	return slices.ContainsFunc(x.Logs, func(l *keptLog) bool { return l.Task == id })
}

func (x *keptIndex) add(log *keptLog) {
	at, _ := slices.BinarySearchFunc(x.Logs, log, func(a, b *keptLog) int { return b.Ended.Compare(a.Ended) })
	x.Logs, x.changed = slices.Insert(x.Logs, at, log), true
}

// drop removes logs from the index, and remembers that they are gone.
func (x *keptIndex) drop(isGone func(*keptLog) bool) {
	x.Logs = slices.DeleteFunc(x.Logs, func(l *keptLog) bool {
		if !isGone(l) {
			return false
		}
		x.noteGone(l.KeptLog)
		return true
	})
}

func (x *keptIndex) noteGone(log api.KeptLog) {
	span := api.KeptLog{Stack: log.Stack, Service: log.Service, Started: log.Started, Ended: log.Ended}
	if at := slices.IndexFunc(x.Gone, func(g api.KeptLog) bool { return g.Stack == log.Stack && g.Service == log.Service }); at >= 0 {
		span.Started = slices.MinFunc([]time.Time{span.Started, x.Gone[at].Started}, time.Time.Compare)
		span.Ended = slices.MaxFunc([]time.Time{span.Ended, x.Gone[at].Ended}, time.Time.Compare)
		x.Gone = slices.Delete(x.Gone, at, at+1)
	}
	x.Gone = slices.Insert(x.Gone[:min(len(x.Gone), keptGone-1)], 0, span)
	x.changed = true
}

// KeptLogs lists the ended tasks whose output Logs can read, and says which output is gone.
func (e *Engine) KeptLogs(req *api.KeptLogsRequest) *api.KeptLogs {
	e.keptLogs.Lock()
	defer e.keptLogs.Unlock()
	res := &api.KeptLogs{}
	for _, log := range e.index().Logs {
		if req.Selects(&log.KeptLog) {
			res.Logs = append(res.Logs, log.KeptLog)
		}
	}
	for _, span := range e.index().Gone {
		if req.Selects(&span) {
			res.Gone = append(res.Gone, span)
		}
	}
	return res
}

// hasOnlyOutput reports whether a task's output is kept, and its container is not. The engine need not be asked then,
// which would take most of the time of a query for many tasks.
func (e *Engine) hasOnlyOutput(id api.TaskID) bool {
	if _, stays := e.ended.get(id); stays {
		return false
	}
	e.keptLogs.Lock()
	defer e.keptLogs.Unlock()
	return e.index().has(id)
}
