package released

import (
	"encoding/json"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const (
	// stateFile has the lists of the state as TYPE.FIELD, and the classes of files.
	stateFile = "testdata/state.txt"
	// classFact starts the line for a class of files.
	classFact = "file class "
)

// The state keeps its lists and its classes of files. The recorded facts also say what the last release could store.
func TestStateListsStay(t *testing.T) {
	filled := map[string]bool{}
	for _, snap := range lastStates(t) {
		noteLists(filled, reflect.ValueOf(*snap))
	}
	facts := api.SortedKeys(filled)
	inspect(t, "pkg/api", func(_ string, n ast.Node) {
		if spec, is := n.(*ast.ValueSpec); is && len(spec.Values) == 1 && spec.Type != nil && types.ExprString(spec.Type) == "FileClass" {
			facts = append(facts, classFact+literal(spec.Values[0]))
		}
	})
	Hold(t, stateFile, facts)
}

// lastStates returns the objects of each state of the last release.
func lastStates(t *testing.T) (snaps []*api.Snapshot) {
	t.Helper()
	for _, state := range States(t) {
		if strings.HasPrefix(state, Last) {
			snaps = append(snaps, Objects(t, state))
		}
	}
	return snaps
}

// The last release's states have everything that the release could store: each kind of record, each class of file,
// each kind of object, and an entry in each list of the cluster.
func TestStoredStateLacksNothing(t *testing.T) {
	var records []*api.Record
	filled := map[string]bool{}
	for _, snap := range lastStates(t) {
		records = append(records, api.Sorted(snap.Records)...)
		noteLists(filled, reflect.ValueOf(*snap))
		for _, f := range snap.Files {
			filled[classFact+string(f.Class)] = true
		}
	}
	for _, kind := range lines(t, recordsFile) {
		if !slices.ContainsFunc(records, func(r *api.Record) bool { return r.Kind == kind }) {
			t.Errorf("no state has a %s record", kind)
		}
	}
	for _, fact := range lines(t, stateFile) {
		if !filled[fact] {
			t.Errorf("no state has anything in %s", fact)
		}
	}
}

// noteLists adds each list, map and pointer of a struct to filled, and follows pointers. An entry is true if its field is not empty.
func noteLists(filled map[string]bool, object reflect.Value) {
	for f, value := range object.Fields() {
		name := object.Type().String() + "." + f.Name
		switch kind := f.Type.Kind(); {
		case !f.IsExported(), f.Type == reflect.TypeFor[[]byte]():
		case kind == reflect.Slice, kind == reflect.Map:
			filled[name] = filled[name] || value.Len() > 0
		case kind == reflect.Pointer:
			filled[name] = filled[name] || !value.IsNil()
			if !value.IsNil() {
				noteLists(filled, value.Elem())
			}
		}
	}
}

// The other kinds of records have types that are not exported. Their packages have this test.
func TestReleasedRecords(t *testing.T) {
	ReadRecords(t, api.VolumeHolds)
	ReadRecords(t, api.Mirrors)
	ReadRecords(t, api.Rehearsals)
	ReadRecords(t, api.Isolations)
	ReadRecords(t, api.RemovedNodes)
	ReadRecords(t, network.BlockRecords)
	ReadRecords(t, network.ListRecords)
	ReadRecords(t, api.RecordKind[api.FloatingAddress]{Name: network.FloatingKind})
}

func TestReleasedDoorFiles(t *testing.T) {
	for _, f := range Files(t) {
		var value any
		switch {
		case f.Class == api.ClassCertificate:
			value = &api.CertificateState{}
		case f.Class == api.ClassDoorKey && f.Name == api.DoorKeyAuthority:
			value = &api.DoorAuthority{}
		default:
			continue
		}
		if err := json.Unmarshal(f.Data, value); err != nil {
			t.Errorf("read %s %s: %v", f.Class, f.Name, err)
		}
		Keeps(t, f.Name, f.Data, value)
	}
}

// A leader of 0.6.0 judges a node by its flags.
func TestNodesHaveTheFlagsOf06(t *testing.T) {
	if diff := cmp.Diff(NodeInfo(t, Version06).Features, api.NodeInfo{}.WithProtocol().Features); diff != "" {
		t.Errorf("flags (-released +now):\n%s", diff)
	}
}

func TestProtocolsOfReleases(t *testing.T) {
	for commit, want := range map[string]api.ProtocolNumber{Version01: 0, Version02: 0, Version03: 0, Version04: 0, Version05: 0, Last: api.OldestProtocol} {
		if info := NodeInfo(t, commit); info.Speaks() != want {
			t.Errorf("%s speaks %d, want %d", commit, info.Speaks(), want)
		}
	}
}
