package control

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// person is a user with a key.
type person struct {
	keyPair
	*api.UserAccess
}

func (s *site) addUser(t *testing.T, req api.AddUserRequest) (*person, error) {
	t.Helper()
	p := &person{keyPair: newKeyPair()}
	req.Request = p.request
	var err error
	p.UserAccess, err = s.Members.AddUser(deadline(t), &req)
	return p, err
}

func (s *site) client(p *person) *rpc.UserClient {
	return rpc.NewUserClient(must(pki.NewCredentials(p.key, p.Certificate)), []string{"127.0.0.1:1", s.addr})
}

// may calls a procedure with an empty request. Any answer but a denial means access.
func may(t *testing.T, c *rpc.Client, procedure string) bool {
	t.Helper()
	_, err := rpc.Do(deadline(t), c, api.UnaryCall[api.Empty, api.Empty]{Path: procedure}, &api.Empty{})
	var answered *api.Error
	if err != nil && !errors.As(err, &answered) {
		t.Fatalf("%s: %v", procedure, err)
	}
	return api.CodeOf(err) != api.CodeDenied || err == nil
}

func TestDeployerAccount(t *testing.T) {
	s, scope := newSite(t), &api.Scope{Stacks: []string{"shop"}}
	add := api.AddUserRequest{Name: "ci", Role: api.UserDeployer, Scope: scope}
	for _, wrong := range []api.AddUserRequest{
		{Role: api.UserAdmin, Scope: scope}, {Role: api.UserDeployer},
		{Role: api.UserDeployer, Scope: &api.Scope{Stacks: scope.Stacks, Grants: []api.Grant{"path=/srv/*"}}},
	} {
		wrong.Name = "ci"
		if _, err := s.addUser(t, wrong); err == nil || api.CodeOf(err) != api.CodeInvalid {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
	if ci := must(s.addUser(t, add)); len(ci.Warnings) > 0 {
		t.Errorf("warnings: %q", ci.Warnings)
	}
	must(s.Members.UpdateUser(deadline(t), &api.UpdateUserRequest{Name: "ci", Add: api.Scope{Stacks: []string{"blog"}, Grants: []api.Grant{"port=25"}}, Remove: *scope}))
	ci := must(s.addUser(t, api.AddUserRequest{Name: "ci", Renew: true}))
	if diff := cmp.Diff(&api.Scope{Stacks: []string{"blog"}, Grants: []api.Grant{"port=25"}}, ci.User.Scope); diff != "" {
		t.Errorf("the scope after an update and a renewal:\n%s", diff)
	}
	for procedure, want := range map[string]bool{api.CallStacks.Path: true, api.CallNodes.Path: false, api.CallAddUser.Path: false, api.CallUILink.Path: false} {
		if got := may(t, s.client(ci).Client, procedure); got != want {
			t.Errorf("%s: %v, want %v", procedure, got, want)
		}
	}
}

// Calls every procedure of a manager with each kind of certificate.
func TestAccess(t *testing.T) {
	s := newSite(t)
	admin := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin})))
	viewer := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer})))
	worker, manager := s.member(t, api.RoleWorker), s.member(t, api.RoleManager)
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	lockOutNobody(t, s)
	const nobody, admins, everybody = "", "manager admin", "manager admin viewer"
	for procedure, allowed := range map[string]string{
		api.CallAuthority.Path: everybody, api.CallNodes.Path: everybody, api.CallStacks.Path: everybody,
		api.CallServices.Path: everybody, api.CallNetworks.Path: everybody, api.CallTasks.Path: everybody, api.CallWhy.Path: everybody,
		api.CallAskDiagnose.Path: everybody, api.CallAskFrontends.Path: everybody, api.CallAskDrops.Path: everybody,
		api.CallAskFlows.Path: everybody, api.CallAskTrace.Path: everybody,
		api.CallJoinTokens.Path: admins, api.CallRotateToken.Path: admins, api.CallRotateAuthority.Path: admins, api.CallFinishRotation.Path: admins,
		api.CallUsers.Path: admins, api.CallAddUser.Path: admins, api.CallRemoveUser.Path: admins,
		api.CallUpdateNode.Path: admins, api.CallDeploy.Path: admins, api.CallRemoveStacks.Path: admins,
		api.CallRemoveServices.Path: admins, api.CallCreateNetwork.Path: admins, api.CallRemoveNetwork.Path: admins,
		api.CallForgetVolume.Path: admins, api.CallScale.Path: admins, api.CallUpdate.Path: admins, api.CallSteer.Path: admins,
		api.CallInit.Path: nobody, api.CallJoin.Path: nobody,
		// Nodes may call these only for themselves, which an empty request does not: see
		// TestNodesCallForThemselves.
		api.CallReport.Path: nobody,
	} {
		for who, client := range map[string]*rpc.Client{"admin": admin.Client, "viewer": viewer.Client, "worker": worker.client, "manager": manager.client} {
			if got, want := may(t, client, procedure), strings.Contains(allowed, who); got != want {
				t.Errorf("%s, %s: %v, want %v", who, procedure, got, want)
			}
		}
	}
	for who, client := range map[string]*rpc.Client{"admin": admin.Client, "viewer": viewer.Client} {
		for _, procedure := range []string{api.CallAddToGroup.Path, api.CallImageSources.Path, api.CallStreamState.Path, api.CallTaskLogs.Path, api.CallKeptLogs.Path, api.CallImageLayer.Path, api.CallClock.Path} {
			if may(t, client, procedure) {
				t.Errorf("%s may call %s", who, procedure)
			}
		}
	}
}

