package api

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"time"
)

// FileID identifies a version of a secret or config.
type FileID string

// FileClass is secret or config, or a class that users do not see: see Hidden.
type FileClass string

const (
	ClassSecret FileClass = "secret" // readable only by the tasks that use it
	ClassConfig FileClass = "config"
)

// Validate refuses all but secrets and configs.
func (c FileClass) Validate() error {
	if c != ClassSecret && c != ClassConfig {
		return Errorf(CodeInvalid, "%q is neither secret nor config", string(c))
	}
	return nil
}

// MaxSize is the maximum size of the content in bytes.
func (c FileClass) MaxSize() int {
	if c == ClassSecret {
		return 500 << 10
	}
	return 1000 << 10
}

// DefaultTarget is the file's path in a task that does not specify one.
func (c FileClass) DefaultTarget(name string) string {
	if c == ClassSecret {
		return "/run/secrets/" + name
	}
	return "/" + name
}

// File is a version of a secret or config, which tasks find as a file or a variable. Its content never changes:
// new content is a new File with the same name.
type File struct {
	Meta  Meta      `json:"meta"`
	ID    FileID    `json:"id"`
	Class FileClass `json:"class"`
	Name  string    `json:"name"`
	// Stack owns the file. It may have several versions, and the leader removes unused ones. Empty:
	// a user created the file and removes it; it has one version.
	Stack  string            `json:"stack,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	Data   []byte            `json:"data,omitempty"` // sent only to managers and nodes whose tasks use it

	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"` // last change of the labels
}

// FileRef places a File in a task.
type FileRef struct {
	Class  FileClass `json:"class"`
	Name   string    `json:"name"`
	ID     FileID    `json:"id,omitempty"` // the version, set at deploy
	Target string    `json:"target"`       // absolute path; empty for a variable
	UID    uint32    `json:"uid,omitempty"`
	GID    uint32    `json:"gid,omitempty"`
	Mode   uint32    `json:"mode"` // permissions, at most 0777
	// TaskUser and TaskGroup replace UID and GID by the user and the group that the task runs as.
	TaskUser  bool `json:"taskUser,omitempty"`
	TaskGroup bool `json:"taskGroup,omitempty"`
	// Root: the user asked for UID 0 or GID 0. In specs of version 0.1, which has none of these three
	// fields, 0 may also be the default.
	Root bool `json:"root,omitempty"`
	// Variable names the environment variable that gets a secret's content. The task then gets no file, so the
	// target, the owner and the mode are zero.
	Variable string `json:"variable,omitempty"`
}

// ownerKnown is false if a UID or GID of 0 may be the default of version 0.1.
func (f *FileRef) ownerKnown() bool { return f.TaskUser || f.TaskGroup || f.Root }

// DefaultFileMode is the default of FileRef.Mode.
const DefaultFileMode = 0o444

// FileSpec is a secret or config declared by a stack.
type FileSpec struct {
	Class  FileClass         `json:"class"`
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels,omitempty"`
	Data   []byte            `json:"data,omitempty"`
	// External files must exist already and do not belong to the stack.
	External bool `json:"external,omitempty"`
}

// Format keeps the content out of logs and messages.
func (s FileSpec) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "%s %s", s.Class, s.Name) }

// Format keeps the content out of logs and messages.
func (f File) Format(s fmt.State, _ rune) { fmt.Fprintf(s, "%s %s (%s)", f.Class, f.Name, f.ID) }

var fileName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)

// Validate checks the name and the labels, and the content unless the file is external.
func (s *FileSpec) Validate() error {
	if err := s.Class.Validate(); err != nil {
		return err
	}
	switch most := s.Class.MaxSize(); {
	case len(s.Name) > maxName || !fileName.MatchString(s.Name):
		return Errorf(CodeInvalid, "%s name %q: use 1 to %d letters, digits, -, _ and ., beginning and ending with a letter or digit", s.Class, s.Name, maxName)
	case len(s.Data) > most && !s.External:
		return Errorf(CodeInvalid, "%s %s has %d bytes: at most %d are possible", s.Class, s.Name, len(s.Data), most)
	case string(s.Data) == Hidden:
		return Errorf(CodeInvalid, "%s %s has the content %s, which viewers get in place of a password: give the real content", s.Class, s.Name, Hidden)
	}
	return ValidateLabels(fmt.Sprint(s.Class, " ", s.Name), s.Labels)
}

func (r *DeployRequest) validateFiles() error {
	type key struct {
		class FileClass
		name  string
	}
	declared := make(map[key]bool)
	for _, f := range r.Files {
		if err := f.Validate(); err != nil {
			return err
		}
		if declared[key{f.Class, f.Name}] {
			return Errorf(CodeInvalid, "%s %s is declared twice", f.Class, f.Name)
		}
		declared[key{f.Class, f.Name}] = true
	}
	for _, s := range r.Services {
		targets := make(map[string]bool)
		for _, f := range s.Task.Files {
			switch {
			case !declared[key{f.Class, f.Name}]:
				return Errorf(CodeInvalid, "service %s uses the %s %s, which the stack does not declare", s.Name, f.Class, f.Name)
			case targets[f.Place()] && f.IsVariable():
				return f.errTaken(s.Name)
			case targets[f.Place()]:
				return Errorf(CodeInvalid, "service %s: two files have the target %s", s.Name, f.Target)
			}
			if err := f.Validate(s.Name); err != nil {
				return err
			}
			targets[f.Place()] = true
		}
		for _, name := range s.RouteSecrets() {
			if !declared[key{ClassSecret, name}] {
				return Errorf(CodeInvalid, "service %s: an HTTP route uses the secret %s, which the stack does not declare", s.Name, name)
			}
		}
	}
	return nil
}

