package deployers

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
)

var digest = "sha256:" + strings.Repeat("a", 64)

func specOf(name string) api.ServiceSpec {
	return api.ServiceSpec{Name: name, Mode: api.ModeReplicated, Replicas: 1, Task: api.TaskSpec{Image: "nginx"}}
}

// state has the deployer's stack shop, in which an admin has deployed shop_agent, and the stacks blog and shop_eu.
// The ID of a service is its name, and that of its task has the prefix "t-".
func state() *api.Snapshot {
	blog, agent, private := specOf("blog_web"), specOf("shop_agent"), specOf("shop_private")
	blog.Alias, blog.Networks = "web", []string{"blog_default"}
	blog.Ports = []api.Port{{Published: 8080, Target: 80, Protocol: api.TCP}}
	blog.HTTP = []api.HTTPRoute{{Host: "blog.example.com", ForwardAuth: &api.ForwardAuth{URL: "http://sso"}}, {Host: "*.pages.example.com"}}
	blog.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "blog_data"}, {Type: api.MountVolume, Source: "shop_lent"}}
	agent.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: "/", Target: "/host"}}
	private.Task.Image, private.Task.RegistryAuth = "registry.example.com/shop:1", &api.RegistryAuth{Token: "admin's"}
	changes := []api.Change{
		{Cluster: &api.Cluster{Users: []api.User{{Name: "eu", Scope: &api.Scope{Stacks: []string{"shop-eu"}}}}}},
		{Network: &api.Network{ID: "n", Name: "blog_default", Stack: "blog"}},
		{File: &api.File{ID: "f", Class: api.ClassSecret, Name: "blog_key", Stack: "blog"}},
		{File: &api.File{ID: "g", Class: api.ClassSecret, Name: "shop_admins"}},
	}
	for _, s := range []api.ServiceSpec{blog, agent, private, specOf("shop_web"), specOf("shop_eu_web")} {
		id, stack := api.ServiceID(s.Name), s.Name[:strings.LastIndex(s.Name, "_")]
		changes = append(changes, api.Change{Service: &api.Service{ID: id, Stack: stack, Spec: s}},
			api.Change{Task: &api.Task{ID: api.TaskID("t-" + id), ServiceID: id, ServiceName: s.Name, Stack: stack, Slot: 1, Spec: s.Task}})
	}
	return (&api.Snapshot{}).With(changes)
}

func judgeWith(grants ...api.Grant) *judge {
	return newJudge(&api.User{Name: "ci", Role: api.UserDeployer, Scope: &api.Scope{Stacks: []string{"shop"}, Grants: grants}}, state())
}

// refused has the procedures that other users may call, and deployers may not.
const refused = `
	ClusterSettings UpdateCluster RotateGossipKey UnlockKey Backup BackupKey Authority RotateAuthority FinishRotation
	Users AddUser UpdateUser RemoveUser UILink Admit JoinTokens RotateToken Nodes UpdateNode RemoveNode BreakIn EndBreakIn Rebalance
	RetryCertificate ReplaceCertificates CertificateReplacement CreateNetwork RemoveNetwork CreateFile RemoveFile PruneImages Builder DockerChange
	Volumes ForgetVolume RemoveVolume Unmirror ExpireBackups VolumeBackups BackUpVolume VerifyBackup CancelCall StartTransfer WatchTransfer CancelTransfer
	Stores CreateStore UpdateStore StoreKey RemoveStore NotifyTargets AddNotify RemoveNotify TestNotify
	Addresses AddAddress RemoveAddress MoveAddress Diagnose Bypassed NetFrontends NetDrops NetFlows NetTrace Usage History
	Block Blocks SetList RemoveList List Capture RiskOverride PlanReboots Reboot`

// A new procedure for users fails this test. Add it to refused, or give it a rule in procedures.go.
func TestEveryProcedureHasAVerdict(t *testing.T) {
	for procedure, row := range api.Procedures {
		forUsers := slices.Contains([]api.Access{api.AccessAdmin, api.AccessViewer, api.AccessKnown, api.AccessAnyone}, row.Access)
		want := forUsers && !slices.Contains(strings.Fields(refused), path.Base(procedure))
		if _, err := limit(nil, judgeWith().user, procedure); (err == nil) != want {
			t.Errorf("%s needs exactly one verdict: a rule, or a place in refused", procedure)
		}
	}
}

