package passwords

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
)

// A spec does not tell which of its texts a compose file has made from variables. Only the command line knows that.
// The leader remembers it as digests of these texts, which also covers earlier specs, tasks and releases.
//
// The marks are no part of the spec: they must not turn an unchanged deploy into an update. A manager of 0.6.0 keeps
// the records, and does no harm by ignoring them.

// Mark is a digest of a text, and of what is known about it.
type Mark string

// markRecords has the marks of each stack, newest first.
var markRecords = api.RecordKind[[]Mark]{Name: "variable marks"}

// maxEarlierMarks limits the marks that a stack keeps beside those of its last deploy.
const maxEarlierMarks = 500

// MadeFromPassword marks a setting that a variable with the name of a password has filled in.
func MadeFromPassword(s Setting) Mark { return markOf("password", s.Text()) }

// MadeWithout marks a setting that was deployed while a variable or an env_file was missing.
func MadeWithout(missing string, s Setting) Mark { return markOf("without "+missing, s.Text()) }

// Displaced marks a password that another value has replaced, because a variable or an env_file was missing.
func Displaced(password, by string) Mark { return markOf("displaced by "+by, password) }

func markOf(fact, text string) Mark {
	sum := sha256.Sum256([]byte(fact + "\x00" + text))
	return Mark(base64.RawStdEncoding.EncodeToString(sum[:12]))
}

// Marks returns the marks of a stack. An unreadable record has none, and the next deploy reports it.
func Marks(snap *api.Snapshot, stack string) []Mark {
	if marks, _ := markRecords.Get(snap, stack); marks != nil {
		return *marks
	}
	return nil
}

// Remember returns the changes that add the marks of a deploy to those of its stack.
func Remember(snap *api.Snapshot, stack string, marks []Mark) ([]api.Change, error) {
	if len(marks) == 0 {
		return nil, nil
	}
	marks = slices.Compact(slices.Sorted(slices.Values(marks)))
	earlier := slices.DeleteFunc(Marks(snap, stack), func(m Mark) bool {
		_, isRenewed := slices.BinarySearch(marks, m)
		return isRenewed
	})
	marks = append(marks, earlier[:min(len(earlier), maxEarlierMarks)]...)
	return markRecords.Put(snap, stack, &marks)
}

// Forget returns the changes that delete the marks of stacks without services and tasks.
func Forget(snap *api.Snapshot) (changes []api.Change) {
	unused := make(map[string]bool)
	for stack := range markRecords.Encoded(snap) {
		unused[stack] = true
	}
	for _, svc := range snap.Services {
		delete(unused, svc.Stack)
	}
	if len(unused) == 0 {
		return nil
	}
	for _, t := range snap.Tasks {
		delete(unused, t.Stack)
	}
	for _, stack := range api.SortedKeys(unused) {
		changes = append(changes, markRecords.Delete(snap, stack)...)
	}
	return changes
}
