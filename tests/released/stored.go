package released

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// File returns the path of a file that a release has stored.
func File(t *testing.T, name string) string {
	t.Helper()
	root, err := os.Getwd()
	for err == nil && root != filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			return filepath.Join(root, "tests", "released", "testdata", "stored", name)
		}
		root = filepath.Dir(root)
	}
	t.Fatalf("find the root of the repository: %v", err)
	return ""
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// Key returns the key of a backup or a store.
func Key(t *testing.T, name string) string {
	t.Helper()
	return strings.TrimSpace(string(read(t, File(t, name+".key"))))
}

// Unpack returns a temporary directory with the content of NAME.tar.gz.
func Unpack(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "tar", "--no-same-owner", "-C", dir, "-xzf", File(t, name+".tar.gz")).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", name, err, out)
	}
	return dir
}

// Objects returns the objects of a state. It fails on a field that this version does not know, because an upgrade
// would lose the field's value.
func Objects(t *testing.T, name string) *api.Snapshot {
	t.Helper()
	var compact bytes.Buffer // the values of records are compared as bytes
	if err := json.Compact(&compact, read(t, File(t, "state-"+name+".json"))); err != nil {
		t.Fatal(err)
	}
	known := json.NewDecoder(bytes.NewReader(compact.Bytes()))
	known.DisallowUnknownFields()
	if err := known.Decode(&withDropped{}); err != nil {
		t.Fatalf("check that all fields of %s are known: %v", name, err)
	}
	snap := &api.Snapshot{}
	if err := json.Unmarshal(compact.Bytes(), snap); err != nil {
		t.Fatalf("read the objects of %s: %v", name, err)
	}
	return snap
}

// withDropped is a state with the fields that later versions drop on purpose. They have only told programs of
// different versions about each other.
type withDropped struct {
	api.Snapshot
	Nodes map[api.NodeID]struct {
		api.Node
		Info struct {
			api.NodeInfo
			NetworkModes, FrontDoor bool
		} `json:"info"`
	} `json:"nodes"`
	Records map[api.RecordKey]struct {
		api.Record
		Format api.Format
	} `json:"records"`
}

// Files returns the secrets, configs and other files in the states of the Recorded releases.
func Files(t *testing.T) (files []*api.File) {
	t.Helper()
	for _, commit := range Recorded {
		files = append(files, api.Sorted(Objects(t, commit).Files)...)
	}
	return files
}

// ReadRecords checks that a kind reads its records in all stored states, and loses none of their values.
func ReadRecords[T any](t *testing.T, kind api.RecordKind[T]) {
	t.Helper()
	found := false
	for _, state := range States(t) {
		snap := Objects(t, state)
		values, err := kind.All(snap)
		if err != nil {
			t.Errorf("%s: %v", state, err)
		}
		for _, r := range snap.Records {
			if r.Kind == kind.Name {
				found = true
				Keeps(t, state+": "+r.Kind+" "+r.ID, r.Value, values[r.ID])
			}
		}
	}
	if !found {
		t.Errorf("no state has a %s record", kind.Name)
	}
}

// States returns the names that Objects accepts.
func States(t *testing.T) (names []string) {
	t.Helper()
	files, err := fs.Glob(os.DirFS(File(t, ".")), "state-*.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		names = append(names, strings.TrimSuffix(strings.TrimPrefix(file, "state-"), ".json"))
	}
	return names
}

// Keeps checks that the JSON of value has all of the stored JSON. It may have more fields.
func Keeps(t *testing.T, what string, stored []byte, value any) {
	t.Helper()
	written, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	var want, got any
	if json.Unmarshal(stored, &want) != nil || json.Unmarshal(written, &got) != nil {
		t.Fatalf("%s is no JSON: %s", what, stored)
	}
	newFields := cmp.FilterPath(func(p cmp.Path) bool {
		field, inMap := p.Last().(cmp.MapIndex)
		if !inMap {
			return false
		}
		old, _ := field.Values()
		return !old.IsValid()
	}, cmp.Ignore())
	if diff := cmp.Diff(want, got, newFields); diff != "" {
		t.Errorf("%s (-stored +read):\n%s", what, diff)
	}
}