func TestRequests(t *testing.T) {
	const ok, denied, unknown = api.Code(""), api.CodeDenied, api.CodeNotFound
	bound := specOf("shop_web")
	bound.Task.Mounts = []api.Mount{{Type: api.MountBind, Source: "/"}}
	exec := &api.Exec{Command: []string{"sh"}}
	runOf := func(stack string, spec api.ServiceSpec) *api.AttachRequest {
		return &api.AttachRequest{Run: &api.Run{File: &api.DeployRequest{Stack: stack, Services: []api.ServiceSpec{spec}}}}
	}
	for i, tc := range []struct {
		path string
		req  any
		want api.Code
	}{
		{api.CallAttach.Path, &api.AttachRequest{Task: "web", Exec: exec}, ok},
		{api.CallAttach.Path, &api.AttachRequest{Task: "shop_web", Exec: &api.Exec{Privileged: true}}, denied},
		{api.CallAttach.Path, &api.AttachRequest{Task: "shop_agent", Exec: exec}, denied},
		{api.CallAttach.Path, &api.AttachRequest{Task: "shop_agent.1", Copy: &api.Copy{}}, denied},
		{api.CallAttach.Path, &api.AttachRequest{Task: "shop_agent", Run: &api.Run{}}, denied},
		{api.CallAttach.Path, &api.AttachRequest{Task: "t-blog_web", Exec: exec}, unknown},
		{api.CallAttach.Path, runOf("shop", specOf("shop_new")), ok},
		{api.CallAttach.Path, runOf("shop", bound), denied},
		{api.CallAttach.Path, runOf("blog", specOf("blog_web")), denied},
		{api.CallRunJob.Path, &api.JobRequest{Job: "blog_web"}, unknown},
		{api.CallStopJob.Path, &api.JobRequest{Job: "blog_web"}, unknown},
		{api.CallSetService.Path, &api.SetServiceRequest{Service: "shop_web", Spec: specOf("shop_web")}, ok},
		{api.CallSetService.Path, &api.SetServiceRequest{Service: "shop_web", Spec: bound}, denied},
		{api.CallSetService.Path, &api.SetServiceRequest{Spec: specOf("shop_new")}, denied},
		{api.CallUpdate.Path, &api.UpdateRequest{Service: "shop_private", Image: "registry.example.com/shop:2"}, ok},
		{api.CallUpdate.Path, &api.UpdateRequest{Service: "shop_private", Image: "registry.example.com/blog:2"}, denied},
		{api.CallUpdate.Path, &api.UpdateRequest{Service: "shop_eu_web"}, unknown},
		{api.CallScale.Path, &api.ScaleRequest{Replicas: map[string]int{"blog_web": 0}}, unknown},
		{api.CallSteer.Path, &api.SteerRequest{Service: "blog_web"}, unknown},
		{api.CallRestart.Path, &api.RestartRequest{Names: []string{"blog_web.1"}}, unknown},
		{api.CallRemoveServices.Path, &api.RemoveServicesRequest{Services: []string{"shop_web", "blog_web"}}, unknown},
		{api.CallRemoveStacks.Path, &api.RemoveStacksRequest{Stacks: []string{"shop", "shop_eu"}}, denied},
		{api.CallPlan.Path, &api.PlanRequest{UpdateNodes: []api.UpdateNodeRequest{{}}}, denied},
		{api.CallPlan.Path, &api.PlanRequest{Deploy: &api.DeployRequest{Stack: "blog"}}, denied},
		{api.CallPlan.Path, &api.PlanRequest{SetService: &api.SetServiceRequest{Service: "blog_web"}}, denied},
		{api.CallPlan.Path, &api.PlanRequest{Steer: &api.SteerRequest{Service: "blog_web"}}, unknown},
		{api.CallPlan.Path, &api.PlanRequest{RemoveStacks: &api.RemoveStacksRequest{Stacks: []string{"blog"}}}, denied},
		{api.CallWatchStack.Path, &api.StackRequest{}, ok}, // as `orch service scale` waits
		{api.CallWatchStack.Path, &api.StackRequest{Stack: "blog"}, denied},
		{api.CallStackLogs.Path, &api.StackLogsRequest{Stack: "blog"}, denied},
		{api.CallServiceLogs.Path, &api.ServiceLogsRequest{Service: "blog_web"}, unknown},
		{api.CallWhy.Path, &api.WhyRequest{Name: "blog_web"}, unknown},
		{api.CallFile.Path, &api.FileRequest{Class: api.ClassSecret, File: "blog_key"}, unknown},
		{api.CallNetworks.Path, &api.NetworksRequest{Networks: []string{"blog_default"}}, unknown},
		{api.CallDiffReleases.Path, &api.ReleaseDiffRequest{Stack: "blog"}, denied},
		{api.CallRollBackStack.Path, &api.RollBackStackRequest{Stack: "blog"}, denied},
		{api.CallPlanRollBack.Path, &api.RollBackStackRequest{Stack: "blog"}, denied},
		{api.CallImageHolders.Path, &api.ImageRequest{ID: "blog-web"}, denied},
		{api.CallImageBuilt.Path, &api.BuiltImage{ID: "blog-web"}, denied},
		{api.CallImageBuilt.Path, &api.BuiltImage{ID: digest, Added: []string{"aaaa"}}, denied},
		{api.CallImageCommit.Path, &api.ImageCommit{Name: "shop-web"}, ok},
		{api.CallImageCommit.Path, &api.ImageCommit{Name: "nginx:next"}, denied},
	} {
		j, got := judgeWith(), ok
		if rules[tc.path].request(j, tc.req); j.err() != nil {
			got = api.CodeOf(j.err())
		}
		if got != tc.want {
			t.Errorf("case %d, %s: %v, want %q", i, tc.path, j.err(), tc.want)
		}
	}
}

