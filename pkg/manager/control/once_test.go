package control

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/rpc"
)

func activateAll(snap *api.Snapshot) (changes []api.Change) {
	for _, n := range snap.Nodes {
		next := *n
		next.Availability = api.AvailabilityActive
		changes = append(changes, api.Change{Node: &next})
	}
	return changes
}

// activeGroup returns a group whose managers take tasks, and have an image.
func activeGroup(t *testing.T) *group {
	g := newGroup(t, 3)
	g.commit(t, activateAll)
	for _, p := range g.managers {
		p.image.Store(&api.ImageStatus{ID: "sha256:1"})
	}
	return g
}

// changeLeader returns after another manager has become the leader.
func (g *group) changeLeader(t *testing.T) {
	t.Helper()
	old := g.leader(t)
	until(t, "another manager leads", func() error {
		if g.leader(t) != old {
			return nil
		}
		return errors.Join(errors.New("the same one leads"), old.Replica.Raft.TransferLeadership(deadline(t)))
	})
}

// write is a call of a procedure.
type write struct {
	path string
	send func(context.Context, *peer) (response any, _ error)
}

func writeOf[Req, Res any](call api.UnaryCall[Req, Res], req *Req) write {
	return write{call.Path, func(ctx context.Context, p *peer) (any, error) {
		return rpc.DoAtAny(ctx, func() *rpc.Client { return p.client }, call, req)
	}}
}

// harmlessTwice has the writes that TestRepeatedWrites leaves out, with the reason.
var harmlessTwice = map[string]string{
	api.CallAdmit.Path:            "admits the same node again",
	api.CallAddToGroup.Path:       "a member stays a member",
	api.CallEndBreakIn.Path:       "takes only the steps that are due",
	api.CallDepart.Path:           "succeeds for a node that has left",
	api.CallReport.Path:           "a report has a node's whole status",
	api.CallReboot.Path:           "sets the same values",
	api.ShutdownPath:              "sets the same values",
	api.ProposeMirrorPath:         "sets the same values, or is refused for its epoch",
	api.CallImageSources.Path:     "only grants access again",
	api.CallImageBuilt.Path:       "marks the same image",
	api.CallPruneImages.Path:      "removes the images that are left",
	api.CallUILink.Path:           "the lost link is known to nobody, and expires",
	api.CallUISignOut.Path:        "succeeds without a session",
	api.CallRetryCertificate.Path: "an attempt that is due stays due",
	api.CallTestNotify.Path:       "may send its test message twice",
	api.CallUpdateStore.Path:      "sets the same values",
	api.CallCancelCall.Path:       "ends the work that is left",
	api.CallAddAddress.Path:       "sets the same values",
}

// needNodes has the writes that need real nodes. TestElections in tests/e2e has their commands.
var needNodes = []string{
	api.CallBackUpVolume.Path, api.CallVerifyBackup.Path, api.CallStartTransfer.Path, api.CallCancelTransfer.Path, api.CallRemoveVolume.Path, api.CallExpireBackups.Path,
	api.CallForgetVolume.Path, api.CallCreateStore.Path, api.CallRemoveStore.Path, api.CallRemoveAddress.Path, api.CallOpenTask.Path,
	api.CallFinishRotation.Path, api.CallRebalance.Path,
}

