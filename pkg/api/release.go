package api

import (
	"strings"
	"time"
)

// MaxReleases is how many releases of a stack the cluster keeps.
const MaxReleases = 20

// ClassRelease is the class of the files that hold the history of stacks. They are files and no records, because
// every version of orch keeps files of a class that it does not know.
const ClassRelease FileClass = "release"

// LabelAtomic marks the file of a release that has Release.Atomic.
const LabelAtomic = "atomic"

// LabelReturnsFrom has Release.ReturnsFrom on the file of a release.
const LabelReturnsFrom = "returns-from"

// LabelRollback marks the file of a release that has Release.RollbackTo. Releases of 0.6.0 lack it.
const LabelRollback = "rollback"

// Returns has, by stack, the index of the leader's last return from a failed atomic release.
func (s *Snapshot) Returns() map[string]Index {
	returns := make(map[string]Index)
	for _, f := range s.Files {
		if f.Class == ClassRelease && f.Labels[LabelReturnsFrom] != "" {
			stack, _, _ := strings.Cut(f.Name, "/")
			returns[stack] = max(returns[stack], f.Meta.Created)
		}
	}
	return returns
}

// ChangesHistory reports whether a change of this state is about a file of the class ClassRelease.
func (s *Snapshot) ChangesHistory(c Change) bool {
	f := c.File
	if f != nil && c.Delete { // a deletion does not name the class
		f = s.Files[f.ID]
	}
	return f != nil && f.Class == ClassRelease
}

// Actions in the plan of a stack's rollback.
const (
	ActionGoesBack Action = "goes back" // the stack, a secret or a config
	ActionRuns     Action = "runs"      // a job
)

// Release is a state of a stack that a user has asked for.
type Release struct {
	Stack   string    `json:"stack"`
	Number  int       `json:"number"` // ascending from 1
	At      time.Time `json:"at"`
	By      Author    `json:"by,omitzero"`
	Message string    `json:"message,omitempty"`
	// RollbackTo is the release that this one has returned to; 0 if it is no rollback.
	RollbackTo int `json:"rollbackTo,omitempty"`
	// Atomic: the leader returns the stack to the release before if this one fails.
	Atomic bool `json:"atomic,omitempty"`
	// ReturnsFrom is the failed atomic release from which the leader has returned with this one; otherwise 0.
	ReturnsFrom int `json:"returnsFrom,omitempty"`
	// Stays names the steps of that release, such as migrations, that had begun. The return does not undo their work.
	Stays []string `json:"stays,omitempty"`
	// NotReturned says why the leader has left a failed atomic release in place.
	NotReturned string `json:"notReturned,omitempty"`
	// Images are sorted by service.
	Images  []ReleaseImage `json:"images"`
	Outcome ReleaseOutcome `json:"outcome"`
	Why     string         `json:"why,omitempty"` // of the outcome, for the user
	// Skipped: only a user's --to returns to the release, because it has never run, or has an earlier failed migration.
	Skipped bool `json:"skipped,omitempty"`
	// CannotReturn says why a rollback to this release is impossible; empty if it is possible. It is not stored.
	CannotReturn string `json:"cannotReturn,omitempty"`
}

// IsGood reports whether a rollback may choose the release by itself.
func (r *Release) IsGood() bool {
	return (r.Outcome == ReleaseSucceeded || r.Outcome == ReleaseIncomplete) && !r.Skipped
}

// ReleaseImage is an image that a service of a release runs.
type ReleaseImage struct {
	Service string   `json:"service"` // full name
	Image   string   `json:"image"`
	Pin     ImagePin `json:"pin,omitzero"`
	// Changed: the release has created the service, or changed its spec.
	Changed bool `json:"changed,omitempty"`
}

// ReleaseOutcome is the result of a release.
type ReleaseOutcome string

const (
	ReleaseRunning    ReleaseOutcome = "in progress"
	ReleaseSucceeded  ReleaseOutcome = "succeeded"
	ReleaseIncomplete ReleaseOutcome = "incomplete" // nothing has failed, but tasks lack a node
	ReleaseFailed     ReleaseOutcome = "failed"
	ReleaseRolledBack ReleaseOutcome = "rolled back"
	ReleaseSuperseded ReleaseOutcome = "superseded" // the next release came before an outcome
)

// ReleasesRequest asks for the releases of a stack, or of all stacks if Stack is empty.
type ReleasesRequest struct {
	Stack string `json:"stack,omitempty"`
	// Check asks the nodes for the images, and sets Release.CannotReturn.
	Check bool `json:"check,omitempty"`
}

// ReleaseList has releases, sorted by stack and number.
type ReleaseList struct {
	Releases []Release `json:"releases"`
}

// ReleaseDiffRequest compares two releases of a stack. To defaults to the newest, and From to the one before To.
type ReleaseDiffRequest struct {
	Stack string `json:"stack"`
	From  int    `json:"from,omitempty"`
	To    int    `json:"to,omitempty"`
}

// ReleaseDiff lists the differences between two releases. It has no secret's content.
type ReleaseDiff struct {
	From     int              `json:"from"`
	To       int              `json:"to"`
	Services []PlannedService `json:"services"`
	Objects  []PlannedObject  `json:"objects,omitempty"`
}

// RollBackStackRequest returns a stack to an earlier release.
type RollBackStackRequest struct {
	Stack string `json:"stack"`
	// To is the release's number; 0: the last successful release before the present one.
	To      int    `json:"to,omitempty"`
	Message string `json:"message,omitempty"`
	// KeepSecrets leaves the secrets as they are.
	KeepSecrets bool `json:"keepSecrets,omitempty"`
}
