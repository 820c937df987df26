package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

const planted = "planted-94cd"

// Users create, list and remove secrets and configs. They never see a secret's content.
func TestFileCalls(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	for _, class := range []api.FileClass{api.ClassSecret, api.ClassConfig} {
		spec := api.FileSpec{Class: class, Name: "key", Data: []byte(planted)}
		made, err := s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: spec})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: spec}); api.CodeOf(err) != api.CodeConflict {
			t.Errorf("made again: %v", err)
		}
		if _, err := s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: api.FileSpec{Class: class, Name: "void"}}); api.CodeOf(err) != api.CodeInvalid {
			t.Errorf("created empty: %v", err)
		}
		got := must(s.Resources.File(ctx, &api.FileRequest{Class: class, File: string(made.ID[:8])}))
		if shown := string(got.Data) == planted; shown != (class == api.ClassConfig) || got.Size != len(planted) {
			t.Errorf("%s: content %q, %d bytes", class, got.Data, got.Size)
		}
		if text := string(must(json.Marshal(must(s.Resources.Files(ctx, &api.FilesRequest{Class: class}))))); strings.Contains(text, planted) {
			t.Errorf("a list shows what is in a %s", class)
		}
	}
	file := s.Replica.Snapshot().FileByName(api.ClassSecret, "key")
	svc := &api.Service{ID: "s", Spec: spec("blog_web")}
	svc.Spec.Task.Files = []api.FileRef{{Class: api.ClassSecret, Name: "key", ID: file.ID, Target: "/key"}}
	must(s.Replica.Commit(ctx, []api.Change{{Service: svc}}))
	_, err := s.Resources.RemoveFile(ctx, &api.FileRequest{Class: api.ClassSecret, File: "key"})
	if api.CodeOf(err) != api.CodeConflict || !strings.Contains(err.Error(), "in use by blog_web") {
		t.Errorf("removed while it is used: %v", err)
	}
	must(s.Resources.RemoveFile(ctx, &api.FileRequest{Class: api.ClassConfig, File: "key"}))
	if _, err := s.Resources.RemoveFile(ctx, &api.FileRequest{Class: api.ClassConfig, File: "key"}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("removed twice: %v", err)
	}
	if strings.Contains(s.log.String(), planted) {
		t.Error("the log has the secret")
	}
}

// A node gets the files of its own tasks while they run, and no others.
func TestOnlyTheNodeOfATaskGetsItsFiles(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	mine, other := s.member(t, api.RoleWorker), s.member(t, api.RoleManager)
	file := &api.File{ID: "f1", Class: api.ClassSecret, Name: "key", Data: []byte(planted)}
	task := &api.Task{ID: "t1", ServiceID: "s", ServiceName: "blog_web", Slot: 1, NodeID: mine.node.ID, Desired: api.DesiredRun,
		Status: api.TaskStatus{State: api.TaskAssigned}, Spec: api.TaskSpec{Files: []api.FileRef{{ID: "f1"}}}}
	must(s.Replica.Commit(ctx, []api.Change{{File: file}, {Task: task}}))

	ask := func(node *joiner, id api.TaskID) (*api.TaskFiles, error) {
		return rpc.Do(ctx, node.client, api.CallTaskFiles, &api.TaskFilesRequest{Task: id})
	}
	if got, err := ask(mine, "t1"); err != nil || len(got.Files) != 1 || string(got.Files[0].Data) != planted {
		t.Errorf("its own node: %v, %v", got, err)
	}
	for name, get := range map[string]func() error{
		"another node": func() error { _, err := ask(other, "t1"); return err },
		"a caller that is not a node": func() error {
			_, err := s.Resources.TaskFiles(ctx, &api.TaskFilesRequest{Task: "t1"})
			return err
		},
		"a task that ended": func() error {
			ended := *s.Replica.Snapshot().Tasks["t1"]
			ended.Status = api.TaskStatus{State: api.TaskComplete}
			must(s.Replica.Commit(ctx, []api.Change{{Task: &ended}}))
			_, err := ask(mine, "t1")
			return err
		},
	} {
		if err := get(); api.CodeOf(err) != api.CodeDenied || strings.Contains(fmt.Sprint(err), planted) {
			t.Errorf("%s: %v", name, err)
		}
		running := *s.Replica.Snapshot().Tasks["t1"]
		running.Status = api.TaskStatus{State: api.TaskRunning}
		must(s.Replica.Commit(ctx, []api.Change{{Task: &running}}))
	}
	if _, err := ask(mine, "t2"); api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("a task that the manager does not know (yet): %v", err)
	}
	view := string(must(json.Marshal(fullView(mine.node.ID, s.Replica.Snapshot()))))
	if strings.Contains(view, planted) || strings.Contains(view, "cGxhbnRlZC05NGNk") {
		t.Error("a node's view has a secret")
	}
}

