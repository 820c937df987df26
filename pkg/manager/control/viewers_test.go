package control

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// withPasswords has a password in each place that takes one. They all begin with "hunter2".
const withPasswords = `
services:
  db:
    image: app:1
    environment: {MARIADB_PASSWORD: hunter2-variable-$N, DSN: "mysql://app:hunter2-url-$N@db", PLAIN: hunter2-unnamed-$N}
    entrypoint: [start, "-xhunter2-variable-$N"]
    command: [redis-server, --requirepass, hunter2-command-$N]
    healthcheck: {test: [CMD, check, "-x${ROOT_PASSWORD}"]}
    post_start: [{command: "login ${ROOT_PASSWORD}", environment: {A: hunter2-hook-$N}}]
    labels: {basicauth: hunter2-label-$N, note: "uses hunter2-secret-$N"}
    annotations: {token: hunter2-annotation-$N}
    logging: {driver: splunk, options: {splunk-token: hunter2-logging-$N}}
    volumes: ["media:/media", "data:/data"]
    secrets: [key]
    configs: [ini]
    x-orch: {http: {host: shop.internal, port: 80, request_headers: {X-Login: hunter2-header-$N}}}
volumes:
  media: {driver_opts: {type: cifs, device: //nas.invalid/media, o: "username=shop,password=hunter2-share"}}
  data: {}
secrets: {key: {environment: CONTENT}}
configs: {ini: {content: "login ${ROOT_PASSWORD}"}}`

// deployPasswords commits two releases of withPasswords, and a failed task that has printed a password.
func (s *site) deployPasswords(t *testing.T) {
	t.Helper()
	for _, n := range []string{"1", "2"} {
		env := map[string]string{"N": n, "ROOT_PASSWORD": "hunter2-root-" + n, "CONTENT": "hunter2-secret-" + n}
		project := must(compose.Load(t.Context(), "shop", []compose.Source{{Name: "-", Content: []byte(withPasswords)}}, compose.Options{WorkingDir: "/", Env: env}))
		project.Services[0].Backups = []api.BackupPolicy{{
			Volume: "shop_data", Store: "vault", Every: time.Hour, Keep: time.Hour,
			Dump: &api.Dump{Kind: api.DumpCustom, Command: []string{"dump", "--password=hunter2-dump-" + n}, Load: []string{"load"}},
		}}
		req := &api.DeployRequest{Stack: "shop", Services: project.Services, Files: project.Files, Variables: project.Variables, Networks: []api.NetworkSpec{{Name: "shop_default"}}}
		input := change.Input{Snapshot: s.Replica.Snapshot(), Now: time.Now(), NewID: newID, Checks: feature.List{s.feature("releases")}.Checks()}
		must(s.Replica.Commit(deadline(t), must(change.Make(input, change.Deploy{DeployRequest: req})).Changes))
	}
	db := s.Replica.Snapshot().ServiceByName("shop_db")
	task := &api.Task{ID: "t1", ServiceID: db.ID, ServiceName: "shop_db", Stack: "shop", Slot: 1, NodeID: s.Node, Spec: db.Previous.Task, Desired: api.DesiredRun}
	task.Status = api.TaskStatus{State: api.TaskFailed, Message: "exit code 1: cannot log in with hunter2-variable-1"}
	task.Note(time.Now(), task.Status.Message)
	must(s.Replica.Commit(deadline(t), []api.Change{{Task: task}}))
}

func (s *site) feature(name string) feature.Feature {
	return s.Features[slices.IndexFunc(s.Features, func(f feature.Feature) bool { return f.Name == name })]
}

var plantedPassword = regexp.MustCompile(`hunter2-[a-z]+`)

