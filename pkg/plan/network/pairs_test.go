package network

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// pairsCluster has a state, and the plan in each node's kernel. Its nodes are n1, n2 and so on.
type pairsCluster struct {
	*testing.T
	snap    *api.Snapshot
	kernels map[api.NodeID]api.NetworkPlan
}

func pairsNode(number int, addr string) *api.Node {
	name := fmt.Sprint("n", number)
	info := api.NodeInfo{Encryption: &api.Encryption{}}.WithProtocol()
	return &api.Node{ID: api.NodeID(name), Hostname: name, Addr: ip(addr), Role: api.RoleWorker, State: api.NodeReady, Info: info}
}

// upgraded returns a cluster that has never encrypted.
func upgraded(t *testing.T, addrs ...string) *pairsCluster {
	c := &pairsCluster{t, &api.Snapshot{Cluster: &api.Cluster{}}, map[api.NodeID]api.NetworkPlan{}}
	for i, addr := range addrs {
		c.commit([]api.Change{{Node: pairsNode(i+1, addr)}}, nil)
	}
	return c
}

func (c *pairsCluster) commit(changes []api.Change, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
	c.snap = c.snap.With(changes)
}

func (c *pairsCluster) edit(id api.NodeID, edit func(*api.Node)) {
	next := *c.snap.Nodes[id]
	next.Info.Encryption = new(*next.Info.Encryption)
	edit(&next)
	c.commit([]api.Change{{Node: &next}}, nil)
}

// report tells the leader what a node's kernel has. The node reaches all its peers.
func (c *pairsCluster) report(id api.NodeID) {
	trial := api.TunnelTrial{}
	for _, m := range c.kernels[id].Members {
		if m.Step >= api.PairTries {
			trial.Peers++
			trial.Reached++
		}
	}
	c.edit(id, func(n *api.Node) {
		n.Info.Encryption.Steps, n.Info.Encryption.Trials = c.kernels[id].Tunnels.Steps, []api.TunnelTrial{trial}
	})
}

// settle gives all ready nodes and the leader some turns. fault may change each report.
func (c *pairsCluster) settle(fault func(*api.Node)) {
	for range 8 {
		for _, n := range api.Sorted(c.snap.Nodes) {
			if n.State == api.NodeReady {
				c.kernels[n.ID] = Plan(c.snap, n.ID, nil, nil)
				c.report(n.ID)
			}
			if fault != nil {
				c.edit(n.ID, fault)
			}
		}
		c.commit(PlanPairs(c.snap), nil)
	}
}

// steps describes a node's plan, with a digit for each member: its step.
func (c *pairsCluster) steps(id api.NodeID) (digits string) {
	for _, other := range api.Sorted(c.snap.Nodes) {
		digits += fmt.Sprint(stepIn(Plan(c.snap, id, nil, nil), other.ID))
	}
	return digits
}

func stepIn(plan api.NetworkPlan, other api.NodeID) api.PairStep {
	for _, m := range plan.Members {
		if m.Node == other {
			return m.Step
		}
	}
	return api.PairClear
}

func goBack(n *api.Node) { n.Info.Protocol = 0 }

func loseWireGuard(n *api.Node) { n.Info.Encryption.Lacks = "no module" }

func onlyAt(id api.NodeID, edit func(*api.Node)) func(*api.Node) {
	return func(n *api.Node) {
		if n.ID == id {
			edit(n)
		}
	}
}

func TestKindOfPair(t *testing.T) {
	for addr, want := range map[string]PairKind{
		"95.216.1.1": PublicPair, "192.0.2.1": PublicPair,
		"10.0.0.2": PrivatePair, "172.31.0.1": PrivatePair, "100.64.0.1": PrivatePair, "198.18.0.1": PrivatePair, "127.0.0.2": PrivatePair,
	} {
		if got := KindOfPair(ip("10.0.0.1"), ip(addr)); got != want {
			t.Errorf("%s: kind %d, want %d", addr, got, want)
		}
	}
}

// An upgraded cluster encrypts by itself, but only the pairs that the mode names.
func TestPairsFollowTheMode(t *testing.T) {
	private := upgraded(t, "10.0.0.1", "100.64.0.2")
	if private.settle(nil); len(private.snap.Records) > 0 || UsesWireGuard(private.snap) || PairObstacle(private.snap) != nil {
		t.Errorf("a private cluster has changed: %v", private.snap.Records)
	}
	c := upgraded(t, "10.0.0.1", "10.0.0.2", "192.0.2.3")
	for _, tt := range []struct {
		mode api.EncryptionMode
		want string
	}{{"", "003"}, {api.EncryptionOn, "033"}, {api.EncryptionAuto, "003"}, {api.EncryptionOff, "000"}} {
		if tt.mode != "" {
			c.commit(SetPairMode(c.snap, tt.mode))
		}
		if PairObstacle(c.snap) == nil {
			t.Errorf("%q is in force at once", tt.mode)
		}
		c.settle(nil)
		if got, held := c.steps("n1"), PairObstacle(c.snap); got != tt.want || held != nil || HasPeers(c.snap, "n1") != (tt.want != "000") {
			t.Errorf("%q: steps %s, want %s; obstacle %v", tt.mode, got, tt.want, held)
		}
		if added := api.AdditionsStoredBy([]api.Change{{Record: pairRecords.Encoded(c.snap)[pairRecordID]}}); len(added) > 0 {
			t.Errorf("%q ends the way back: %v", tt.mode, added)
		}
	}
}

