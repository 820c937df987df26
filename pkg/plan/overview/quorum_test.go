package overview

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// afterPowerCut is the state of n1, which has returned alone. It says that everything runs.
func afterPowerCut() *Cluster {
	c := &Cluster{Usage: &api.ClusterUsage{
		Nodes:    []api.NodeUsage{{ID: "n1", Tasks: 2, Ended: 2}, {ID: "n2", Tasks: 1, Error: "no", Silent: true}, {ID: "n3", Tasks: 1, Error: "no", Silent: true}},
		Services: []api.ServiceUsage{{ID: "db", Tasks: 1, Ended: 1}, {ID: "web", Tasks: 3, Ended: 1, Unmeasured: 2}},
	}}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.Nodes = append(c.Nodes, api.NodeEntry{Node: api.Node{ID: api.NodeID(name), Hostname: name, State: api.NodeReady}, Voter: true})
	}
	for _, u := range c.Usage.Services {
		c.Services = append(c.Services, api.ServiceEntry{
			Service: api.Service{ID: u.ID, Spec: api.ServiceSpec{Name: string(u.ID)}},
			Status:  api.ServiceStatus{Desired: u.Tasks, Running: u.Tasks, Converged: true},
		})
	}
	return c
}

func TestProblemsWithoutQuorum(t *testing.T) {
	const (
		lost    = "cluster no leader: no quorum: 2 of 3 managers needed, 1 up; missing: n2, n3"
		n2, n3  = "n2 down: it does not respond", "n3 down: it does not respond"
		unknown = "2 tasks unknown (no answer from the node)"
		stays   = "; without a leader, none is replaced or started after a reboot"
	)
	for name, tt := range map[string]struct {
		change func(*Cluster)
		want   []string
	}{
		"power cut": {func(c *Cluster) { c.Nodes[0].State = api.NodeDown }, []string{
			lost, "tasks nothing is known to run: 2 tasks stopped, " + unknown + stays, n2, n3, "db 0/1: 1 task stopped", "web 0/3: 1 task stopped, " + unknown}},
		"n1 stayed up": {func(c *Cluster) { c.Usage.Services[0].Ended, c.Usage.Services[1].Ended = 0, 0 }, []string{
			lost, "tasks 2 known to run: " + unknown + stays, n2, n3, "web 1/3: " + unknown}},
		"election": {func(c *Cluster) {
			c.Usage = &api.ClusterUsage{Services: []api.ServiceUsage{{ID: "db", Tasks: 1}, {ID: "web", Tasks: 3}}}
		}, []string{"cluster no leader: 3 of 3 managers answer, enough for a quorum, but no leader does"}},
		"with a leader, its state counts": {func(c *Cluster) { c.Nodes[0].Leader = true }, nil},
	} {
		c := afterPowerCut()
		tt.change(c)
		shared := cmp.Diff(&api.ClusterUsage{}, c.Usage)
		var got []string
		for _, p := range Problems(Observed(c)) {
			got = append(got, p.Name+" "+p.State+": "+p.Why)
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if cmp.Diff(&api.ClusterUsage{}, c.Usage) != shared {
			t.Errorf("%s: the load has changed, which the page's visitors share", name)
		}
	}
}

func TestAdviceWithoutQuorum(t *testing.T) {
	for _, tt := range []struct {
		managers      int
		missing, want string
	}{
		{0, "", "start a majority of the managers; "},
		{1, "a", "start a, or repair the network; if no manager is left"},
		{2, "b", "start b, or repair the network; if they are lost for good"},
		{3, "c", "wait a few seconds"},
		{3, "b c", "start b or c, or repair the network; if they are lost for good"},
		{3, "a b c", "start 2 of a, b and c, or repair the network; if no manager is left"},
		{5, "b c d e", "start 2 of b, c, d and e, or repair the network; if they are lost for good"},
	} {
		if got := NoLeader(tt.managers, strings.Fields(tt.missing)).Do; !strings.HasPrefix(got, tt.want) {
			t.Errorf("%d managers without %q: %q, want %q", tt.managers, tt.missing, got, tt.want)
		}
	}
}

func TestNoLeaderBecauseOfDisks(t *testing.T) {
	full, hangs := api.BrokenDisk{Hostname: "n2", Fault: api.DiskFull}, api.BrokenDisk{Hostname: "n3", Fault: api.DiskHangs}
	for _, tt := range []struct {
		got     Problem
		why, do string
	}{
		{NoLeader(3, []string{"n3"}, full), "the disk of n2 is full, n3 does not answer", "free some space on n2 or start n3;"},
		{NoLeader(3, []string{"n3"}, full, hangs), "the disk of n2 is full, the disk of n3 hangs", "free some space on n2 or repair the disk of n3;"},
		{NoLeader(3, nil, full), "enough for a quorum, but no leader does", "wait a few seconds"},
	} {
		if !strings.HasSuffix(tt.got.Why, tt.why) || !strings.HasPrefix(tt.got.Do, tt.do) {
			t.Errorf("got %q and %q, want %q and %q", tt.got.Why, tt.got.Do, tt.why, tt.do)
		}
	}
}