// lockOutNobody marks the rotation in progress as urgent. An empty request for another one is then refused, instead of
// locking all callers out.
func lockOutNobody(t *testing.T, s *site) {
	t.Helper()
	next := *s.Replica.Snapshot().Cluster
	rotation := *next.Rotation
	rotation.Urgency = &api.Urgency{}
	next.Rotation = &rotation
	must(s.Replica.Commit(deadline(t), []api.Change{{Cluster: &next}}))
}

// Diagnoses are limited for each user separately.
func TestDiagnosesAreLimited(t *testing.T) {
	s := newSite(t)
	vera := s.client(must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))).Client
	ada := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))).Client
	examine := func(c *rpc.Client) error {
		_, err := rpc.Do(deadline(t), c, api.CallAskDiagnose, &api.Ask[api.Empty]{})
		return err
	}
	for range 3 {
		if err := examine(vera); err != nil {
			t.Fatal(err)
		}
	}
	if err := examine(vera); api.CodeOf(err) != api.CodeUnavailable || !strings.Contains(err.Error(), "try again in 10s") {
		t.Errorf("once too often: %v", err)
	}
	for who, client := range map[string]*rpc.Client{"another user": ada, "a manager": rpc.NewPool(s.sec).Manager(s.addr)} {
		if err := examine(client); err != nil {
			t.Errorf("%s: %v", who, err)
		}
	}
}

// Calls of removed users cause no Raft entries.
func TestRemovedUserWritesNothing(t *testing.T) {
	s := newSite(t)
	ada := s.client(must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin})))
	read := func() error {
		_, err := rpc.Do(rpc.WithRead(deadline(t), api.ReadConsistent), ada.Client, api.CallStacks, &api.Empty{})
		return err
	}
	if err := read(); err != nil {
		t.Fatal(err)
	}
	must(s.Members.RemoveUser(deadline(t), &api.RemoveUserRequest{Name: "ada"}))
	before := s.Replica.Raft.Stats().LastIndex
	const reads = 20
	for range reads {
		if err := read(); api.CodeOf(err) != api.CodeDenied {
			t.Fatalf("removed: %v", err)
		}
	}
	if after := s.Replica.Raft.Stats().LastIndex; after-before >= reads { // Raft may write an entry of its own
		t.Errorf("%d entries were written for it", after-before)
	}
}

func TestAddUser(t *testing.T) {
	s := newSite(t)
	ada := must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))
	if id := must(pki.NewCredentials(ada.key, ada.Certificate)).Identity; id.Role != api.RoleUser || id.Node != ada.User.ID || ada.Managers[0] != s.addr {
		t.Errorf("%+v for %s", ada.UserAccess, id)
	}
	if _, err := s.addUser(t, api.AddUserRequest{Name: "bob", Role: api.UserViewer}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		req  api.AddUserRequest
		code api.Code
	}{
		{api.AddUserRequest{Name: "ada", Role: api.UserAdmin}, api.CodeConflict},
		{api.AddUserRequest{Name: "eve", Role: "king"}, api.CodeInvalid},
		{api.AddUserRequest{Name: "eve"}, api.CodeInvalid},
		{api.AddUserRequest{Name: "../eve", Role: api.UserViewer}, api.CodeInvalid},
		{api.AddUserRequest{Name: "eve", Renew: true}, api.CodeNotFound},
	} {
		if _, err := s.addUser(t, tt.req); err == nil || api.CodeOf(err) != tt.code {
			t.Errorf("%+v: %v", tt.req, err)
		}
	}
	renewed := must(s.addUser(t, api.AddUserRequest{Name: "ada", Renew: true}))
	if renewed.User.Role != api.UserAdmin || renewed.User.ID == ada.User.ID {
		t.Errorf("renewed as %+v", renewed.User)
	}
	if may(t, s.client(ada).Client, api.CallNodes.Path) || !may(t, s.client(renewed).Client, api.CallDeploy.Path) {
		t.Error("the old certificate is valid, or the new one is not")
	}
	var names []string
	for _, u := range must(s.Members.Users(deadline(t), &api.Empty{})).Users {
		names = append(names, u.Name)
	}
	if diff := cmp.Diff([]string{"ada", "bob"}, names); diff != "" {
		t.Error(diff)
	}
}