func TestBuildClaimsOnlyOwnNames(t *testing.T) {
	j := judgeWith("image=ghcr.io/acme/shop")
	built := &api.BuiltImage{ID: digest, Added: []string{digest}, Names: []string{"shop-web", "nginx:next", "blog-web", "ghcr.io/acme/shop:2"}}
	rules[api.CallImageBuilt.Path].request(j, built)
	if diff := cmp.Diff([]string{"shop-web", "ghcr.io/acme/shop:2"}, built.Names); diff != "" || j.err() != nil {
		t.Errorf("%v (-want +got):\n%s", j.err(), diff)
	}
}

func TestResponsesHaveNoOtherStack(t *testing.T) {
	snap, both := state(), []string{"shop_web", "blog_web"}
	for procedure, res := range map[string]any{
		api.CallStacks.Path:   &api.StackList{Stacks: []api.StackEntry{{Name: "shop"}, {Name: "blog"}}},
		api.CallReleases.Path: &api.ReleaseList{Releases: []api.Release{{Stack: "shop"}, {Stack: "blog"}}},
		api.CallEvents.Path:   &api.Events{Events: []api.ClusterEvent{{Stack: "shop"}, {Stack: "blog"}, {Name: "blog"}}},
		api.CallRoutes.Path:   &api.RouteList{Routes: []api.RouteEntry{{Service: "shop_web"}, {Service: "blog_web"}}},
		api.CallTasks.Path:    &api.TaskList{Tasks: []api.TaskEntry{{Task: *snap.Tasks["t-shop_web"]}, {Task: *snap.Tasks["t-blog_web"]}}},
		api.CallFile.Path:     &api.FileEntry{UsedBy: both},
		api.CallFiles.Path:    &api.FileList{Files: []api.FileEntry{{Stack: "shop", UsedBy: both}, {Name: "blog"}}},
		api.CallNetworks.Path: &api.NetworkList{Networks: []api.NetworkEntry{{Network: api.Network{Stack: "shop"}, UsedBy: both}, {Network: *snap.Networks["n"]}}},
		api.CallInfo.Path:     &api.Info{Node: api.Node{Hostname: "shop", Info: api.NodeInfo{Volumes: []string{"blog_data"}}}},
		api.CallWatchStack.Path: &api.StackStatus{
			Services: []api.ServiceStatus{{Name: "shop_web"}, {Name: "blog_web"}, {Name: "blog_removed"}},
		},
		api.CallServices.Path: &api.ServiceList{
			Services: []api.ServiceEntry{{Service: *snap.Services["shop_web"]}, {Service: *snap.Services["blog_web"]}},
			Problems: []api.Problem{{Kind: api.KindService, Name: "blog_web"}},
		},
	} {
		rules[procedure].response(judgeWith(), res)
		if text, _ := json.Marshal(res); strings.Contains(string(text), "blog") || !strings.Contains(string(text), "shop") {
			t.Errorf("%s: %s", procedure, text)
		}
	}
}

