package resources

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// CreateFile creates a secret or config that belongs to no stack. Compose files use it as
// external.
func (s *Server) CreateFile(ctx context.Context, req *api.CreateFileRequest) (*api.FileEntry, error) {
	spec := req.Spec
	spec.External = false // checked as one that is created here
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if len(spec.Data) == 0 { // from a pipe whose command has failed, for instance
		return nil, api.Errorf(api.CodeInvalid, "%s %s is empty", spec.Class, spec.Name)
	}
	file := change.NewFile(spec, "", s.NewID, s.Timestamp())
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.FileEntry, error) {
		if snap.FileByName(spec.Class, spec.Name) != nil {
			return nil, nil, api.Errorf(api.CodeConflict, "%s %s exists, and its content cannot change: choose another name, or remove it first", spec.Class, spec.Name)
		}
		changes, entry := []api.Change{{File: file}}, fileEntry(file, nil)
		return changes, &entry, nil
	})
}

// Files lists secrets or configs by name, the newest version of each first.
func (s *Server) Files(_ context.Context, req *api.FilesRequest) (*api.FileList, error) {
	if req.Class.Hidden() {
		return nil, req.Class.Validate()
	}
	snap := s.Replica.Snapshot()
	list := &api.FileList{Files: []api.FileEntry{}}
	users := snap.FileUsers()
	for _, f := range snap.FilesByName(req.Class) {
		list.Files = append(list.Files, fileEntry(f, users[f.ID]))
	}
	return list, nil
}

// File returns one secret or config. Only configs come with their content.
func (s *Server) File(_ context.Context, req *api.FileRequest) (*api.FileEntry, error) {
	snap := s.Replica.Snapshot()
	file, err := find.File(snap, req)
	if err != nil {
		return nil, err
	}
	entry := fileEntry(file, snap.FileUsers()[file.ID])
	if file.Class == api.ClassConfig {
		entry.Data = file.Data
	}
	return &entry, nil
}

// RemoveFile removes a secret or config that nothing uses.
func (s *Server) RemoveFile(ctx context.Context, req *api.FileRequest) (*api.FileEntry, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.FileEntry, error) {
		file, err := find.File(snap, req)
		if err != nil {
			return nil, nil, err
		}
		if users := snap.FileUsers()[file.ID]; len(users) > 0 {
			return nil, nil, api.Errorf(api.CodeConflict, "%s %s is in use by %s: remove it from there first", file.Class, file.Name, strings.Join(users, ", "))
		}
		return []api.Change{api.DeleteFile(file)}, new(fileEntry(file, nil)), nil
	})
}

// fileEntry returns a file without its content, as users see it.
func fileEntry(f *api.File, users []string) api.FileEntry {
	entry := api.FileEntry{
		ID: f.ID, Class: f.Class, Name: f.Name, Stack: f.Stack, Labels: f.Labels, Size: len(f.Data),
		CreatedAt: f.CreatedAt, UpdatedAt: f.UpdatedAt, UsedBy: users,
	}
	if f.Class == api.ClassConfig {
		sum := sha256.Sum256(f.Data)
		entry.Digest = hex.EncodeToString(sum[:])
	}
	return entry
}

// TaskFiles returns the secrets and configs of a task, with content, to the task's node. It
// refuses once the task has ended.
func (s *Server) TaskFiles(ctx context.Context, req *api.TaskFilesRequest) (*api.TaskFiles, error) {
	snap := s.Replica.Snapshot()
	task, caller := snap.Tasks[req.Task], rpc.CallerOf(ctx)
	switch {
	case task == nil:
		return nil, api.Errorf(api.CodeUnavailable, "this manager does not know task %s", req.Task)
	case caller.Local || caller.Node == "" || task.NodeID != caller.Node:
		return nil, api.Errorf(api.CodeDenied, "task %s does not run on the calling node", req.Task)
	case !task.IsLive():
		return nil, api.Errorf(api.CodeDenied, "task %s has ended", task.Name())
	}
	res := &api.TaskFiles{}
	for _, ref := range task.Spec.Files {
		file := snap.Files[ref.ID]
		if file == nil {
			return nil, api.Errorf(api.CodeNotFound, "%s %s does not exist any more: create it again, and deploy the stack", ref.Class, ref.Name)
		}
		res.Files = append(res.Files, *file)
	}
	return res, nil
}
