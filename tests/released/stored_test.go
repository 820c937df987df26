package released

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/network"
)

// The last release's state has everything that the release could store: each kind of record, each class of file,
// each kind of object, and an entry in each list of the cluster. Only a rehearsal and a reboot need states of their own.
func TestStoredStateLacksNothing(t *testing.T) {
	snap, names := Objects(t, Last), string(read(t, namesFile))
	records := api.Sorted(snap.Records)
	for _, special := range []string{"-rehearsal", "-reboot"} {
		records = append(records, api.Sorted(Objects(t, Last+special).Records)...)
	}
	for _, kind := range lines(t, recordsFile) {
		if !slices.ContainsFunc(records, func(r *api.Record) bool { return r.Kind == kind }) {
			t.Errorf("the state has no %s record", kind)
		}
	}
	for _, class := range regexp.MustCompile(`const api.FileClass = "(.*)"`).FindAllStringSubmatch(names, -1) {
		if !slices.ContainsFunc(api.Sorted(snap.Files), func(f *api.File) bool { return string(f.Class) == class[1] }) {
			t.Errorf("the state has no file of the class %s", class[1])
		}
	}
	hasLists(t, names, reflect.ValueOf(*snap))
}

// hasLists checks that no list or map in a struct is empty, also behind pointers. It skips fields that names lacks.
func hasLists(t *testing.T, names string, object reflect.Value) {
	t.Helper()
	for f, value := range object.Fields() {
		name := object.Type().String() + "." + f.Name
		if !strings.Contains(names, "\n"+name+" field ") {
			continue
		}
		switch kind := f.Type.Kind(); {
		case kind == reflect.Pointer && !value.IsNil():
			hasLists(t, names, value.Elem())
		case kind == reflect.Pointer, f.Type != reflect.TypeFor[[]byte]() && (kind == reflect.Slice || kind == reflect.Map) && value.Len() == 0:
			t.Errorf("the state has nothing in %s", name)
		}
	}
}

// The other kinds of records have types that are not exported. Their packages have this test.
func TestReleasedRecords(t *testing.T) {
	ReadRecords(t, api.VolumeHolds)
	ReadRecords(t, api.Mirrors)
	ReadRecords(t, api.Rehearsals)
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
