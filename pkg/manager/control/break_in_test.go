package control

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/cfssl"
)

func breakInOf(nodes ...string) *api.BreakInRequest { return &api.BreakInRequest{Nodes: nodes} }

// replacedKeys names the cluster's secrets that differ between two states.
func replacedKeys(before, after *api.Cluster) (names []string) {
	for name, same := range map[string]bool{
		"worker token":  before.WorkerToken == after.WorkerToken,
		"manager token": before.ManagerToken == after.ManagerToken,
		"gossip key":    slices.EqualFunc(before.GossipRing(), after.GossipRing(), bytes.Equal),
		"CA":            before.Issuer().ID() == after.Issuer().ID(),
	} {
		if !same {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

var (
	workersKeys  = []string{"gossip key", "manager token", "worker token"}
	managersKeys = []string{"CA", "gossip key", "manager token", "worker token"}
)

func newBreakInSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	return s
}

// What the command replaces follows from the node's past.
func TestBreakInFollowsTheNodesPast(t *testing.T) {
	setRole := func(t *testing.T, s *site, j *joiner, role api.Role) {
		t.Helper()
		must(s.Members.UpdateNode(deadline(t), &api.UpdateNodeRequest{Node: j.node.Hostname, Role: role}))
	}
	admittedByOlderVersion := func(t *testing.T, s *site, j *joiner) {
		t.Helper()
		node := *s.Replica.Snapshot().Nodes[j.node.ID]
		node.WasManager = api.PastUnknown
		must(s.Replica.Commit(deadline(t), []api.Change{{Node: &node}}))
	}
	remove := func(t *testing.T, s *site, j *joiner) {
		t.Helper()
		must(s.Members.RemoveNode(deadline(t), &api.RemoveNodeRequest{Node: j.node.Hostname}))
	}
	for name, c := range map[string]struct {
		joinsAs api.Role
		then    func(*testing.T, *site, *joiner)
		flag    *bool
		past    api.ManagerPast
		want    []string
	}{
		"a worker":  {joinsAs: api.RoleWorker, past: api.PastWorkerOnly, want: workersKeys},
		"a manager": {joinsAs: api.RoleManager, past: api.PastManager, want: managersKeys},
		"a demoted manager": {joinsAs: api.RoleManager, past: api.PastManager, want: managersKeys, flag: new(false),
			then: func(t *testing.T, s *site, j *joiner) { t.Helper(); setRole(t, s, j, api.RoleWorker) }},
		"an older worker":               {joinsAs: api.RoleWorker, then: admittedByOlderVersion, want: workersKeys},
		"an older worker with the flag": {joinsAs: api.RoleWorker, then: admittedByOlderVersion, flag: new(true), want: managersKeys},
		"a removed worker":              {joinsAs: api.RoleWorker, then: remove, past: api.PastWorkerOnly, want: workersKeys},
		"a removed manager":             {joinsAs: api.RoleManager, then: remove, past: api.PastManager, want: managersKeys},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBreakInSite(t)
			j := s.member(t, c.joinsAs)
			if c.then != nil {
				c.then(t, s, j)
			}
			req := &api.BreakInRequest{Nodes: []string{j.node.Hostname}, WasManager: c.flag}
			before := s.Replica.Snapshot()
			plan := must(callLocally(deadline(t), s.Server, api.CallBreakIn, req))
			if plan.Nodes[0].WasManager != c.past || s.Replica.Index() != before.Index {
				t.Errorf("the plan has the past %q, and the index has gone from %d to %d", plan.Nodes[0].WasManager, before.Index, s.Replica.Index())
			}

			must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, req))
			after := s.Replica.Snapshot()
			if diff := cmp.Diff(c.want, replacedKeys(before.Cluster, after.Cluster)); diff != "" {
				t.Errorf("replaced (-want +got):\n%s", diff)
			}
			if _, err := rpc.Do(deadline(t), j.client, api.CallReport, &api.Report{Node: j.node.ID}); err == nil || after.Nodes[j.node.ID] != nil {
				t.Errorf("the node is still a member: %v", err)
			}

			must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, req))
			if again := replacedKeys(after.Cluster, s.Replica.Snapshot().Cluster); len(again) > 0 {
				t.Errorf("the repeated command has replaced %v", again)
			}
		})
	}
}