// Validate checks the target and the mode of a service's file, or the name of its variable.
func (f *FileRef) Validate(service string) error {
	if err := f.Class.Validate(); err != nil {
		return err
	}
	switch {
	case f.IsVariable():
		return f.validateVariable(service)
	case !path.IsAbs(f.Target) || path.Clean(f.Target) != f.Target || f.Target == "/":
		return Errorf(CodeInvalid, "service %s: the target %q of %s %s is not the absolute path of a file", service, f.Target, f.Class, f.Name)
	case f.Mode > 0o777:
		return Errorf(CodeInvalid, "service %s: %s %s: mode %#o: give at most 0777", service, f.Class, f.Name, f.Mode)
	}
	return nil
}

// FileByName returns the newest version of a secret or config, or nil.
func (s *Snapshot) FileByName(class FileClass, name string) *File {
	var newest *File
	for _, id := range s.names.files.find(s.Files, name) {
		if f := s.Files[id]; f.Class == class && f.newerThan(newest) {
			newest = f
		}
	}
	return newest
}

// FileVersions returns the versions of a secret or config, in the order of FilesByName.
func (s *Snapshot) FileVersions(class FileClass, name string) (versions []*File) {
	for _, id := range s.names.files.find(s.Files, name) {
		if f := s.Files[id]; f.Class == class {
			versions = append(versions, f)
		}
	}
	slices.SortFunc(versions, compareFiles)
	return versions
}

// newerThan reports whether f is a later version than other, which may be nil. A version that is not in the
// store yet is the newest.
func (f *File) newerThan(other *File) bool {
	return other == nil || other.Meta.Created != 0 && (f.Meta.Created == 0 || f.Meta.Created > other.Meta.Created)
}

// NewestSecrets returns the newest version of each secret, by name. Routes use this version.
func (s *Snapshot) NewestSecrets() map[string]*File {
	newest := make(map[string]*File)
	for _, f := range s.Files {
		if f.Class == ClassSecret && f.newerThan(newest[f.Name]) {
			newest[f.Name] = f
		}
	}
	return newest
}

// Uses reports whether the task uses this version of a file.
func (t *TaskSpec) Uses(id FileID) bool {
	return slices.ContainsFunc(t.Files, func(f FileRef) bool { return f.ID == id })
}

// FileUsers returns the names of the services that use each file, in their spec, in a task that has not
// ended, or for HTTP: see httpSecrets. Names are sorted.
func (s *Snapshot) FileUsers() map[FileID][]string {
	users := make(map[FileID][]string)
	add := func(service string, spec *TaskSpec) {
		for _, f := range spec.Files {
			users[f.ID] = append(users[f.ID], service)
		}
	}
	for _, svc := range s.Services {
		add(svc.Spec.Name, &svc.Spec.Task)
	}
	secrets := s.NewestSecrets()
	for service, name := range s.httpSecrets() {
		if f := secrets[name]; f != nil {
			users[f.ID] = append(users[f.ID], service)
		}
	}
	for _, t := range s.Tasks {
		if !t.HasEnded() {
			add(t.ServiceName, &t.Spec)
		}
	}
	for id := range users {
		slices.Sort(users[id])
		users[id] = slices.Compact(users[id])
	}
	return users
}

// FilesByName returns all secrets or configs, sorted by name and then newest version first.
func (s *Snapshot) FilesByName(class FileClass) []*File {
	var files []*File
	for _, f := range s.Files {
		if f.Class == class {
			files = append(files, f)
		}
	}
	slices.SortFunc(files, compareFiles)
	return files
}

func compareFiles(a, b *File) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Meta.Created, a.Meta.Created), cmp.Compare(a.ID, b.ID))
}

// CreateFileRequest creates a secret or config outside of any stack.
type CreateFileRequest struct {
	Spec FileSpec `json:"spec"`
}

// FilesRequest asks for all secrets or all configs.
type FilesRequest struct {
	Class FileClass `json:"class"`
}

// FileRequest names a secret or config.
type FileRequest struct {
	Class FileClass `json:"class"`
	File  string    `json:"file"` // name, ID or unique ID prefix
}

// FileList answers a FilesRequest.
type FileList struct {
	Files []FileEntry `json:"files"`
}

// FileEntry describes a secret or config to users. It never has a secret's content.
type FileEntry struct {
	ID        FileID            `json:"id"`
	Class     FileClass         `json:"class"`
	Name      string            `json:"name"`
	Stack     string            `json:"stack,omitempty"`
	Labels    map[string]string `json:"labels,omitempty"`
	Size      int               `json:"size"` // bytes
	CreatedAt time.Time         `json:"createdAt"`
	UpdatedAt time.Time         `json:"updatedAt"`
	UsedBy    []string          `json:"usedBy,omitempty"` // full names of services
	// Digest is a config's SHA-256 in hexadecimal. Secrets have none, because it would let users
	// test guesses.
	Digest string `json:"digest,omitempty"`
	Data   []byte `json:"data,omitempty"` // of a config, in the answer to a FileRequest
	// Warnings are only in the answer to CallCreateFile.
	Warnings []string `json:"warnings,omitempty"`
}

// TaskFilesRequest asks for a task's files. Only the task's node may send it.
type TaskFilesRequest struct {
	Task TaskID `json:"task"`
}

// TaskFiles are a task's files with their content.
type TaskFiles struct {
	Files []File `json:"files"`
}