// passwordsFor calls each procedure that is open to viewers, and returns the planted passwords in the answers.
func (s *site) passwordsFor(ctx context.Context, t *testing.T, c *rpc.Client, since api.Index) (found []string) {
	t.Helper()
	requests := []map[string]any{
		{"problems": true, "plan": true},
		{"stack": "shop", "check": true, "name": "shop_db", "volume": "shop_data", "class": api.ClassConfig, "file": "shop_ini"},
		{"service": "shop_db", "services": []string{"shop_db"}, "name": "shop_db.1", "class": api.ClassSecret, "file": "shop_key"},
	}
	isOpen := func(p api.Procedure) bool {
		return p.By != api.ByNode && (p.Access == api.AccessViewer || p.Access == api.AccessKnown || p.Access == api.AccessAnyone)
	}
	for _, procedure := range procedures(isOpen) {
		for _, request := range requests {
			request["after"] = since
			answer, _ := answerOf(ctx, c, procedure, request, map[string]int{api.CallEvents.Path: 2}[procedure]) // the first message has no events
			if ctx.Err() != nil {
				t.Fatalf("%s does not answer", procedure)
			}
			var file struct{ Data string }
			_ = json.NewDecoder(bytes.NewReader(answer)).Decode(&file)
			content, _ := base64.StdEncoding.DecodeString(file.Data)
			found = append(found, plantedPassword.FindAllString(string(answer)+string(content), -1)...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(found)))
}

func TestViewerGetsNoPassword(t *testing.T) {
	s := newSite(t)
	user := func(req api.AddUserRequest) *rpc.Client { return s.client(must(s.addUser(t, req))).Client }
	admin, viewer := user(api.AddUserRequest{Name: "ada", Role: api.UserAdmin}), user(api.AddUserRequest{Name: "vera", Role: api.UserViewer})
	stranger := user(api.AddUserRequest{Name: "ci", Role: api.UserDeployer, Scope: &api.Scope{Stacks: []string{"blog"}}})
	since := s.Replica.Index()
	s.deployPasswords(t)

	for who, found := range map[string][]string{
		"a viewer":                     s.passwordsFor(deadline(t), t, viewer, since),
		"a viewer with --stale":        s.passwordsFor(rpc.WithRead(deadline(t), api.ReadStale), t, viewer, since),
		"the web UI":                   s.passwordsFor(rpc.WithoutPasswords(deadline(t)), t, admin, since),
		"the deployer of other stacks": s.passwordsFor(rpc.WithoutPasswords(deadline(t)), t, stranger, since),
	} {
		if len(found) > 0 {
			t.Errorf("%s gets %q", who, found)
		}
	}
	// This shows that the calls reach all passwords, and that the viewers' calls have left the state as it was.
	planted := append(plantedPassword.FindAllString(withPasswords, -1), "hunter2-dump", "hunter2-root")
	if diff := cmp.Diff(slices.Compact(slices.Sorted(slices.Values(planted))), s.passwordsFor(deadline(t), t, admin, since)); diff != "" {
		t.Errorf("an admin gets (-want +got):\n%s", diff)
	}
}

// A client reads as a viewer, and writes as an admin.
func TestHiddenValueIsNotStored(t *testing.T) {
	s := newSite(t)
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	s.deployPasswords(t)
	read := must(rpc.Do(rpc.WithoutPasswords(deadline(t)), admin, api.CallServices, &api.ServicesRequest{Services: []string{"shop_db"}})).Services[0]
	stored := s.Replica.Snapshot().ServiceByName("shop_db")
	_, err := s.Manager.Plan(t.Context(), s.Replica.Snapshot(), change.SetService{SetServiceRequest: &api.SetServiceRequest{Service: read.ID, Was: &stored.Spec, Spec: read.Spec}})
	refusedWith(t, "the service", err, "has the value (hidden)")

	config := must(rpc.Do(rpc.WithoutPasswords(deadline(t)), admin, api.CallFile, &api.FileRequest{Class: api.ClassConfig, File: "shop_ini"}))
	_, err = rpc.Do(deadline(t), admin, api.CallCreateFile, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassConfig, Name: "copy", Data: config.Data}})
	refusedWith(t, "the config", err, "has the content (hidden)")
}