func TestBreakInNamesWhoLosesAccess(t *testing.T) {
	s := newBreakInSite(t)
	must(callLocally(deadline(t), s.Server, api.CallUpdateCluster, &api.UpdateClusterRequest{UI: new(true)}))
	ada := connectAs(newAdmin(t, s.Server, "ada"), s.addr)
	newAdmin(t, s.Server, "bob")
	lost, silent := s.member(t, api.RoleManager), s.member(t, api.RoleWorker)
	link := must(rpc.Do(deadline(t), lost.client, api.CallUILink, &api.UILinkRequest{}))
	token := must(callLocally(deadline(t), s.Server, api.CallUISignIn, &api.UISecret{Secret: link.Code}))

	plan := must(rpc.Do(deadline(t), ada, api.CallBreakIn, breakInOf(lost.node.Hostname)))
	want := [][]string{{silent.node.Hostname}, {"bob"}, {"1 signed in by a manager's socket"}}
	if diff := cmp.Diff(want, [][]string{plan.LostNodes, plan.LostUsers, plan.LostBrowsers}); diff != "" {
		t.Errorf("nodes, users and browsers (-want +got):\n%s", diff)
	}
	progress := must(rpc.Do(deadline(t), ada, api.CallEndBreakIn, &api.BreakInRequest{Nodes: []string{lost.node.Hostname}, AwaitAdmin: true}))
	if _, err := renewBy(t, ada); err != nil || !progress.RenewsAdmin {
		t.Errorf("the calling admin is told to renew: %v; the renewal: %v", progress.RenewsAdmin, err)
	}
	if session := s.Replica.Snapshot().Cluster.UISession(token.Secret, time.Now()); session != nil {
		t.Errorf("the browser still has the role %s", session.Role)
	}
}

// A mistyped name must not pass for a node that an older version has removed.
func TestBreakInOfAnUnknownNode(t *testing.T) {
	s := newBreakInSite(t)
	before := s.Replica.Snapshot().Cluster
	_, err := callLocally(deadline(t), s.Server, api.CallEndBreakIn, breakInOf("gone"))
	if api.CodeOf(err) != api.CodeNotFound || !strings.Contains(err.Error(), "--was-manager") {
		t.Fatalf("without the flag: %v", err)
	}
	for _, c := range []struct {
		wasManager bool
		want       []string
	}{{false, workersKeys}, {false, nil}, {true, managersKeys}} {
		must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, &api.BreakInRequest{Nodes: []string{"gone"}, WasManager: &c.wasManager}))
		after := s.Replica.Snapshot().Cluster
		if diff := cmp.Diff(c.want, replacedKeys(before, after)); diff != "" {
			t.Errorf("--was-manager=%v has replaced (-want +got):\n%s", c.wasManager, diff)
		}
		before = after
	}
}

// Compromised managers, the leader among them, never receive the secrets that replace theirs.
func TestNewSecretsDoNotReachCompromisedManagers(t *testing.T) {
	g := newGroup(t, 5)
	lost, trusted := []*peer{g.leader(t), g.followers(t)[0]}, g.followers(t)[1]
	before := lost[0].Replica.Snapshot().Cluster
	until(t, "the break-in is ended", func() error {
		_, err := rpc.Do(deadline(t), trusted.client, api.CallEndBreakIn, breakInOf(lost[0].node.Hostname, lost[1].node.Hostname))
		return err
	})
	until(t, "a remaining manager has the new keys", func() error {
		if !slices.Equal(replacedKeys(before, trusted.Replica.Snapshot().Cluster), managersKeys) {
			return errBehind
		}
		return nil
	})
	record := trusted.Replica.Snapshot().Records[api.RecordKey(api.RemovedNodes.Name+"/"+string(lost[0].node.ID))]
	for _, p := range lost {
		if last := p.Replica.Raft.Stats().LastIndex; last >= record.Meta.Modified {
			t.Errorf("%s has the log up to %d, and the new secrets are in entry %d", p.node.Hostname, last, record.Meta.Modified)
		}
	}
}

func TestBreakInChangesNothingIfItCannotLockOut(t *testing.T) {
	g := newGroup(t, 3)
	m, lost, other := g.leader(t), g.followers(t)[0], g.followers(t)[1]
	ada := newAdmin(t, m.Server, "ada")
	awaitIndex(t, m, lost)
	before := m.Replica.Snapshot().Cluster
	refuses := func(c *rpc.Client, words string, nodes ...string) {
		t.Helper()
		if _, err := rpc.Do(deadline(t), c, api.CallEndBreakIn, breakInOf(nodes...)); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want %q", err, words)
		}
		after := m.Replica.Snapshot()
		if len(after.Nodes) != 3 || len(replacedKeys(before, after.Cluster)) > 0 {
			t.Fatalf("the refusal %q has changed the state", words)
		}
	}
	refuses(lost.client, "this command runs on", lost.node.Hostname)
	refuses(connectAs(ada, lost.node.APIAddr()), "call another manager", lost.node.Hostname)
	refuses(connectAs(ada, m.node.APIAddr()), "orch cluster restore", m.node.Hostname, lost.node.Hostname, other.node.Hostname)
	other.stop()
	refuses(connectAs(ada, m.node.APIAddr()), "orch cluster recover", lost.node.Hostname)
}

