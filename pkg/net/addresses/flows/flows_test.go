package flows

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/rpc"
)

// oneFlow is a data plane with one open connection.
type oneFlow struct{ adopted chan []api.OpenFlow }

func (oneFlow) FollowHolder(_, _ netip.Addr) ([]api.OpenFlow, error) {
	return []api.OpenFlow{{Protocol: api.TCP, Port: 80}}, nil
}

func (d oneFlow) AdoptFlows(_ netip.Addr, flows []api.OpenFlow) error {
	d.adopted <- flows
	return nil
}

func (oneFlow) AwaitFlows(netip.Addr, time.Duration) error { return nil }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// n2 has just lost its power, and gossip does not suspect it yet.
func TestSilentNodeDelaysNoOtherAnswer(t *testing.T) {
	cluster, self, other := api.NewID(rand.Reader), api.NodeID(api.NewID(rand.Reader)), api.NodeID(api.NewID(rand.Reader))
	ca, key := must(pki.NewAuthority(rand.Reader, cluster, time.Now())), must(pki.NewKey(rand.Reader))
	issued := must(ca.Issue(rand.Reader, must(pki.Request(key)), pki.Identity{Cluster: cluster, Role: api.RoleManager, Node: self}, time.Hour, time.Now()))
	own := must(pki.NewCredentials(key, api.Certificate{Node: issued, Roots: [][]byte{must(ca.Store()).Certificate}}))

	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	at := netip.MustParseAddrPort(silent.Addr().String())
	view := &api.Snapshot{Nodes: map[api.NodeID]*api.Node{self: {ID: self}, other: {ID: other, Addr: at.Addr(), APIPort: at.Port()}}}
	dataplane := oneFlow{make(chan []api.OpenFlow, 1)}
	k := &Keeper{
		Node: self, View: func() *api.Snapshot { return view }, Suspects: func() map[api.NodeID]bool { return nil },
		Peers:     rpc.NewPool(&rpc.Security{Credentials: func() *pki.Credentials { return own }, Now: time.Now}),
		Dataplane: dataplane, Log: slog.New(slog.DiscardHandler),
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		k.collect(ctx, netip.MustParseAddr("192.0.2.10"), time.Hour)
	}()
	defer func() { cancel(); <-ended }()

	call := must(silent.Accept())
	defer call.Close()
	hungUp := make(chan struct{})
	go func() {
		defer close(hungUp)
		_, _ = io.Copy(io.Discard, call)
	}()
	select {
	case <-dataplane.adopted:
	case <-hungUp:
		t.Error("the node's own connections have waited for the silent node")
	}
}

// The holder gets the list of an address's connections, and their replies. The addresses are only data.
func TestOnlyAnEligibleNodeIsFollowed(t *testing.T) {
	edge, excluded := map[string]string{"edge": "true"}, map[string]string{api.DoorLabel: "false"}
	for name, test := range map[string]struct {
		ofAddress, ofNode map[string]string
		isFollowed        bool
	}{
		"any node":           {isFollowed: true},
		"it has the label":   {ofAddress: edge, ofNode: edge, isFollowed: true},
		"it lacks the label": {ofAddress: edge},
		"it is no entrance":  {ofNode: excluded},
	} {
		floating := api.FloatingAddress{Addr: netip.MustParseAddr("192.0.2.10"), Labels: test.ofAddress}
		view := (&api.Snapshot{}).With([]api.Change{
			{Node: &api.Node{ID: "w", Role: api.RoleWorker, State: api.NodeReady, Labels: test.ofNode, Addr: netip.MustParseAddr("192.0.2.3")}},
			{Record: &api.Record{Kind: network.FloatingKind, ID: floating.Addr.String(), Shared: true, Value: must(json.Marshal(floating))}},
		})
		k := &Keeper{Node: "self", View: func() *api.Snapshot { return view }, Dataplane: oneFlow{}}
		ctx := rpc.WithCaller(t.Context(), rpc.Caller{Identity: pki.Identity{Role: api.RoleWorker, Node: "w"}})
		if _, err := k.FollowHolder(ctx, &api.FollowHolderRequest{Addr: floating.Addr}); (err == nil) != test.isFollowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// manyFlows is oneFlow with a connection to each of some tasks.
type manyFlows struct {
	oneFlow
	tasks []netip.Addr
}

func (d manyFlows) FollowHolder(_, _ netip.Addr) (open []api.OpenFlow, _ error) {
	for _, task := range d.tasks {
		open = append(open, api.OpenFlow{Task: task})
	}
	return open, nil
}

func TestNodeAnswersOnlyForItsOwnTasks(t *testing.T) {
	own, foreign := netip.MustParseAddr("10.128.0.1"), netip.MustParseAddr("10.128.0.2")
	view := (&api.Snapshot{}).With([]api.Change{
		{Node: &api.Node{ID: "self"}},
		{Task: &api.Task{ID: "own", NodeID: "self", Endpoint: api.Endpoint{Addr: own, State: api.EndpointReady}}},
		{Task: &api.Task{ID: "earlier", NodeID: "other", Endpoint: api.Endpoint{Addr: own, State: api.EndpointGone}}},
		{Task: &api.Task{ID: "foreign", NodeID: "other", Endpoint: api.Endpoint{Addr: foreign, State: api.EndpointReady}}},
	})
	dataplane := manyFlows{oneFlow{make(chan []api.OpenFlow, 1)}, []netip.Addr{own, foreign}}
	k := &Keeper{Node: "self", View: func() *api.Snapshot { return view }, Suspects: func() map[api.NodeID]bool { return nil }, Dataplane: dataplane}
	k.Before(t.Context(), netip.MustParseAddr("192.0.2.10"))
	if got := <-dataplane.adopted; len(got) != 1 || got[0].Task != own {
		t.Errorf("adopted %+v, want only the connection to %s", got, own)
	}
}
