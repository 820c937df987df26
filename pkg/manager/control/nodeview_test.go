package control

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

var update = flag.Bool("update", false, "write the golden files again")

// plantedList is the list that all planted rules refer to. No state may refer to a missing one.
const plantedList = "office"

// plantedTexts are the text values in a state, by TYPE.FIELD.
type plantedTexts map[string][][]byte

// plant fills in every empty text field of v, and records all texts. Empty lists and maps, and
// nil pointers, get one element.
func (p plantedTexts) plant(v reflect.Value, field string) {
	switch {
	case v.Type() == reflect.TypeFor[string](), v.Type() == reflect.TypeFor[[]byte]():
		if v.Len() == 0 {
			v.Set(reflect.ValueOf("planted " + field + ".").Convert(v.Type()))
		}
		p[field] = append(p[field], slices.Clone(v.Convert(reflect.TypeFor[[]byte]()).Bytes()))
	case v.Type() == reflect.TypeFor[api.ListName]():
		v.SetString(plantedList)
	case v.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		p.plant(v.Elem(), field)
	case v.Kind() == reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		for i := range v.Len() {
			p.plant(v.Index(i), field)
		}
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		p.plant(key, field)
		p.plant(value, field)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			nested := f.Type == reflect.SliceOf(v.Type()) || f.Type == reflect.PointerTo(v.Type()) // would never end
			if f.IsExported() && !nested {
				p.plant(v.Field(i), v.Type().Name()+"."+f.Name)
			}
		}
	}
}

// planting returns the object with all text fields filled in.
func planting[T any](p plantedTexts, object *T) *T {
	p.plant(reflect.ValueOf(object).Elem(), "")
	return object
}

// in reports whether a text contains a value of the field.
func (p plantedTexts) in(text []byte, field string) bool {
	return slices.ContainsFunc(p[field], func(value []byte) bool {
		return len(value) >= 8 && (bytes.Contains(text, value) || bytes.Contains(text, []byte(base64.StdEncoding.EncodeToString(value))))
	})
}

// answerOf returns a procedure's answer or error, or the first messages of a stream.
func answerOf(ctx context.Context, c *rpc.Client, procedure string, request any, messages int) (answer []byte, err error) {
	switch procedure {
	case api.CallEvents.Path, api.CallServiceLogs.Path, api.CallStackLogs.Path, api.CallWatchStack.Path, api.CallStreamState.Path, api.CallDoorSecrets.Path,
		api.CallWatchTransfer.Path, api.CallBackUpVolume.Path, api.CallVerifyBackup.Path, api.CallCapture.Path:
		err = rpc.Follow(ctx, c, api.StreamCall[any, json.RawMessage]{Path: procedure}, &request, func(m *json.RawMessage) error {
			answer = append(answer, *m...)
			if messages--; messages <= 0 {
				return io.EOF
			}
			return nil
		})
		if err == io.EOF {
			err = nil
		}
	case api.CallBackup.Path:
		content, failed := rpc.Download(ctx, c, api.DownloadCall[any]{Path: procedure}, &request)
		if err = failed; err == nil {
			defer content.Close()
			answer, err = io.ReadAll(content)
		}
	default:
		res, failed := rpc.Do(ctx, c, api.UnaryCall[any, json.RawMessage]{Path: procedure}, &request)
		if err = failed; err == nil {
			answer = *res
		}
	}
	return fmt.Appendf(answer, "%v", err), err
}

// The test fills in every text field of the state, and searches all answers of a manager, and
// its log, for the values. testdata/seen.txt lists who sees which field. A new field needs a
// line there.
func TestWhoSeesWhat(t *testing.T) {
	s := newSite(t)
	owner, other := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	viewer := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))).Client
	for _, n := range api.Sorted(s.Replica.Snapshot().Nodes) { // the planted state has the additions of this release
		upgraded := *n
		upgraded.Info.Protocol = api.ThisProtocol
		must(s.Replica.Commit(deadline(t), []api.Change{{Node: &upgraded}}))
	}
	before, values, cluster := s.Replica.Index(), make(plantedTexts), *s.Replica.Snapshot().Cluster
	web := planting(values, &api.Service{ID: "web", Spec: api.ServiceSpec{Name: "blog_web", Mode: api.ModeReplicated}})
	web.Spec.PreStartStep = nil // any change would remove a step without its service; Previous keeps the field
	must(s.Replica.Commit(deadline(t), []api.Change{
		{Cluster: planting(values, &cluster)},
		{Record: &api.Record{Kind: api.ListKind, ID: plantedList, Value: json.RawMessage("{}")}},
		{Node: planting(values, &api.Node{ID: "n1", Hostname: "other-node", Role: api.RoleWorker, Info: api.NodeInfo{Protocol: api.ThisProtocol}})},
		{Network: planting(values, &api.Network{ID: "net"})},
		{Service: web},
		{File: planting(values, &api.File{ID: "f1", Class: api.ClassSecret, Name: "secret-file"})},
		{Task: planting(values, &api.Task{
			ID: "t1", ServiceID: "web", ServiceName: "blog_web", Slot: 1, NodeID: owner.node.ID, Status: api.TaskStatus{State: api.TaskRunning},
			Spec: api.TaskSpec{Files: []api.FileRef{{Class: api.ClassSecret, ID: "f1"}}},
		})},
	}))

	forNodes := procedures(func(p api.Procedure) bool {
		return p.By != api.ByNode && (p.Access == api.AccessMember || p.Access == api.AccessKnown)
	})
	forViewers := procedures(func(p api.Procedure) bool { return p.By != api.ByNode && p.Access == api.AccessViewer })
	seen := make(map[string][]string)
	note := func(who string, told []byte) {
		for field := range values {
			if values.in(told, field) {
				seen[field] = append(seen[field], who)
			}
		}
	}
	for _, who := range []struct {
		name       string
		client     *rpc.Client
		procedures []string
		node       api.NodeID
	}{{"nodes", other.client, forNodes, other.node.ID}, {"task's-node", owner.client, forNodes, owner.node.ID}, {"viewers", viewer, forViewers, ""}} {
		var all []byte
		for _, procedure := range who.procedures {
			for _, name := range []string{"blog_web", "other-node", "blog_web.1"} {
				ctx := deadline(t)
				answer, _ := answerOf(ctx, who.client, procedure, map[string]any{
					"node": who.node, "task": "t1", "prepare": true, "plan": true, "after": before,
					"class": api.ClassSecret, "file": "f1", "name": name, "stack": "", "image": "i",
				}, map[string]int{api.CallEvents.Path: 2}[procedure]) // the first message has no events
				if ctx.Err() != nil {
					t.Fatalf("%s does not answer %s", procedure, who.name)
				}
				all = append(all, answer...)
			}
		}
		note(who.name, all)
	}
	note("log", []byte(s.log.String()))
	var got strings.Builder
	for _, field := range api.SortedKeys(values) {
		if len(seen[field]) == 0 {
			seen[field] = []string{"nobody"}
		}
		fmt.Fprintln(&got, field, strings.Join(seen[field], " "))
	}
	if *update {
		if err := os.WriteFile("testdata/seen.txt", []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(string(must(os.ReadFile("testdata/seen.txt"))), got.String()); diff != "" {
		t.Errorf("who sees what (-want +got); go test -update writes the file again:\n%s", diff)
	}
}
