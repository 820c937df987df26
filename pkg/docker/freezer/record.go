package freezer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/orch-dev/orch/pkg/base/atomicfile"
)

// keptPauses is the number of pauses in a Record.
const keptPauses = 8

// Record is the path of a file with the last pauses of one container. It belongs in a file system in memory.
type Record string

// Pause is one pause of a container.
type Pause struct {
	Group Group     `json:"group"`
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // zero: the pause lasts
}

// Overlaps reports whether the container was paused at some time between from and to.
func (p Pause) Overlaps(from, to time.Time) bool {
	return !p.Began.After(to) && (p.Ended.IsZero() || !p.Ended.Before(from))
}

// Pauses are the pauses of one container, oldest first.
type Pauses []Pause

// Lasting reports whether the last pause has not ended.
func (p Pauses) Lasting() bool { return len(p) > 0 && p[len(p)-1].Ended.IsZero() }

// Pauses returns the recorded pauses. A missing file has none.
func (r Record) Pauses() (pauses Pauses, err error) {
	text, err := os.ReadFile(string(r))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &pauses)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", r, err)
	}
	return pauses, nil
}

func (r Record) write(pauses Pauses) error {
	return atomicfile.Stream(string(r), atomicfile.Options{}, func(w io.Writer) error { return json.NewEncoder(w).Encode(pauses) })
}

// Begin records a pause, and returns when the group's processes have stopped. After an error they run.
// The error is fs.ErrNotExist if the container has exited.
func (r Record) Begin(ctx context.Context, g Group) error {
	pauses, err := r.Pauses()
	if err != nil {
		return err
	}
	pauses = append(pauses[max(0, len(pauses)-keptPauses+1):], Pause{Group: g, Began: time.Now()})
	if err := r.write(pauses); err != nil {
		return err
	}
	if err = g.freeze(ctx); isGone(err) {
		err = os.ErrNotExist
	} else if err == nil && !r.Holds() { // End was called meanwhile, and would not thaw the group again
		err = errors.New("the pause was ended before it had begun")
	}
	if err != nil {
		return errors.Join(err, g.thaw(), r.End())
	}
	return nil
}

// Holds reports whether the last pause lasts, and the processes are still stopped.
func (r Record) Holds() bool {
	pauses, _ := r.Pauses()
	if !pauses.Lasting() {
		return false
	}
	frozen, _ := pauses[len(pauses)-1].Group.frozen()
	return frozen
}

// End ends a lasting pause. Without one it does nothing, so a container stays paused after `docker pause`.
func (r Record) End() error {
	pauses, err := r.Pauses()
	if !pauses.Lasting() {
		return err
	}
	last := &pauses[len(pauses)-1]
	if err := last.Group.thaw(); err != nil {
		return fmt.Errorf("end a pause: %w", err)
	}
	last.Ended = time.Now()
	if err := r.write(pauses); err != nil && !isGone(err) { // gone: the container was removed
		return fmt.Errorf("record the end of a pause: %w", err)
	}
	return nil
}

// EndAll ends the lasting pauses of all records.
func EndAll(records []Record) (err error) {
	for _, r := range records {
		err = errors.Join(err, r.End())
	}
	return err
}
