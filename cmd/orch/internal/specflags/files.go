package specflags

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

func fileUsage(class api.FileClass) string {
	usage := fmt.Sprintf("add or replace a %s: `NAME`, or source=NAME,target=PATH,uid=N,gid=N,mode=0444", class)
	if class == api.ClassSecret {
		usage += ", or source=NAME,env=VARIABLE"
	}
	return usage
}

// files describes a service's secrets, or its configs. A new file replaces a file of any class with the
// same target or variable. It has no ID: the managers choose the newest version.
func files(class api.FileClass) behaviour {
	of := func(s *api.ServiceSpec) *[]api.FileRef { return &s.Task.Files }
	list := items[api.FileRef]{
		of: of, key: api.FileRef.Place,
		parse: single(func(text string) (api.FileRef, error) { return parseFileRef(class, text) }),
	}.behaviour()
	list.remove = func(s *api.ServiceSpec, name string) error {
		left := without(s.Task.Files, func(f api.FileRef) bool { return f.Class == class && f.Name == name })
		if len(left) == len(s.Task.Files) {
			return fmt.Errorf("the service has no %s %s", class, name)
		}
		s.Task.Files = left
		return nil
	}
	list.entries = func(s *api.ServiceSpec) map[string]string {
		entries := make(map[string]string)
		for _, f := range s.Task.Files {
			if f.Class == class {
				f.ID = "" // a new version is no other setting
				entries[f.Name] += fmt.Sprintf("%+v", f)
			}
		}
		return entries
	}
	return list
}

// parseFileRef parses NAME, or source=NAME with further keys.
func parseFileRef(class api.FileClass, text string) (api.FileRef, error) {
	ref := api.FileRef{Class: class, Mode: api.DefaultFileMode}
	if !strings.Contains(text, "=") {
		text = "source=" + text
	}
	isFile := false
	for part := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(part, "=")
		isFile = isFile || slices.Contains([]string{"target", "uid", "gid", "mode"}, key)
		var err error
		switch key {
		case "env":
			ref.Variable, err = value, api.ValidateVariableName(value)
		case "source", "src":
			ref.Name = value
		case "target":
			ref.Target = value
		case "uid":
			ref.UID, err = number(value, 10)
		case "gid":
			ref.GID, err = number(value, 10)
		case "mode":
			ref.Mode, err = number(value, 8)
		default:
			err = fmt.Errorf("unknown key %q: give source, target, uid, gid or mode, or env for a secret", key)
		}
		if err != nil {
			return ref, err
		}
	}
	if ref.Name == "" {
		return ref, fmt.Errorf("give the name of a %s", class)
	}
	if ref.IsVariable() {
		if isFile {
			return ref, fmt.Errorf("a variable has no target, uid, gid or mode: add the %s a second time for a file", class)
		}
		ref.Mode = 0
		return ref, nil
	}
	ref.Target = cmp.Or(ref.Target, ref.Name)
	if !path.IsAbs(ref.Target) {
		ref.Target = class.DefaultTarget(ref.Target)
	}
	ref.Target = path.Clean(ref.Target)
	ref.Root = ref.UID == 0 || ref.GID == 0
	return ref, nil
}

func number(text string, base int) (uint32, error) {
	n, err := strconv.ParseUint(text, base, 31)
	if err != nil {
		return 0, fmt.Errorf("%q is not a number of base %d", text, base)
	}
	return uint32(n), nil
}
