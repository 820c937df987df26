package change

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// password returns a stack "blog" with one service, which has a secret with that content.
func password(content string) api.DeployRequest {
	web := spec("blog_web", 8080)
	web.Task.Files = []api.FileRef{{Class: api.ClassSecret, Name: "blog_password", Target: "/run/secrets/password", Mode: 0o444}}
	return api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web},
		Files: []api.FileSpec{{Class: api.ClassSecret, Name: "blog_password", Data: []byte(content)}}}
}

// Deploying new content creates a version, and services move to it. Deploying known content
// creates none.
func TestDeployMakesVersions(t *testing.T) {
	snap, newID := state(), ids()
	deploy := func(content string) (string, []string) {
		t.Helper()
		req := password(content)
		changes, actions, err := planDeploy(snap, &req, newID, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		snap = snap.With(changes)
		web := snap.ServiceByName("blog_web")
		ref := web.Spec.Task.Files[0]
		if got := string(snap.Files[ref.ID].Data); got != content {
			t.Errorf("the service has a secret of %q, want %q", got, content)
		}
		if req.Services[0].Task.Files[0].ID != "" {
			t.Error("the request was changed, although it may be planned again after a conflict")
		}
		return actions[0].Action, describe(changes)
	}
	for _, step := range []struct {
		content, action string
		changes         []string
	}{
		{"first", "updated", []string{"put file id1", "put service web"}},
		{"first", "unchanged", nil},
		{"second", "updated", []string{"put file id2", "put service web"}},
		{"first", "updated", []string{"put service web", "put file id1"}}, // touched, so that it cannot be removed at the same time
	} {
		action, changes := deploy(step.content)
		if action != step.action {
			t.Errorf("%s: the service is %s", step.content, action)
		}
		if diff := cmp.Diff(step.changes, changes); diff != "" {
			t.Errorf("%s: changes (-want +got):\n%s", step.content, diff)
		}
	}
}

func TestDeployOfFilesRefused(t *testing.T) {
	theirs := &api.File{ID: "f1", Class: api.ClassSecret, Name: "blog_password"}
	of := func(edit func(*api.DeployRequest)) api.DeployRequest {
		req := password("x")
		edit(&req)
		return req
	}
	for _, tt := range []struct {
		name string
		file *api.File
		req  api.DeployRequest
		err  string
	}{
		{"external and not there", nil, of(func(r *api.DeployRequest) { r.Files[0].External, r.Files[0].Data = true, nil }), "orch secret create blog_password FILE"},
		{"a user's", theirs, password("x"), "declare it external"},
		{"another stack's", &api.File{ID: "f1", Class: api.ClassSecret, Name: "blog_password", Stack: "shop"}, password("x"), `belongs to stack "shop"`},
		{"a config of that name is another thing", &api.File{ID: "f1", Class: api.ClassConfig, Name: "blog_password"}, password("x"), ""},
		{"external", theirs, of(func(r *api.DeployRequest) { r.Files[0].External, r.Files[0].Data = true, nil }), ""},
		{"too large", nil, password(strings.Repeat("x", 500<<10+1)), "at most 512000"},
		{"as large as possible", nil, password(strings.Repeat("x", 500<<10)), ""},
		{"empty", nil, password(""), ""},
		{"a long label", nil, of(func(r *api.DeployRequest) { r.Files[0].Labels = map[string]string{"k": strings.Repeat("x", 1<<20)} }), "secret blog_password: label"},
		{"not declared", nil, of(func(r *api.DeployRequest) { r.Files = nil }), "which the stack does not declare"},
		{"twice", nil, of(func(r *api.DeployRequest) { r.Files = append(r.Files, r.Files[0]) }), "is declared twice"},
		{"no path", nil, of(func(r *api.DeployRequest) { r.Services[0].Task.Files[0].Target = "../etc/passwd" }), "not the absolute path"},
		{"no mode", nil, of(func(r *api.DeployRequest) { r.Services[0].Task.Files[0].Mode = 0o4755 }), "at most 0777"},
	} {
		snap := state()
		if tt.file != nil {
			snap.Files = map[api.FileID]*api.File{tt.file.ID: tt.file}
		}
		err := tt.req.Validate()
		if err == nil {
			_, _, err = planDeploy(snap, &tt.req, ids(), time.Time{})
		}
		if tt.err == "" && err != nil || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%s: error %v, want %q", tt.name, err, tt.err)
		}
	}
}

// A stack takes over the files that have only its label: a deploy takes the declared ones, a removal all.
func TestStackAdoptsLabelledFiles(t *testing.T) {
	labelled := func(id api.FileID, name, stack string) api.Change {
		return api.Change{File: &api.File{
			Meta: api.Meta{Created: 1, Modified: 1}, ID: id, Class: api.ClassSecret, Name: name, Data: []byte("x"), Labels: map[string]string{stackLabel: stack},
		}}
	}
	snap := state().With([]api.Change{labelled("f1", "blog_password", "blog"), labelled("f2", "blog_other", "blog"), labelled("f3", "shop_key", "shop")})
	req := password("x")
	for _, tt := range []struct {
		name string
		edit Edit
		want map[api.FileID]string
	}{
		{"deploy", Deploy{DeployRequest: &req}, map[api.FileID]string{"f1": "blog", "f2": "", "f3": ""}},
		{"removal", RemoveStacks{&api.RemoveStacksRequest{Stacks: []string{"blog"}}}, map[api.FileID]string{"f1": "blog", "f2": "blog", "f3": ""}},
		{"removal of a stack without services", RemoveStacks{&api.RemoveStacksRequest{Stacks: []string{"shop"}}}, map[api.FileID]string{"f1": "", "f2": "", "f3": "shop"}},
	} {
		plan, err := Make(Input{Snapshot: snap, NewID: ids()}, tt.edit)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		stacks := make(map[api.FileID]string)
		for id, f := range plan.After().Files {
			stacks[id] = f.Stack
		}
		if diff := cmp.Diff(tt.want, stacks); diff != "" {
			t.Errorf("%s: stacks of the files (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestOnlyADeployAdoptsTheFilesOfASwarm(t *testing.T) {
	snap := state().With([]api.Change{{File: &api.File{
		Meta: api.Meta{Created: 1, Modified: 1}, ID: "f1", Class: api.ClassSecret, Name: "blog_password", Data: []byte("x"), Labels: map[string]string{LabelFormerStack: "blog"},
	}}})
	req := password("x")
	for want, edit := range map[string]Edit{"blog": Deploy{DeployRequest: &req}, "": RemoveStacks{&api.RemoveStacksRequest{Stacks: []string{"blog"}}}} {
		plan, err := Make(Input{Snapshot: snap, NewID: ids()}, edit)
		if err != nil {
			t.Fatalf("%T: %v", edit, err)
		}
		if files := plan.After().Files; len(files) != 1 || files["f1"].Stack != want {
			t.Errorf("%T: got %v of the stack %q, want one of %q", edit, files, files["f1"].Stack, want)
		}
		const stays = "secret blog_password came from Docker Swarm, and stays: `orch secret rm blog_password` removes it"
		if warned := slices.Contains(plan.warnings, stays); warned != (want == "") {
			t.Errorf("%T: the warnings are %q", edit, plan.warnings)
		}
	}
}