func TestResult(t *testing.T) {
	for name, tc := range map[string]struct {
		service api.ServiceID
		edit    func(*api.ServiceSpec)
		want    []string
	}{
		"own service":                  {"shop_web", func(s *api.ServiceSpec) { s.Task.Image = "next" }, nil},
		"scale and restart an admin's": {"shop_agent", func(s *api.ServiceSpec) { s.Replicas, s.Task.Forced = 2, 1 }, nil},
		"new image with an admin's mount": {"shop_agent", func(s *api.ServiceSpec) { s.Task.Image = "next" },
			[]string{"service shop_agent: mount the node's path /"}},
		"another stack": {"blog_web", func(s *api.ServiceSpec) { s.Replicas = 0 }, []string{"change the service blog_web"}},
		"sidecar of another stack": {"shop_web", func(s *api.ServiceSpec) { s.Task.NetworkMode = api.NetworkOf("blog_web") },
			[]string{"service shop_web: share the network of the service blog_web"}},
	} {
		j := judgeWith()
		next := *j.snap.Services[tc.service]
		tc.edit(&next.Spec)
		j.result([]api.Change{{Service: &next}}, nil)
		if diff := cmp.Diff(tc.want, j.reasons); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

// A deploy of an unchanged file keeps the tasks of `docker stack deploy`, with their label.
func TestDeployOverDockersStack(t *testing.T) {
	for stack, allowed := range map[string]bool{"shop": true, "blog": false} {
		j, label := judgeWith(), labels{"com.docker.stack.namespace": stack}
		inFile := specOf("shop_web")
		inFile.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data"}}
		old := &api.Service{ID: "shop_web", Stack: "shop", Spec: inFile}
		old.Spec.Labels, old.Spec.Task.Labels = label, label
		old.Spec.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "shop_data", Target: "/data", Labels: label}}
		j.snap = j.snap.With([]api.Change{{Service: old}})
		next := &api.Service{ID: old.ID, Stack: "shop", Spec: inFile}
		next.Spec.Task = change.KeepTasks(old.Spec.Task, inFile.Task)
		if j.result([]api.Change{{Service: next}}, nil); (j.err() == nil) != allowed {
			t.Errorf("label of %s: %v", stack, j.err())
		}
	}
}

// A rollback takes over the secrets of `docker stack deploy`, also of services that it leaves as they are.
func TestTakingOverASecretNeedsAGrant(t *testing.T) {
	taken := api.Change{File: &api.File{ID: "g", Class: api.ClassSecret, Name: "shop_admins", Stack: "shop"}}
	removal := []api.Change{taken}
	for _, svc := range find.Services(state(), "shop") {
		removal = append(removal, api.Change{Service: svc, Delete: true})
	}
	for name, tc := range map[string]struct {
		j       *judge
		changes []api.Change
		allowed bool
	}{
		"no grant":             {judgeWith(), []api.Change{taken}, false},
		"a grant":              {judgeWith("secret=shop_admins"), []api.Change{taken}, true},
		"removal of the stack": {judgeWith(), removal, true},
	} {
		if tc.j.result(tc.changes, nil); (tc.j.err() == nil) != tc.allowed {
			t.Errorf("%s: %v", name, tc.j.err())
		}
	}
}

