package released

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

const fieldsFile = "testdata/fields.txt"

// rowless are the new fields that need no row in api.Additions, each with its reason. Each release empties the map.
var rowless = map[string]string{
	"RestoreRequest.AllowOutside":                         "0.6.0 allows the outside unless Isolate is set",
	"RestoreFromStoreRequest.RestoreRequest.AllowOutside": "likewise",

	"DeployRequest.Services.IgnoreErrors": "0.6.0 accepts `fail_on_errors: false`, and ignores the errors unless FailOnErrors is set",

	"DeployRequest.Relabel":               "a leader that drops it deploys the same services, and only lacks a warning",
	"DeployRequest.Vetted":                "without it, a restricting key that orch ignores gets a warning, as in 0.6.0",
	"DeployRequest.Variables.Owner":       variablesReason,
	"DeployRequest.Variables.Setting":     variablesReason,
	"DeployRequest.Variables.Variable":    variablesReason,
	"DeployRequest.Variables.Unset":       variablesReason,
	"DeployRequest.Variables.Fallback":    variablesReason,
	"DeployRequest.Variables.MissingFile": variablesReason,
}

const variablesReason = "a leader that drops it deploys the same services, and only asks and hides less"

// eachField fills one field below v at a time, and calls visit with its path.
func eachField(v reflect.Value, path string, visit func(path string)) {
	defer v.SetZero()
	for _, sample := range []reflect.Value{
		reflect.ValueOf(netip.IPv4Unspecified()), reflect.ValueOf(netip.MustParsePrefix("::/0")), reflect.ValueOf(time.Unix(1, 0)),
	} {
		if v.Type() == sample.Type() {
			v.Set(sample)
			visit(path)
			return
		}
	}
	switch kind := v.Kind(); {
	case strings.HasSuffix(path, ".Of.Of"): // conditions nest without end
		return
	case kind == reflect.Struct:
		for i := range v.NumField() {
			eachField(v.Field(i), path+"."+v.Type().Field(i).Name, visit)
		}
		return
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(v.Elem(), path, visit)
		return
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachField(v.Index(0), path, visit)
		return
	case kind == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), value)
		eachField(value, path, visit)
		return
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
	visit(path)
}

// addFields enters each field of a request, and whether it is one of the api.Additions.
func addFields[Req any](hasRow map[string]bool) {
	req := new(Req)
	v := reflect.ValueOf(req).Elem()
	eachField(v, v.Type().Name(), func(path string) { hasRow[path] = len(api.AdditionsIn(req)) > 0 })
}

// writtenFields returns the fields that carry users' keys and flags. A spec is in each DeployRequest.
func writtenFields() (hasRow map[string]bool) {
	hasRow = map[string]bool{}
	addFields[api.InitRequest](hasRow)
	addFields[api.JoinRequest](hasRow)
	addFields[api.RestoreRequest](hasRow)
	addFields[api.RestoreFromStoreRequest](hasRow)
	addFields[api.DeployRequest](hasRow)
	addFields[api.RestartRequest](hasRow)
	addFields[api.UpdateClusterRequest](hasRow)
	addFields[api.UpdateNodeRequest](hasRow)
	addFields[api.RemoveNodeRequest](hasRow)
	addFields[api.CreateStoreRequest](hasRow)
	addFields[api.UpdateStoreRequest](hasRow)
	return hasRow
}

// lackingRows returns the fields that are neither released nor one of the api.Additions.
func lackingRows(released []string) (paths []string) {
	for path, hasRow := range writtenFields() {
		if !hasRow && !slices.Contains(released, path) && rowless[path] == "" {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestFieldsStay(t *testing.T) { Hold(t, fieldsFile, api.SortedKeys(writtenFields())) }

func TestEveryNewFieldHasARow(t *testing.T) {
	for _, path := range lackingRows(lines(t, fieldsFile)) {
		t.Errorf("%s is new, and the last release would drop it: add a row to api.Additions", path)
	}
}

// The check above finds a new field, and accepts its row.
func TestFieldWithoutARowIsFound(t *testing.T) {
	const path = "DeployRequest.Services.Balance.SlowStart"
	without := slices.DeleteFunc(api.SortedKeys(writtenFields()), func(p string) bool { return p == path })
	if diff := cmp.Diff([]string{path}, lackingRows(without)); diff != "" {
		t.Errorf("fields without a row (-want +got):\n%s", diff)
	}
	Add(t, SlowStart)
	if got := lackingRows(without); len(got) > 0 {
		t.Errorf("with its row: %q", got)
	}
}
