package api

import (
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// unwritten are the newer fields that need no row, with the reasons. A reason also holds for the fields below.
var unwritten = map[string]string{
	"DeployRequest.CreatePaths":                   "a default; without the directory, the task fails with a message",
	"DeployRequest.Services.Restart.DelayGiven":   "an older leader has one rule for all delays",
	"DeployRequest.Services.Task.Attended":        "the leader sets it",
	"DeployRequest.Services.Task.Pin.Platforms":   "the leader sets it",
	"DeployRequest.Services.Task.Files.TaskUser":  "a default; version 0.1 has another one",
	"DeployRequest.Services.Task.Files.TaskGroup": "a default; version 0.1 has another one",
	"DeployRequest.Services.Task.Files.Root":      "the default of version 0.1",
}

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

// testdata/fields.txt has the released fields, each with its first version. Any other field is new.
func TestEveryFieldHasARow(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	first, newest := make(map[string]string), ""
	for line := range strings.Lines(string(text)) {
		path, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		first[path], newest = version, max(newest, version)
	}
	for _, req := range []Versioned{&DeployRequest{}, &UpdateClusterRequest{}, &RemoveNodeRequest{}} {
		v := reflect.ValueOf(req).Elem()
		eachField(v, v.Type().Name(), func(path string) {
			if deploy, ok := req.(*DeployRequest); ok {
				deploy.Prune = true // Disabled has no other effect
			}
			needs := "0.1"
			for _, u := range req.Uses() {
				needs = max(needs, u.since)
			}
			switch since, released := first[path]; {
			case slices.ContainsFunc(SortedKeys(unwritten), func(p string) bool { return strings.HasPrefix(path+".", p+".") }):
			case !released && needs <= newest:
				t.Errorf("%s is new, and older nodes would drop it: add a row to the table in versions.go", path)
			case released && needs != since:
				t.Errorf("%s came with version %s, but the table says %s", path, since, needs)
			}
		})
	}
}

// A leader of 0.4 checks the keys of its own version, but drops those of 0.5 unseen.
func TestUsesUnknownToAManager(t *testing.T) {
	today := &Node{Hostname: "new", Role: RoleManager, Info: NodeInfo{}.WithFeatures()}
	older := &Node{Hostname: "old", Role: RoleManager, Info: NodeInfo{}.WithFeatures()}
	older.Info.Features = slices.DeleteFunc(slices.Clone(older.Info.Features), func(f NodeFeature) bool { return f == FeatureOutliers })
	uses := (&DeployRequest{Message: "hello", Services: []ServiceSpec{{Name: "web", Balance: Balance{KeepOutliers: true}}}}).Uses()
	if unknown := uses.UnknownTo([]*Node{today}); len(unknown) != 0 {
		t.Errorf("today's manager does not know %s", unknown[0].name)
	}
	if unknown := uses.UnknownTo([]*Node{today, older}); len(unknown) != 1 || unknown[0].name != "`x-orch.eject`" {
		t.Errorf("the older manager does not know %d uses, want only eject", len(unknown))
	}
}

func TestRefusalsNameKeysAndNodes(t *testing.T) {
	old := NodeInfo{FrontDoor: true, NetworkModes: true}
	node := func(name string, role Role, state NodeState, info NodeInfo) *Node {
		return &Node{Hostname: name, Role: role, State: state, Info: info}
	}
	nodes := []*Node{
		node("new", RoleManager, NodeReady, NodeInfo{}.WithFeatures()), node("manager", RoleManager, NodeDown, old),
		node("near", RoleWorker, NodeReady, old), node("far", RoleWorker, NodeReady, old), node("down", RoleWorker, NodeDown, old),
		node("oldest", RoleWorker, NodeReady, NodeInfo{}), node("oldest, down", RoleWorker, NodeDown, NodeInfo{}),
	}
	req := &DeployRequest{Message: "hello", Services: []ServiceSpec{
		{Name: "plain"},
		{Name: "db", Backups: []BackupPolicy{{}}, Placement: Placement{Constraints: []Constraint{{"node.hostname", OpEqual, "near"}}}},
		{Name: "web", HTTP: []HTTPRoute{{}}, Canary: &Canary{}, Task: TaskSpec{NetworkMode: NetworkHost}},
	}}
	want := "`--message` needs orch 0.3: upgrade manager first\n" +
		"service db: `x-orch.backup` needs orch 0.3: upgrade manager, near first\n" +
		"service web: a host name needs orch 0.2: upgrade oldest first\n" +
		"service web: `x-orch.canary` needs orch 0.3: upgrade down, far, manager, near, oldest, oldest, down first"
	if err := req.Uses().Check(nodes); CodeOf(err) != CodeConflict || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
	if err := req.Uses().Check(nodes[:1]); err != nil {
		t.Error(err)
	}
	web := req.Services[2]
	web.Task.Image = "next"
	if uses := web.UsesSince(&req.Services[2]); len(uses) > 0 {
		t.Errorf("another image uses %s anew", uses[0].name)
	}
}

func TestManualHasTheTable(t *testing.T) {
	manual, err := os.ReadFile("../../docs/guides/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	described := map[Format]bool{}
	for _, a := range slices.Backward(additions) {
		if described[a.format] = true; a.format != 0 {
			fmt.Fprintf(&table, "| %s | %d | %s |\n", a.name, a.format, a.since)
		}
	}
	if !strings.Contains(string(manual), "|---|---|---|\n"+table.String()+"\n") {
		t.Errorf("the table under Going back must have these rows:\n%s", &table)
	}
	for f := FormatFirst + 1; f <= NewestFormat; f++ {
		if !described[f] {
			t.Errorf("format %d has no row", f)
		}
	}
}