func openBreakIns(s *site) (advice []string) {
	for _, p := range s.Features.Problems(s.Replica.Snapshot(), time.Now()) {
		if p.Code == api.ProblemBreakInOpen {
			advice = append(advice, p.Do)
		}
	}
	return advice
}

// A command that ends between its two steps leaves a problem. The repeated command takes the second step, and spares
// a new machine with the same name.
func TestInterruptedBreakIn(t *testing.T) {
	s := newBreakInSite(t)
	before := s.Replica.Snapshot()
	record := &api.RemovedNode{Hostname: "n2", WasManager: api.PastManager, BreakIn: &api.BreakInState{AsManager: true}}
	must(s.Replica.Commit(deadline(t), must(api.RemovedNodes.Put(before, newID(), record))))
	reinstalled := newJoiner()
	reinstalled.node.Hostname = "n2"
	must(s.join(t, reinstalled, s.tokens(t).Worker))
	if diff := cmp.Diff([]string{"run `orch node rm --compromised n2` again"}, openBreakIns(s)); diff != "" {
		t.Errorf("advice (-want +got):\n%s", diff)
	}

	must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, breakInOf("n2")))
	after := s.Replica.Snapshot()
	if diff := cmp.Diff(managersKeys, replacedKeys(before.Cluster, after.Cluster)); diff != "" {
		t.Errorf("replaced (-want +got):\n%s", diff)
	}
	if after.Nodes[reinstalled.node.ID] == nil || len(openBreakIns(s)) > 0 {
		t.Errorf("the new machine is %v, and the advice is %q", after.Nodes[reinstalled.node.ID], openBreakIns(s))
	}
}

// A compromised node cannot return under its ID, even with a new token.
func TestCompromisedNodeCannotJoinAgain(t *testing.T) {
	s := newBreakInSite(t)
	plain, compromised := s.member(t, api.RoleWorker), s.member(t, api.RoleWorker)
	must(s.Members.RemoveNode(deadline(t), &api.RemoveNodeRequest{Node: plain.node.Hostname}))
	must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, breakInOf(compromised.node.Hostname)))
	if _, err := s.join(t, compromised, s.tokens(t).Worker); api.CodeOf(err) != api.CodeDenied {
		t.Errorf("the compromised node: %v", err)
	}
	if _, err := s.join(t, plain, s.tokens(t).Worker); err != nil {
		t.Errorf("the other node: %v", err)
	}
	if records := must(api.RemovedNodes.All(s.Replica.Snapshot())); len(records) != 1 {
		t.Errorf("the records of removed nodes are %v", records)
	}
}

func TestBreakInWithAnExternalCA(t *testing.T) {
	s := newSite(t)
	first, second := cfssl.Start(t, "first"), cfssl.Start(t, "second")
	s.moveOutside(t, first)
	lost := s.member(t, api.RoleManager)
	before := s.Replica.Snapshot().Cluster
	progress := must(callLocally(deadline(t), s.Server, api.CallEndBreakIn, breakInOf(lost.node.Hostname)))
	if diff := cmp.Diff(workersKeys, replacedKeys(before, s.Replica.Snapshot().Cluster)); diff != "" {
		t.Errorf("replaced (-want +got):\n%s", diff)
	}
	if len(progress.Left) != 1 || !strings.Contains(progress.Left[0], "ca rotate --grace 0s --external-ca") || len(openBreakIns(s)) != 1 {
		t.Fatalf("left is %q, and the advice is %q", progress.Left, openBreakIns(s))
	}
	must(s.Members.RotateAuthority(deadline(t), &api.RotateAuthorityRequest{Next: second.Authority(), Cross: first.CrossSign(second.Cert)}))
	progress = must(callLocally(deadline(t), s.Server, api.CallBreakIn, breakInOf(lost.node.Hostname)))
	if len(progress.Left) > 0 || len(openBreakIns(s)) > 0 {
		t.Errorf("after the advised step, left is %q, and the advice is %q", progress.Left, openBreakIns(s))
	}
}