// A write that is sent again to the next leader has the same response, and changes nothing.
func TestRepeatedWrites(t *testing.T) {
	t.Parallel()
	g := activeGroup(t)
	worker := &api.Node{ID: "w", Hostname: "w", Role: api.RoleWorker, State: api.NodeDown}
	g.commit(t, func(*api.Snapshot) []api.Change { return []api.Change{{Node: worker}} })
	job := spec("blog_job")
	job.Mode, job.Replicas, job.Job = api.ModeReplicatedJob, 1, &api.JobSpec{}
	link := &api.UISecret{}
	single := spec("single")
	single.Replicas = 1
	single.Task.Mounts = []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/data"}}
	writes := []write{
		writeOf(api.CallDeploy, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{spec("blog_web"), job}, Resolve: api.ResolveNever}),
		writeOf(api.CallScale, &api.ScaleRequest{Replicas: map[string]int{"blog_web": 0}}),
		writeOf(api.CallUpdate, &api.UpdateRequest{Service: "blog_web", Force: true}),
		writeOf(api.CallSteer, &api.SteerRequest{Service: "blog_web", Action: api.SteerRollback}),
		writeOf(api.CallUpdate, &api.UpdateRequest{Service: "blog_web", AddEnv: []string{"A=b"}}),
		writeOf(api.CallRollBackStack, &api.RollBackStackRequest{Stack: "blog", To: 1}),
		writeOf(api.CallRestart, &api.RestartRequest{Names: []string{"blog_web"}}),
		writeOf(api.CallRunJob, &api.JobRequest{Job: "blog_job"}),
		writeOf(api.CallStopJob, &api.JobRequest{Job: "blog_job"}),
		writeOf(api.CallRunTask, &api.RunTaskRequest{Service: "blog_web", Session: api.Session{What: "run"}}),
		writeOf(api.CallRemoveStacks, &api.RemoveStacksRequest{Stacks: []string{"blog"}}),
		writeOf(api.CallSetService, &api.SetServiceRequest{Spec: single, Resolve: api.ResolveNever}),
		writeOf(api.CallUnmirror, &api.VolumeRequest{Volume: "data"}),
		writeOf(api.CallRemoveServices, &api.RemoveServicesRequest{Services: []string{"single"}}),
		writeOf(api.CallCreateNetwork, &api.CreateNetworkRequest{Spec: api.NetworkSpec{Name: "net"}}),
		writeOf(api.CallRemoveNetwork, &api.NetworkRequest{Network: "net"}),
		writeOf(api.CallCreateFile, &api.CreateFileRequest{Spec: api.FileSpec{Class: api.ClassSecret, Name: "key", Data: []byte("the secret's content")}}),
		writeOf(api.CallRemoveFile, &api.FileRequest{Class: api.ClassSecret, File: "key"}),
		writeOf(api.CallDockerChange, &api.DockerChange{Kind: api.KindNetwork, Action: api.DockerCreate, Spec: json.RawMessage(`{"Name":"other","Driver":"overlay"}`)}),
		writeOf(api.CallUpdateNode, &api.UpdateNodeRequest{Node: "w", AddLabels: map[string]string{"a": "b"}}),
		writeOf(api.CallRemoveNode, &api.RemoveNodeRequest{Node: "w"}),
		writeOf(api.CallAddUser, &api.AddUserRequest{Name: "ci", Role: api.UserDeployer, Scope: &api.Scope{Stacks: []string{"a", "b"}}, Request: newKeyPair().request}),
		writeOf(api.CallUpdateUser, &api.UpdateUserRequest{Name: "ci", Remove: api.Scope{Stacks: []string{"a"}}}),
		writeOf(api.CallRemoveUser, &api.RemoveUserRequest{Name: "ci"}),
		writeOf(api.CallBlock, &api.BlockRequest{Clients: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}, For: time.Hour}),
		writeOf(api.CallSetList, &api.SetListRequest{Name: "office", Ranges: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}),
		writeOf(api.CallRemoveList, &api.ListRequest{Name: "office"}),
		writeOf(api.CallReplaceCertificates, &api.ReplaceCertificatesRequest{All: true}),
		writeOf(api.CallAddNotify, &api.AddNotifyRequest{Name: "chat", URL: "http://127.0.0.1:1/token-in-the-url"}),
		writeOf(api.CallRemoveNotify, &api.NotifyRequest{Name: "chat"}),
		writeOf(api.CallUpdateCluster, &api.UpdateClusterRequest{Autolock: new(true), UI: new(true)}),
		writeOf(api.CallUISignIn, link),
		writeOf(api.CallUnlockKey, &api.UnlockKeyRequest{Rotate: true}),
		writeOf(api.CallBackupKey, &api.BackupKeyRequest{Rotate: true}),
		writeOf(api.CallRotateToken, &api.RotateTokenRequest{Role: api.RoleWorker}),
		writeOf(api.CallRotateGossipKey, &api.Empty{}),
		writeOf(api.CallRotateAuthority, &api.RotateAuthorityRequest{Grace: patience}),
	}
	for _, path := range procedures(func(p api.Procedure) bool { return p.By == api.ByLeader && p.Effect != api.Reads }) {
		if !slices.ContainsFunc(writes, func(w write) bool { return w.path == path }) && harmlessTwice[path] == "" && !slices.Contains(needNodes, path) {
			t.Errorf("%s: add a row that repeats it, or say why it is harmless twice", path)
		}
	}
	secrets := []string{"the secret's content", "token-in-the-url"}
	for _, w := range writes {
		if w.path == api.CallUISignIn.Path {
			link.Secret = must(rpc.DoAtAny(deadline(t), func() *rpc.Client { return g.leader(t).client }, api.CallUILink, &api.UILinkRequest{})).Code
		}
		if w.path == api.CallUnmirror.Path { // a mirror that is not made yet ends without its nodes
			g.commit(t, func(snap *api.Snapshot) []api.Change {
				return must(api.Mirrors.Put(snap, "data", &api.Mirror{MirrorSpec: api.MirrorSpec{Volume: "data", Size: api.MinMirrorSize}, Cluster: snap.Cluster.Epoch}))
			})
		}
		if w.path == api.CallReplaceCertificates.Path {
			g.commit(t, func(snap *api.Snapshot) []api.Change {
				return []api.Change{certs.Write(snap, "shop.example.com", api.CertificateState{PEM: []byte("x")}, time.Now())}
			})
		}
		response := g.repeat(t, w)
		for _, name := range []string{"key", "unlockKey", "worker", "secret"} {
			if text, is := response[name].(string); is {
				secrets = append(secrets, text)
			}
		}
	}
	var saved bytes.Buffer
	if err := must(g.leader(t).Replica.Save())(&saved); err != nil {
		t.Fatal(err)
	}
	header, _, _ := strings.Cut(saved.String(), "\n")
	if len(secrets) != 7 || !strings.Contains(header, `"call"`) {
		t.Fatalf("the test has found the secrets %q, and the receipts %s", secrets, header)
	}
	for _, secret := range secrets {
		if strings.Contains(header, secret) || strings.Contains(header, base64.StdEncoding.EncodeToString([]byte(secret))) {
			t.Errorf("a receipt has the secret %q", secret)
		}
	}
}

