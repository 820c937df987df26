package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/orch-dev/orch/cmd/orch/internal/migrate/planner"
	"github.com/orch-dev/orch/cmd/orch/internal/templates"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// phase says where the stacks of a record are.
type phase string

const (
	moving    phase = "moving"
	moved     phase = "moved"
	returning phase = "returning"
	returned  phase = "returned"
)

const recordSuffix = ".swarm.json"

// record has all that is needed to finish or undo a move. It is on disk before a service is removed. Only its
// owner can read it and the compose files, because specs may have passwords in their variables.
type record struct {
	SwarmID string
	Phase   phase
	planner.Move

	path string
}

// findRecord returns a directory's record that has one of the stacks, or nil. It prefers one whose stacks have not
// returned.
func findRecord(dir, swarmID string, stacks []string) (found *record, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), recordSuffix) {
			continue
		}
		r := &record{path: filepath.Join(dir, entry.Name())}
		data, err := os.ReadFile(r.path)
		if err == nil {
			err = json.Unmarshal(data, r)
		}
		if err != nil {
			return nil, fmt.Errorf("read the saved specs in %s: %w", r.path, err)
		}
		if !slices.ContainsFunc(r.Names(), func(name string) bool { return slices.Contains(stacks, name) }) {
			continue
		}
		if r.SwarmID != swarmID {
			return nil, fmt.Errorf("%s has the specs of another Swarm: choose another directory with --dir", r.path)
		}
		if found == nil || found.Phase == returned {
			found = r
		}
	}
	return found, nil
}

func (r *record) save(next phase) error {
	r.Phase = next
	err := atomicfile.Stream(r.path, atomicfile.Options{Sync: true}, func(w io.Writer) error { return templates.PrintJSON(w, r) })
	if err != nil {
		return fmt.Errorf("save Swarm's specs in %s: %w", r.path, err)
	}
	return nil
}

// checkFiles returns an error if a compose file of the move would replace a user's work. earlier may be nil.
func checkFiles(dir string, move *planner.Move, earlier *record) error {
	ours := move.Stacks
	if earlier != nil {
		ours = slices.Concat(ours, earlier.Stacks)
	}
	for _, stack := range move.Stacks {
		name := filepath.Join(dir, stack.FileName())
		data, err := os.ReadFile(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case !slices.ContainsFunc(ours, func(s *planner.Stack) bool { return s.Compose == string(data) }):
			return fmt.Errorf("%s exists with other content: rename it, or choose another directory with --dir", name)
		}
	}
	return nil
}

// writeRecord writes the compose files and the record of a move that begins. earlier may be nil.
func (m *migration) writeRecord(move *planner.Move, earlier *record) (*record, error) {
	for _, stack := range move.Stacks {
		name := filepath.Join(m.dir, stack.FileName())
		if err := atomicfile.Write(name, []byte(stack.Compose), atomicfile.Options{Sync: true}); err != nil {
			return nil, fmt.Errorf("write %s: %w", name, err)
		}
		m.say("wrote %s", name)
	}
	r := &record{SwarmID: m.swarmID, Move: *move, path: filepath.Join(m.dir, move.Stacks[0].Name+recordSuffix)}
	if err := r.save(moving); err != nil {
		return nil, err
	}
	if earlier != nil && earlier.path != r.path && (earlier.Phase == returned || slices.Equal(earlier.Names(), r.Names())) {
		os.Remove(earlier.path)
	}
	m.say("saved Swarm's specs in %s", r.path)
	return r, nil
}
