package node

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/rpc"
)

// forOperator matches advice that works only on the node's own machine.
var forOperator = regexp.MustCompile(`\bhere\b|orch (leave|unlock|init|join|cluster restore)|systemctl|journalctl|run this on`)

var (
	remoteUser = rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleUser, Node: "ada"}}
	remoteNode = rpc.Caller{Identity: pki.Identity{Cluster: "c", Role: api.RoleManager, Node: "other"}}
)

// errorsFor returns the errors of a cluster's call and of a cluster's stream. No call waits for a leader.
func errorsFor(t *testing.T, n *node, caller rpc.Caller) []error {
	ended, end := context.WithCancel(rpc.WithCaller(t.Context(), caller))
	end()
	client := rpc.NewHandlerClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { n.ServeHTTP(w, r.WithContext(ended)) }))
	_, err := rpc.Do(t.Context(), client, api.CallNodes, &api.NodesRequest{})
	return []error{err, rpc.Follow(t.Context(), client, api.CallEvents, &api.EventsRequest{}, func(*api.Events) error { return nil })}
}

// checkAdvice checks that only the operator gets the operator's advice. Other callers get the node's name, the reason,
// and advice that has the given words.
func checkAdvice(t *testing.T, n *node, reason, toUser string) {
	t.Helper()
	for _, err := range errorsFor(t, n, rpc.Caller{Local: true}) {
		if err == nil || !strings.Contains(err.Error(), reason) || !forOperator.MatchString(err.Error()) {
			t.Errorf("the operator gets: %v", err)
		}
	}
	for caller, advice := range map[rpc.Caller]string{remoteUser: toUser, remoteNode: "`orch info` on n7", {}: "`orch info` on n7"} {
		for _, err := range errorsFor(t, n, caller) {
			if api.CodeOf(err) != api.CodeUnavailable { // an agent takes CodeDenied for its own removal
				t.Errorf("%+v gets the code %s: %v", caller, api.CodeOf(err), err)
				continue
			}
			text := err.Error()
			isComplete := strings.Contains(text, "n7") && strings.Contains(text, reason) && strings.Contains(text, advice)
			if !isComplete || forOperator.MatchString(text) {
				t.Errorf("%+v gets: %v", caller, err)
			}
		}
	}
}

func TestAdviceOfANodeThatIsNoMember(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	for reason, at := range map[string]state{
		"not in a cluster":                 out{},
		"is locked":                        locked{},
		"recovered without this manager":   leftBehind("192.0.2.1:2377"),
		"is a copy":                        inactive{whereabouts{recorded: addr, isCopy: true}.obstacle()},
		"does not have the node's address": inactive{whereabouts{wanted: addr}.obstacle()},
		"other hardware":                   inactive{whereabouts{recorded: addr, hasWanted: true, otherHardware: true}.obstacle()},
	} {
		t.Run(reason, func(t *testing.T) {
			n := testNode(t, t.TempDir())
			n.Hostname = "n7"
			n.set(at)
			checkAdvice(t, n, reason, "`orch context update")
		})
	}
}

// A manager that the others refuse has no leader. It is still a member, and its API port is open.
func TestAdviceOfARefusedManager(t *testing.T) {
	n, _ := founded(t, t.TempDir())
	n.Hostname = "n7"
	id, longAgo := n.id.Get(), time.Now().Add(-2*pki.DefaultLife)
	if err := n.id.Certify(id.Key, newTestCA(t, id.ClusterID, longAgo).issue(t, id.Key, api.RoleManager, id.Node)); err != nil {
		t.Fatal(err)
	}
	m := &member{base: n.base, agent: agent.New(agent.Config{})}
	g := &manager{replica: replicaWithoutLeader(t, n)}
	g.control = control.New(control.Config{
		Manager: &feature.Manager{Node: id.Node, Replica: g.replica, Tracker: leader.NewTracker(), Now: time.Now, Log: n.log},
		Refused: m.excluded,
	})
	m.manager.Store(g)
	n.set(m)
	checkAdvice(t, n, "certificate expired", "`orch user renew`")
}

