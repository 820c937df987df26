package releases

import (
	"cmp"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// The leader removes a version of a secret or config when no service needs it. Before that, the history gets a copy.
// The copy has the class api.ClassRelease, so that no list shows it and no service can use it.
const (
	copyPrefix  = "release-file/"
	labelSecret = "secret" // the name of the original, if it is a secret
)

// dataOf returns a version of a secret or config, or its copy. It returns nil if both are gone.
func dataOf(snap *api.Snapshot, id api.FileID) *api.File {
	return cmp.Or(snap.Files[id], snap.Files[copyPrefix+id])
}

// planCopies creates and removes copies. A copy stays while a release names its original. The copy of a secret
// also needs a service that still has a secret with its name.
func planCopies(snap *api.Snapshot, all map[string]history) (changes []api.Change) {
	named := make(map[api.FileID]bool)
	for _, h := range all {
		for i, s := range h {
			if i > 0 && s.Labels[labelFiles] == h[i-1].Labels[labelFiles] {
				continue // as with most releases
			}
			for id := range strings.FieldsSeq(s.Labels[labelFiles]) {
				named[api.FileID(id)] = true
			}
		}
	}
	type secret struct{ stack, name string }
	current, secrets := make(map[api.FileID]bool), make(map[secret]bool)
	for _, svc := range snap.Services {
		for _, ref := range svc.Spec.Task.Files {
			current[ref.ID] = true
			if ref.Class == api.ClassSecret {
				secrets[secret{svc.Stack, ref.Name}] = true
			}
		}
	}
	wanted := func(labels map[string]string) bool {
		name := labels[labelSecret]
		return name == "" || secrets[secret{labels[labelStack], name}] || secrets[secret{"", name}] // see mayReturn
	}
	planned := make(map[api.FileID]api.Change)
	for id, f := range snap.Files {
		switch original, isCopy := strings.CutPrefix(string(id), copyPrefix); {
		case isCopy && !(named[api.FileID(original)] && wanted(f.Labels)):
			planned[id] = api.DeleteFile(f)
		case named[id] && !current[id] && snap.Files[copyPrefix+id] == nil:
			if next := copyOf(f); wanted(next.Labels) {
				planned[id] = api.Change{File: next}
			}
		}
	}
	return api.Sorted(planned)
}

func copyOf(f *api.File) *api.File {
	labels := map[string]string{labelStack: change.OwnerOfFile(f)}
	if f.Class == api.ClassSecret {
		labels[labelSecret] = f.Name
	}
	return &api.File{ID: copyPrefix + f.ID, Class: api.ClassRelease, Name: string(f.ID), Labels: labels, Data: f.Data, CreatedAt: f.CreatedAt, UpdatedAt: f.UpdatedAt}
}