// repeat sends a write to two leaders under one ID, and returns the fields of its response.
func (g *group) repeat(t *testing.T, w write) (response map[string]any) {
	t.Helper()
	ctx := rpc.WithCallID(deadline(t), newID())
	send := func() string {
		res, err := w.send(ctx, g.followers(t)[0])
		if err != nil {
			t.Fatalf("%s: %v", w.path, err)
		}
		if tokens, is := res.(*api.JoinTokens); is { // a token names the leader
			res = &api.JoinTokens{Worker: must(pki.ParseToken(tokens.Worker)).Secret}
		}
		return string(must(json.Marshal(res)))
	}
	before := g.leader(t).Replica.Snapshot().Index
	first := send()
	if g.changeLeader(t); g.leader(t).Replica.Snapshot().Index == before {
		t.Errorf("%s: the row changes nothing, so it tests nothing", w.path)
	}
	watch := g.leader(t).Replica.Watch(g.leader(t).Replica.Index())
	if second := send(); second != first {
		t.Errorf("%s: the first response was\n%s\nand the second\n%s", w.path, first, second)
	}
	ended, end := context.WithCancel(ctx)
	end()
	deltas, _ := watch.Next(ended)
	for _, d := range deltas {
		if d.By != (api.Author{}) {
			t.Errorf("%s: the second attempt has changed %v", w.path, d.Changes[0].Ref())
		}
	}
	if err := json.Unmarshal([]byte(first), &response); err != nil {
		t.Fatal(err)
	}
	return response
}

// lossy forwards connections to addr. While lose returns true, it ends a connection instead of passing on its next bytes
// to the client.
func lossy(t *testing.T, addr string, lose func() bool) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer client.Close()
				server, err := net.Dial("tcp", addr)
				if err != nil {
					return
				}
				defer server.Close()
				go func() { _, _ = io.Copy(server, client); server.Close() }()
				for buf := make([]byte, 32<<10); ; {
					n, err := server.Read(buf)
					if err != nil || lose() {
						return
					}
					_, _ = client.Write(buf[:n])
				}
			}()
		}
	}()
	return l.Addr().String()
}

// user returns a client of a new user.
func (g *group) user(t *testing.T, req api.AddUserRequest, addrs ...string) *rpc.Client {
	own := newKeyPair()
	req.Request = own.request
	access := must(rpc.DoAtAny(deadline(t), func() *rpc.Client { return g.leader(t).client }, api.CallAddUser, &req))
	client := rpc.NewUserClient(must(pki.NewCredentials(own.key, access.Certificate)), addrs)
	t.Cleanup(client.Close)
	return client.Client
}

// A deployer's client loses the answer to a removal, and gets it from another manager.
func TestLostAnswer(t *testing.T) {
	t.Parallel()
	g := activeGroup(t)
	leader := g.leader(t)
	var deployed atomic.Bool
	first := lossy(t, leader.node.APIAddr(), func() bool { return deployed.Load() && leader.Replica.Snapshot().ServiceByName("blog_web") == nil })
	client := g.user(t, api.AddUserRequest{Name: "ci", Role: api.UserDeployer, Scope: &api.Scope{Stacks: []string{"blog"}}}, first)
	web := spec("blog_web")
	web.Replicas = 0
	must(rpc.Do(deadline(t), leader.client, api.CallDeploy, &api.DeployRequest{Stack: "blog", Services: []api.ServiceSpec{web}, Resolve: api.ResolveNever}))
	must(rpc.Do(deadline(t), client, api.CallStacks, &api.Empty{})) // learns the other managers
	deployed.Store(true)
	res, err := rpc.Do(deadline(t), client, api.CallRemoveServices, &api.RemoveServicesRequest{Services: []string{"blog_web"}})
	if err != nil || len(res.Services) != 1 {
		t.Errorf("got %+v, %v; want the removed service", res, err)
	}
}

// A user's client leaves a manager that has no leader, if another one answers.
func TestClientLeavesAManagerWithoutLeader(t *testing.T) {
	t.Parallel()
	g := activeGroup(t)
	alone := g.followers(t)[0]
	client := g.user(t, api.AddUserRequest{Name: "ann", Role: api.UserAdmin}, alone.node.APIAddr(), g.followers(t)[1].node.APIAddr())
	must(rpc.Do(deadline(t), client, api.CallStacks, &api.Empty{}))
	if err := alone.Replica.Raft.(*consensus.Node).Shutdown(); err != nil {
		t.Fatal(err)
	}
	if _, err := rpc.Do(deadline(t), client, api.CallCreateNetwork, &api.CreateNetworkRequest{Spec: api.NetworkSpec{Name: "net"}}); err != nil {
		t.Error(err)
	}
}