// An added file replaces the file with the same target.
func TestUpdateOfFiles(t *testing.T) {
	s := newSite(t)
	ctx := t.Context()
	for _, name := range []string{"old", "new"} {
		must(s.Resources.CreateFile(ctx, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: name, Data: []byte(name)}}))
	}
	must(s.Replica.Commit(ctx, []api.Change{{Service: &api.Service{ID: "s", Spec: spec("blog_web")}}}))
	ref := func(name string) []api.FileRef {
		return []api.FileRef{{Class: api.ClassSecret, Name: name, Target: "/run/secrets/password", Mode: 0o444}}
	}
	has := func() string {
		snap, names := s.Replica.Snapshot(), ""
		for _, f := range snap.Services["s"].Spec.Task.Files {
			names += string(snap.Files[f.ID].Data) + " "
		}
		return names
	}
	for _, step := range []struct {
		req  api.UpdateRequest
		want string
		code api.Code
	}{
		{api.UpdateRequest{AddFiles: ref("old")}, "old ", ""},
		{api.UpdateRequest{AddFiles: ref("new")}, "new ", ""},
		{api.UpdateRequest{AddFiles: ref("nowhere")}, "new ", api.CodeNotFound},
		{api.UpdateRequest{RemoveFiles: ref("old")}, "new ", api.CodeInvalid},
		{api.UpdateRequest{RemoveFiles: ref("new")}, "", ""},
	} {
		step.req.Service = "blog_web"
		_, err := s.Services.Update(ctx, &step.req)
		if err != nil != (step.code != "") || err != nil && api.CodeOf(err) != step.code || has() != step.want {
			t.Errorf("%+v: %v; it has %q, want %q", step.req, err, has(), step.want)
		}
	}
	// A rollback to a spec whose secret was removed.
	must(s.Services.Update(ctx, &api.UpdateRequest{Service: "blog_web", AddFiles: ref("old")}))
	settled := *s.Replica.Snapshot().Services["s"]
	settled.Update = nil // the update is over, and can be rolled back to
	must(s.Replica.Commit(ctx, []api.Change{{Service: &settled}}))
	must(s.Services.Update(ctx, &api.UpdateRequest{Service: "blog_web", AddFiles: ref("new")}))
	must(s.Resources.RemoveFile(ctx, &api.FileRequest{Class: api.ClassSecret, File: "old"}))
	if _, err := s.Services.Steer(ctx, &api.SteerRequest{Service: "blog_web", Action: api.SteerRollback}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("rollback to a removed secret: %v", err)
	}
}

// A removed secret does not stay in a manager's memory.
func TestRemovedSecretIsReleased(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1)
	p := g.leader(t)
	create := &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "password", Data: []byte("x")}}
	must(rpc.Do(deadline(t), p.client, api.CallCreateFile, create))
	secret := weak.Make(p.Replica.Snapshot().FileByName(api.ClassSecret, "password"))
	if secret.Value() == nil {
		t.Fatal("there is no secret")
	}
	remove := &api.FileRequest{Class: api.ClassSecret, File: "password"}
	must(rpc.Do(deadline(t), p.client, api.CallRemoveFile, remove))
	until(t, "the secret is released", func() error {
		p.Replica.Forget(p.Replica.Index())
		runtime.GC()
		if secret.Value() != nil {
			return errors.New("it is still in memory")
		}
		return nil
	})
}