// However the nodes lag and the mode changes, no node sends what another drops.
func TestPairsLoseNoPacket(t *testing.T) {
	for seed := range uint64(20) {
		dice := rand.New(rand.NewPCG(seed, 0))
		c := upgraded(t, "10.0.0.1", "10.0.0.2", "192.0.2.3")
		for turn := range 400 {
			id := api.NodeID(fmt.Sprint("n", 1+dice.IntN(3)))
			switch roll := dice.IntN(40); {
			case roll == 0:
				c.commit(SetPairMode(c.snap, []api.EncryptionMode{api.EncryptionAuto, api.EncryptionOn, api.EncryptionOff}[dice.IntN(3)]))
			case roll < 14:
				c.kernels[id] = Plan(c.snap, id, nil, nil)
			case roll < 28:
				c.report(id)
			default:
				c.commit(PlanPairs(c.snap), nil)
			}
			for a := range c.snap.Nodes {
				for b := range c.snap.Nodes {
					if here, there := stepIn(c.kernels[a], b), stepIn(c.kernels[b], a); here > there+1 {
						t.Fatalf("seed %d, turn %d: %s is at step %d, and %s at %d", seed, turn, a, here, b, there)
					}
				}
			}
		}
	}
}

func silence(n *api.Node) {
	other := map[api.NodeID]api.NodeID{"n2": "n3", "n3": "n2"}[n.ID]
	if trials := n.Info.Encryption.Trials; other != "" && trials[0].Reached == 2 {
		n.Info.Encryption.Trials = []api.TunnelTrial{{Peers: 2, Reached: 1, Silent: []api.NodeID{other}}}
	}
}

func loseFragments(n *api.Node) {
	n.Info.Encryption.Trials = []api.TunnelTrial{{Peers: 2, Reached: 2, LosesFragments: []api.NodeID{"n1"}}}
}

func TestObstaclesOfPairs(t *testing.T) {
	for _, tt := range []struct {
		fault   func(*api.Node)
		steps   string
		why, do string
	}{
		{onlyAt("n2", goBack), "000", "orch 0.6.0 on n2 cannot encrypt it", "orch cluster upgrade"},
		{onlyAt("n2", loseWireGuard), "000", "node n2 cannot encrypt (no module)", "a kernel with WireGuard"},
		{onlyAt("n2", func(n *api.Node) { n.State = api.NodeDown }), "011", "a node that is down: n2", "orch node rm"},
		{silence, "011", "n2 and n3 get no WireGuard session", "open UDP ports 7947 and 7948"},
		{onlyAt("n2", silence), "011", "waiting for the WireGuard sessions of n2", ""},
		{onlyAt("n2", func(n *api.Node) { n.Info.Encryption.Trials = nil }), "011", "waiting for the WireGuard sessions of n2", ""},
		{onlyAt("n2", loseFragments), "011", "IP fragments from n1 do not reach n2", "--encryption on"},
	} {
		c := upgraded(t, "192.0.2.1", "192.0.2.2", "192.0.2.3")
		c.settle(tt.fault)
		held := PairObstacle(c.snap)
		if held == nil || !strings.Contains(held.Why, tt.why) || !strings.Contains(held.Do, tt.do) || (held.Do == "") != (tt.do == "") {
			t.Errorf("obstacle %v, want %q and %q", held, tt.why, tt.do)
		}
		if got := c.steps("n1"); got != tt.steps || BrokenPairs(c.snap) != nil {
			t.Errorf("%s: steps %s, want %s; broken: %v", tt.why, got, tt.steps, BrokenPairs(c.snap))
		}
		c.commit(SetPairMode(c.snap, api.EncryptionOff))
		if c.settle(tt.fault); c.steps("n1") != "000" || PairObstacle(c.snap) != nil {
			t.Errorf("%s, and turned off: steps %s, obstacle %v", tt.why, c.steps("n1"), PairObstacle(c.snap))
		}
	}
}