func replicaWithoutLeader(t *testing.T, n *node) *leader.Replica {
	t.Helper()
	keys, err := n.id.Unlock(nil)
	if err != nil {
		t.Fatal(err)
	}
	layer := consensus.NewStreamLayer(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}, func(context.Context, string) (net.Conn, error) {
		return nil, errors.New("nobody else is there")
	})
	state := store.New()
	raft, err := consensus.New(consensus.Config{ID: n.id.Get().Node, Dir: n.id.RaftDir(), Transport: layer, FSM: state, Keys: keys, Log: n.log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raft.Shutdown() })
	return &leader.Replica{Store: state, Raft: raft}
}

// A user's client goes on to the next manager if the first one cannot serve the cluster.
func TestUserGoesOnToAnotherManager(t *testing.T) {
	ca := newTestCA(t, api.NewID(rand.Reader), time.Now())
	good := rpc.NewMux()
	rpc.Serve(good, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) { return &api.NodeList{}, nil })
	rpc.Serve(good, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) { return &api.Info{}, nil })
	second := servePeers(t, good, ca.credentials(t, api.RoleManager))

	for name, at := range map[string]state{
		"starting":    joining{},
		"left behind": leftBehind("192.0.2.1:2377"),
		"demoted":     &member{agent: agent.New(agent.Config{}), managers: agent.NewDirectory("n2", nil, "", []string{"192.0.2.1:2377"}, nil)},
	} {
		t.Run(name, func(t *testing.T) {
			n, mux := testNode(t, t.TempDir()), rpc.NewMux()
			n.set(at)
			mux.HandlePrefix("/", n)
			first := servePeers(t, mux, ca.credentials(t, api.RoleManager))
			newClient := func() *rpc.Client {
				client := rpc.NewUserClient(ca.credentials(t, api.RoleUser), []string{first.String(), second.String()})
				t.Cleanup(client.Close)
				return client.Client
			}
			if _, err := rpc.Do(t.Context(), newClient(), api.CallNodes, &api.NodesRequest{}); err != nil {
				t.Errorf("a call of the cluster: %v", err)
			}
			if _, err := rpc.Do(t.Context(), newClient(), api.CallInfo, &api.Empty{}); err != nil {
				t.Errorf("a read of a manager: %v", err)
			}
		})
	}
}

// The texts in a node's description have advice too.
func TestAdviceInInfo(t *testing.T) {
	n := testNode(t, t.TempDir())
	n.set(leftBehind("192.0.2.1:2377"))
	for caller, isOperator := range map[rpc.Caller]bool{{Local: true}: true, remoteUser: false, remoteNode: false} {
		info, err := n.Info(rpc.WithCaller(t.Context(), caller), &api.Empty{})
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(info.LeftBehind, "recovered without") || forOperator.MatchString(info.LeftBehind) != isOperator {
			t.Errorf("%+v gets: %s", caller, info.LeftBehind)
		}
	}
}

// testCA issues certificates at a fixed time.
type testCA struct {
	*pki.Authority
	cluster string
	now     time.Time
}

func newTestCA(t *testing.T, cluster string, now time.Time) testCA {
	t.Helper()
	authority, err := pki.NewAuthority(rand.Reader, cluster, now)
	if err != nil {
		t.Fatal(err)
	}
	return testCA{authority, cluster, now}
}

func (ca testCA) issue(t *testing.T, key []byte, role api.Role, node api.NodeID) api.Certificate {
	t.Helper()
	request, err := pki.Request(key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Issue(rand.Reader, request, pki.Identity{Cluster: ca.cluster, Role: role, Node: node}, pki.DefaultLife, ca.now)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := ca.Store()
	if err != nil {
		t.Fatal(err)
	}
	return api.Certificate{Node: cert, Roots: [][]byte{stored.Certificate}}
}

func (ca testCA) credentials(t *testing.T, role api.Role) *pki.Credentials {
	t.Helper()
	key, err := pki.NewKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own, err := pki.NewCredentials(key, ca.issue(t, key, role, api.NodeID(api.NewID(rand.Reader))))
	if err != nil {
		t.Fatal(err)
	}
	return own
}
