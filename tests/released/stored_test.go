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

// The last release's states have everything that the release could store: each kind of record, each class of file,
// each kind of object, and an entry in each list of the cluster.
func TestStoredStateLacksNothing(t *testing.T) {
	names := string(read(t, namesFile))
	var records []*api.Record
	var files []*api.File
	filled := map[string]bool{}
	for _, state := range states(t) {
		if strings.HasPrefix(state, Last) {
			snap := Objects(t, state)
			records, files = append(records, api.Sorted(snap.Records)...), append(files, api.Sorted(snap.Files)...)
			noteLists(filled, reflect.ValueOf(*snap))
		}
	}
	for _, kind := range lines(t, recordsFile) {
		if !slices.ContainsFunc(records, func(r *api.Record) bool { return r.Kind == kind }) {
			t.Errorf("no state has a %s record", kind)
		}
	}
	for _, class := range regexp.MustCompile(`const api.FileClass = "(.*)"`).FindAllStringSubmatch(names, -1) {
		if !slices.ContainsFunc(files, func(f *api.File) bool { return string(f.Class) == class[1] }) {
			t.Errorf("no state has a file of the class %s", class[1])
		}
	}
	for _, name := range api.SortedKeys(filled) {
		if isReleased := strings.Contains(names, "\n"+name+" field "); isReleased && !filled[name] {
			t.Errorf("no state has anything in %s", name)
		}
	}
}

// noteLists enters each list, map and pointer of a struct, also behind pointers. It marks those that are not empty.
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