func TestModeOn(t *testing.T) {
	c := upgraded(t, "192.0.2.1", "192.0.2.2", "192.0.2.3")
	c.commit(SetPairMode(c.snap, api.EncryptionOn))
	if c.settle(onlyAt("n2", loseFragments)); c.steps("n1") != "033" {
		t.Errorf("without fragments: steps %s", c.steps("n1"))
	}
	c.edit("n3", loseWireGuard)
	for mode, want := range map[api.EncryptionMode]string{api.EncryptionOn: "node n3 cannot encrypt", "yes": "use auto, on or off", "": "use auto, on or off"} {
		if _, err := SetPairMode(c.snap, mode); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", mode, err, want)
		}
	}
}

// No fault makes an encrypted pair fall back to clear packets.
func TestBrokenPairs(t *testing.T) {
	for want, fault := range map[string]func(*api.Node){
		"n2 and n3 get no WireGuard session, so their tasks": silence,
		"node n2 cannot encrypt":                             onlyAt("n2", loseWireGuard),
		"":                                                   onlyAt("n2", silence), // n3 has just returned
	} {
		c := upgraded(t, "192.0.2.1", "192.0.2.2", "192.0.2.3")
		c.settle(nil)
		c.settle(fault)
		broken := BrokenPairs(c.snap)
		if (broken == nil) != (want == "") || (broken != nil && !strings.Contains(broken.Why, want)) || c.steps("n2") != "303" {
			t.Errorf("%v with the steps %s, want %q", broken, c.steps("n2"), want)
		}
	}
}

// A worker that goes back to 0.6.0 ends the encryption of its own pairs. A manager ends that of all, until a new trial.
func TestPairsOnTheWayBack(t *testing.T) {
	c := upgraded(t, "192.0.2.1", "192.0.2.2", "192.0.2.3")
	c.settle(nil)
	c.edit("n3", goBack)
	got := []string{c.steps("n1")}
	c.edit("n3", func(n *api.Node) { n.Role = api.RoleManager })
	got = append(got, c.steps("n1"))
	c.settle(nil)
	c.edit("n3", func(n *api.Node) { n.Info = n.Info.WithProtocol() })
	got = append(got, c.steps("n1"))
	c.settle(nil)
	got = append(got, c.steps("n1"))
	if diff := cmp.Diff([]string{"030", "010", "011", "033"}, got); diff != "" {
		t.Errorf("steps (-want +got):\n%s", diff)
	}
}

func TestAdmitToPairs(t *testing.T) {
	const public, private = "192.0.2.9", "10.0.0.9"
	for name, tt := range map[string]struct {
		members []string
		mode    api.EncryptionMode
		first   func(*api.Node) // edits n1
		addr    string
		joining func(*api.Node)
		want    string // the steps of n1, or words of the refusal
	}{
		"a new cluster":                      {members: []string{"192.0.2.1"}, addr: public, want: "03"},
		"a public node in a private cluster": {members: []string{"10.0.0.1", "10.0.0.2"}, addr: public, want: "003"},
		"a private cluster that encrypts":    {members: []string{"10.0.0.1"}, mode: api.EncryptionOn, addr: private, want: "03"},
		"a cluster that has yet to switch":   {members: []string{"192.0.2.1", "192.0.2.2"}, addr: public, want: "000"},
		"a cluster of 0.6.0":                 {members: []string{"192.0.2.1"}, first: goBack, addr: public, joining: goBack, want: "00"},
		"private without WireGuard":          {members: []string{"10.0.0.1"}, addr: private, joining: loseWireGuard, want: "00"},
		"off without WireGuard":              {members: []string{"192.0.2.1"}, mode: api.EncryptionOff, addr: public, joining: loseWireGuard, want: "00"},
		"no WireGuard":                       {members: []string{"192.0.2.1"}, addr: private, joining: loseWireGuard, want: "node n9 cannot encrypt (no module)"},
		"no WireGuard before the switch":     {members: []string{"192.0.2.1", "192.0.2.2"}, addr: public, joining: loseWireGuard, want: "node n9 cannot"},
		"a member without WireGuard":         {members: []string{"10.0.0.1"}, first: loseWireGuard, addr: public, want: "node n1 cannot encrypt"},
		"a node of 0.6.0":                    {members: []string{"192.0.2.1"}, addr: public, joining: goBack, want: "orch 0.6.0 on node n9 cannot"},
	} {
		c, joining := upgraded(t, tt.members...), pairsNode(9, tt.addr)
		if tt.mode != "" {
			c.commit(SetPairMode(c.snap, tt.mode))
		}
		if tt.first != nil {
			c.edit("n1", tt.first)
		}
		if tt.joining != nil {
			tt.joining(joining)
		}
		changes, err := AdmitToPairs(c.snap, joining)
		if err != nil {
			if !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), "--encryption off") || !strings.Contains(tt.want, " ") {
				t.Errorf("%s: %v, want %s", name, err, tt.want)
			}
			continue
		}
		c.commit(append(changes, api.Change{Node: joining}), nil)
		if got := c.steps("n1"); got != tt.want {
			t.Errorf("%s: steps %s, want %s", name, got, tt.want)
		}
	}
}
