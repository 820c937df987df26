package work

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// The procedures that examine the result of a load. They have no row in pkg/api, so only managers may call them.
var (
	// CallCheckLoader waits until the server of a preset responds. A refused login is a response.
	CallCheckLoader    = api.UnaryCall[LoaderRef, Loaded]{Path: "/orch.agent/CheckLoader"}
	CallExamineScratch = api.UnaryCall[ScratchRef, Scratch]{Path: "/orch.agent/ExamineScratch"}
)

// LoaderRef names a running task that has a loaded dump.
type LoaderRef struct {
	Task api.TaskID   `json:"task"`
	Dump api.DumpKind `json:"dump"`
}

// Loaded is empty unless the server lacks the database that its variables name.
type Loaded struct {
	Missing   string   `json:"missing,omitempty"`
	Databases []string `json:"databases,omitempty"` // that the server has
}

// ScratchRef names a scratch volume.
type ScratchRef struct {
	Name string `json:"name"`
}

// Scratch describes a scratch volume.
type Scratch struct {
	// Written: a file has got content since the volume's creation. Files that the engine has copied from the
	// image keep their older times.
	Written bool `json:"written,omitempty"`
}

func (w *Worker) checkLoader(ctx context.Context, ref *LoaderRef) (*Loaded, error) {
	command := presetCommand(ref.Dump, "check")
	if command == nil {
		return &Loaded{}, nil
	}
	var out strings.Builder
	var messages tail
	code, err := w.Engine.Exec(ctx, ref.Task, &api.Exec{Command: command}, api.Streams{Out: &out, Err: &messages, Whole: true})
	switch {
	case err != nil:
		return nil, fmt.Errorf("check the loaded database: %w%s", err, messages.suffix())
	case code != 0:
		return nil, api.Errorf(api.CodeConflict, "the check of the loaded database failed with exit code %d%s", code, messages.suffix())
	}
	lines := strings.Split(strings.TrimSuffix(messages.secrets.HideIn(out.String()), "\n"), "\n")
	return &Loaded{Missing: lines[0], Databases: lines[1:]}, nil
}

func (w *Worker) examineScratch(ctx context.Context, ref *ScratchRef) (*Scratch, error) {
	found := &Scratch{}
	dir, err := w.Engine.VolumePath(ctx, ref.Name)
	if err != nil {
		return nil, err
	}
	created, err := os.Stat(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	return found, filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Size() > 0 && !info.ModTime().Before(created.ModTime()) {
			found.Written = true
			return fs.SkipAll
		}
		return err
	})
}