func TestMadeVolumes(t *testing.T) {
	node := &api.Node{Hostname: "n1", Info: api.NodeInfo{Volumes: []string{"shop_old"}}}
	made := func(v api.MadeVolume) *api.MadeVolumes {
		v.Name = "shop_old"
		return &api.MadeVolumes{Volumes: []api.MadeVolume{v}}
	}
	for name, tc := range map[string]struct {
		made *api.MadeVolumes
		want []api.Grant
	}{
		"of the stack":       {made(api.MadeVolume{Stack: "shop"}), nil},
		"of a removed stack": {made(api.MadeVolume{Stack: "gone"}), []api.Grant{"volume=shop_old"}},
		"with a node's path": {made(api.MadeVolume{Stack: "shop", Options: labels{"o": "bind", "device": "/etc"}}), []api.Grant{"path=/etc"}},
		"on a silent node":   {nil, []api.Grant{"volume=shop_old"}},
	} {
		j := judgeWith()
		j.volume("shop_old")
		if j.madeVolumes([]*api.Node{node}, map[api.NodeID]*api.MadeVolumes{node.ID: tc.made}); !slices.Equal(j.missing, tc.want) {
			t.Errorf("%s: needs %q, want %q", name, j.missing, tc.want)
		}
	}
}

func TestLaterStackDoesNotShareAVolume(t *testing.T) {
	first, later := specOf("a_web"), specOf("a_b_web")
	first.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "a_b_c"}}
	later.Task.Mounts = first.Task.Mounts
	snap := (&api.Snapshot{}).With([]api.Change{
		{Cluster: &api.Cluster{Users: []api.User{{Scope: &api.Scope{Stacks: []string{"a"}}}}}},
		{Service: &api.Service{ID: "s", Stack: "a", Spec: first}},
	})
	req := &api.DeployRequest{Stack: "a_b", Services: []api.ServiceSpec{later}}
	if got := collisions(snap, req); len(got) != 1 {
		t.Errorf("problems: %q", got)
	}
	if req.ExternalVolumes = []string{"a_b_c"}; collisions(snap, req) != nil {
		t.Error("an external volume is refused")
	}
}

func TestRefusalNamesTheGrants(t *testing.T) {
	d, j := newDraft(), judgeWith("path=/srv", "path=/etc:ro", "port=20-21", "host=*.example.com")
	d.task.Mounts = []api.Mount{{Type: api.MountBind, Source: "/srv/it's", Target: "/a"}, {Type: api.MountBind, Source: "/etc", Target: "/b"},
		{Type: api.MountBind, Source: "/srv", Target: "/c", ReadOnly: true}}
	d.publish(21)
	d.publish(22)
	d.route(api.HTTPRoute{Host: "blog.example.com"})
	j.deploy(d.DeployRequest)
	want := `user ci is limited to the stack shop, and may not:
  service shop_web: mount the node's path /srv/it's
  service shop_web: mount the node's path /etc
  service shop_web: publish port 22, which is reserved or in use
an admin can grant that: orch user update ci --grant-add 'path=/srv/it'\''s' --grant-add path=/etc --grant-add port=22`
	if diff := cmp.Diff(want, j.err().Error()); diff != "" {
		t.Error(diff)
	}
}

// The access log names only the service, and another stack may have had that name before.
func TestAccessLogBeginsWithTheService(t *testing.T) {
	j, created, later := judgeWith(), time.Unix(100, 0), time.Unix(200, 0)
	j.snap.Services["shop_web"].CreatedAt = created
	req := &api.ServiceLogsRequest{Service: "web", Access: true}
	req.Options.Resume = &api.LogResume{Tasks: map[api.TaskID]time.Time{"a": {}, "b": later}}
	j.serviceLogs(req)
	want := api.LogOptions{Since: created, Resume: &api.LogResume{Since: created, Tasks: map[api.TaskID]time.Time{"a": created, "b": later}}}
	if diff := cmp.Diff(want, req.Options); diff != "" || j.err() != nil {
		t.Errorf("%v (-want +got):\n%s", j.err(), diff)
	}
}

func TestLogsOfARemovedServiceNameTheCommand(t *testing.T) {
	j := judgeWith()
	j.serviceLogs(&api.ServiceLogsRequest{Service: "shop_old"})
	if err := j.err(); api.CodeOf(err) != api.CodeNotFound || !strings.Contains(err.Error(), "orch stack logs") {
		t.Error(err)
	}
}
