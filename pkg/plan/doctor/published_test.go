package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestHiddenListener(t *testing.T) {
	facts := healthy()
	facts.Hidden = []api.HiddenListener{{Addr: netip.MustParseAddrPort("0.0.0.0:8090"), Service: "web"}}
	got := faults(t, evaluate(facts))
	const want = "a process of this node listens on 0.0.0.0:8090, but web publishes that port and gets its clients"
	if len(got) != 1 || got[0].Found != want || !strings.Contains(got[0].Do, "`ss -ltnp sport = :8090` on n1") {
		t.Errorf("got %+v, want %q", got, want)
	}
	facts.Hidden[0].Protocol, facts.Hidden[0].KeepsClients = api.UDP, true
	got = faults(t, evaluate(facts))
	const wantKept = "a process of this node listens on 0.0.0.0:8090/udp, so web does not answer on that port of this node"
	if len(got) != 1 || got[0].Found != wantKept || !strings.Contains(got[0].Do, "`ss -lunp sport = :8090` on n1") {
		t.Errorf("got %+v, want %q", got, wantKept)
	}
}

func TestTasksWithoutIPv6(t *testing.T) {
	tasks := []string{"web.1"}
	for _, c := range []struct {
		name    string
		n2      api.IPv6Facts
		mtu     int
		clients bool // at n1
		why, do string
	}{
		{"turned off", api.IPv6Facts{Off: true, Lacking: tasks}, 1500, true, "IPv6 is turned off on this node", "disable_ipv6=0"},
		{"small MTU", api.IPv6Facts{Lacking: tasks}, 1329, true, "the MTU of eth0 is below 1330", "raise the MTU"},
		{"turned on again", api.IPv6Facts{Lacking: tasks}, 1330, true, "they started while this node could give them none", "`orch restart web.1`"},
		{"no node has IPv6", api.IPv6Facts{Off: true, Lacking: tasks}, 1500, false, "", ""},
		{"no task gets clients", api.IPv6Facts{Off: true}, 1500, true, "", ""},
	} {
		n1, n2 := healthy(), healthy()
		n1.IPv6.Clients = c.clients
		n2.IPv6, n2.UplinkMTU, n2.TaskLinks = c.n2, c.mtu, nil
		answers := &api.Answers[api.NodeFacts]{Nodes: []api.Answer[api.NodeFacts]{{Node: "a", Hostname: "n1", Answer: n1}, {Node: "b", Hostname: "n2", Answer: n2}}}
		var got, do, want string
		for _, f := range faults(t, Evaluate(answers)) {
			got += f.Node + ": " + f.Found
			do += f.Do
		}
		if c.why != "" {
			want = "n2: IPv6 clients of n1 time out when they are sent to web.1: these tasks have no IPv6 address, because " + c.why
		}
		if got != want || !strings.Contains(do, c.do) {
			t.Errorf("%s: got %q with the advice %q; want %q with %q", c.name, got, do, want, c.do)
		}
	}
}