// Removing a user ends their running calls, and refuses new ones.
func TestRemoveUser(t *testing.T) {
	s := newSite(t)
	if _, err := s.Replica.Commit(deadline(t), []api.Change{{Service: &api.Service{ID: "x", Stack: "x", Spec: api.ServiceSpec{Name: "x_x", Mode: api.ModeReplicated, Replicas: 1}}}}); err != nil {
		t.Fatal(err)
	}
	vera := must(s.addUser(t, api.AddUserRequest{Name: "vera", Role: api.UserViewer}))
	client := s.client(vera)
	begun, ended := make(chan struct{}, 100), make(chan error, 1)
	go func() {
		ended <- rpc.Follow(deadline(t), client.Client, api.CallWatchStack, &api.StackRequest{Stack: "x"}, func(*api.StackStatus) error {
			begun <- struct{}{}
			return nil
		})
	}()
	<-begun
	if _, err := s.Members.RemoveUser(deadline(t), &api.RemoveUserRequest{Name: "vera"}); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-deadline(t).Done():
		t.Error("a stream outlives its user")
	}
	for _, procedure := range []string{api.CallNodes.Path, api.CallRenew.Path} {
		_, err := rpc.Do(deadline(t), client.Client, api.UnaryCall[api.Empty, api.Empty]{Path: procedure}, &api.Empty{})
		if err == nil || api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), "was removed") {
			t.Errorf("%s: %v", procedure, err)
		}
	}
	if _, err := s.Members.RemoveUser(deadline(t), &api.RemoveUserRequest{Name: "vera"}); api.CodeOf(err) != api.CodeNotFound {
		t.Errorf("removed twice: %v", err)
	}
}

// Users renew their certificates when the authority is replaced.
func TestUserFollowsAuthority(t *testing.T) {
	s := newSite(t)
	ada := must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))
	outdated := func(what string, want bool) {
		t.Helper()
		client := s.client(ada)
		if !may(t, client.Client, api.CallNodes.Path) || client.Outdated() != want {
			t.Errorf("%s: outdated is %v", what, client.Outdated())
		}
	}
	renew := func() { // after a command with --stale
		t.Helper()
		fresh := newKeyPair()
		issued := must(rpc.Do(rpc.WithRead(deadline(t), api.ReadStale), s.client(ada).Client, api.CallRenew, &api.RenewRequest{Request: fresh.request}))
		ada.keyPair, ada.Certificate = fresh, *issued
	}
	outdated("before", false)
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Grace: time.Hour}))
	s.renewSelf(t)
	outdated("begun", true)
	renew()
	outdated("renewed", false)
	must(s.Members.FinishRotation(deadline(t), &api.Empty{}))
	s.followRoots()
	outdated("finished", true)
	renew()
	outdated("renewed again", false)
}

// A user's certificate is not valid for a node.
func TestUserCertificateIsNoNodes(t *testing.T) {
	s := newSite(t)
	ada := must(s.addUser(t, api.AddUserRequest{Name: "ada", Role: api.UserAdmin}))
	own := must(pki.NewCredentials(ada.key, ada.Certificate))
	if leaf := own.Certificate.Leaf; len(leaf.DNSNames) != 0 || len(leaf.ExtKeyUsage) != 1 {
		t.Errorf("the certificate allows more than calls: %v, %v", leaf.DNSNames, leaf.ExtKeyUsage)
	}
	j := newJoiner()
	j.use(s, own)
	err := rpc.Follow(deadline(t), j.client, api.CallStreamState, &api.StreamStateRequest{Node: ada.User.ID}, func(*api.StateUpdate) error { return nil })
	if api.CodeOf(err) != api.CodeDenied {
		t.Errorf("a user gets the state: %v", err)
	}
}
