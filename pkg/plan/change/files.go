package change

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
)

// fileKey identifies a secret or config in a compose file.
type fileKey struct {
	class api.FileClass
	name  string
}

// planFiles creates the missing versions of a stack's secrets and configs. It also returns
// the current version of each name.
func planFiles(snap *api.Snapshot, req *api.DeployRequest, newID func() string, now time.Time) ([]api.Change, map[fileKey]*api.File, error) {
	changes := adoptFiles(snap, req.Stack, func(f *api.File) bool {
		return StackOfFile(f) == req.Stack && slices.ContainsFunc(req.Files, func(s api.FileSpec) bool { return !s.External && s.Class == f.Class && s.Name == f.Name })
	})
	snap = snap.With(changes)
	versions := make(map[fileKey]*api.File)
	for _, spec := range req.Files {
		known := snap.FileByName(spec.Class, spec.Name)
		if err := mayDeclare(req.Stack, spec, known); err != nil {
			return nil, nil, err
		}
		file := known
		if !spec.External {
			file = versionWith(snap, req.Stack, spec)
		}
		inRoute := func(s api.ServiceSpec) bool { return slices.Contains(s.RouteSecrets(), spec.Name) }
		if spec.Class == api.ClassSecret && file != nil && file != known && slices.ContainsFunc(req.Services, inRoute) {
			file = nil // routes use the newest version
		}
		switch {
		case file == nil:
			file = NewFile(spec, req.Stack, newID, now)
			changes = append(changes, api.Change{File: file})
		case !spec.External && !maps.Equal(file.Labels, spec.Labels):
			next := *file
			next.Labels, next.UpdatedAt = spec.Labels, now
			changes = append(changes, api.Change{File: &next})
		}
		versions[fileKey{spec.Class, spec.Name}] = file
	}
	return api.Merge(changes), versions, nil
}

// stackLabel names the stack of a secret or config that Docker's API has created. Such a file has no File.Stack,
// because the leader would remove it before its first service exists.
const stackLabel = "com.docker.stack.namespace"

// LabelFormerStack names the stack that had a secret or config in Docker Swarm. A deploy of that stack may declare the
// file as its own. RemoveStacks leaves it: the file that `orch migrate` has written calls it external.
const LabelFormerStack = "orch.swarm-stack"

// OwnerOfFile returns the stack that has deployed a secret or config, with either command.
func OwnerOfFile(f *api.File) string { return cmp.Or(f.Stack, f.Labels[stackLabel]) }

// StackOfFile is OwnerOfFile, or else the stack that had the file in Docker Swarm.
func StackOfFile(f *api.File) string { return cmp.Or(OwnerOfFile(f), f.Labels[LabelFormerStack]) }

// adoptFiles gives a stack the wanted secrets and configs that belong to no stack.
func adoptFiles(snap *api.Snapshot, stack string, wanted func(*api.File) bool) (changes []api.Change) {
	for _, f := range api.Sorted(snap.Files) {
		if stack != "" && f.Stack == "" && wanted(f) {
			next := *f
			next.Stack = stack
			changes = append(changes, api.Change{File: &next})
		}
	}
	return changes
}

// mayDeclare refuses a secret or config whose name is taken, or whose external version is
// missing. known is the newest version of the name, or nil.
func mayDeclare(stack string, spec api.FileSpec, known *api.File) error {
	switch {
	case spec.External && known == nil:
		return api.Errorf(api.CodeNotFound, "%s %s is external but does not exist: create it with `orch %s create %s FILE`", spec.Class, spec.Name, spec.Class, shell.Word(spec.Name))
	case spec.External || known == nil || known.Stack == stack:
		return nil
	case known.Stack == "":
		return api.Errorf(api.CodeConflict, "%s %s exists outside of the stack: to use it, declare it external", spec.Class, spec.Name)
	}
	return api.Errorf(api.CodeConflict, "%s %s exists and belongs to stack %q", spec.Class, spec.Name, known.Stack)
}

// versionWith returns the version of a stack's file that has the same content, or nil.
func versionWith(snap *api.Snapshot, stack string, spec api.FileSpec) *api.File {
	for _, f := range snap.FileVersions(spec.Class, spec.Name) {
		if f.Stack == stack && bytes.Equal(f.Data, spec.Data) {
			return f
		}
	}
	return nil
}

// withVersions returns a copy of a spec whose files refer to these versions.
func withVersions(spec api.ServiceSpec, versions map[fileKey]*api.File) api.ServiceSpec {
	spec.Task.Files = slices.Clone(spec.Task.Files)
	for i := range spec.Task.Files {
		ref := &spec.Task.Files[i]
		ref.ID = versions[fileKey{ref.Class, ref.Name}].ID
	}
	return spec
}

// changedFiles returns a service's secrets and configs after an update.
func changedFiles(snap *api.Snapshot, spec *api.ServiceSpec, req *api.UpdateRequest) ([]api.FileRef, error) {
	if len(req.AddFiles)+len(req.RemoveFiles) == 0 {
		return spec.Task.Files, nil
	}
	files := slices.Clone(spec.Task.Files)
	for _, gone := range req.RemoveFiles {
		left := slices.DeleteFunc(slices.Clone(files), func(f api.FileRef) bool { return f.Class == gone.Class && f.Name == gone.Name })
		if len(left) == len(files) {
			return nil, api.Errorf(api.CodeInvalid, "service %s has no %s %s", spec.Name, gone.Class, gone.Name)
		}
		files = left
	}
	for _, ref := range req.AddFiles {
		file := snap.FileByName(ref.Class, ref.Name)
		if file == nil {
			return nil, api.Errorf(api.CodeNotFound, "no %s is called %q (see `orch %s ls`)", ref.Class, ref.Name, ref.Class)
		}
		ref.ID = file.ID
		files = slices.DeleteFunc(files, func(f api.FileRef) bool { return f.Place() == ref.Place() })
		if err := ref.Validate(spec.Name); err != nil {
			return nil, err
		}
		files = append(files, ref)
	}
	if len(files) == 0 {
		return nil, nil // an empty list is read back from the log as nil
	}
	return files, nil
}

// NewFile returns a new version of a secret or config. stack is empty if it belongs to none.
func NewFile(spec api.FileSpec, stack string, newID func() string, now time.Time) *api.File {
	return &api.File{
		ID: api.FileID(newID()), Class: spec.Class, Name: spec.Name, Stack: stack, Labels: spec.Labels, Data: spec.Data,
		CreatedAt: now, UpdatedAt: now,
	}
}
