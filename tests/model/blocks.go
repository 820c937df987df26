package model

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/network"
)

var blockOperations = []operation{
	{name: "block a client", weight: 1, calls: []string{api.CallBlock.Path}, run: func(s *step) {
		s.orch("net %s 198.51.100.%d", oneOf(s, "block", "block --for 20s", "unblock"), s.IntN(3))
	}},
	{name: "keep a list of addresses", weight: 1, calls: []string{api.CallSetList.Path, api.CallRemoveList.Path}, run: func(s *step) {
		args := strings.Fields("net list set bans - " + oneOf(s, "--block", "--block --force", "--block=false", ""))
		ranges := oneOf(s, "203.0.113.0/24\n", "203.0.113.9\n2001:db8::/32\n", "0.0.0.0/0\n", "# none\n") // 0.0.0.0/0 has all nodes
		s.execute(&command{door: s.anyDoor(), args: args, stdin: ranges})
		if s.chance(40) {
			s.orch("net list rm bans")
		}
	}},
}

// watchBlocks checks that the blocks end in time and spare the nodes, and that the kernel of each ready node has them.
func watchBlocks(w *world) watcher {
	return watcher{unsettled: func() string {
		all, err := network.BlockRecords.All(w.state)
		must(err)
		for _, id := range api.SortedKeys(all) {
			for _, end := range *all[id] {
				if leader := w.leader(); end != 0 && leader != nil && leader.clock.Now().Sub(time.Unix(end, 0)) > time.Second {
					return "a block has outlived its end"
				}
			}
		}
		want := new(network.Blocklist).Of(w.state)
		for _, n := range api.Sorted(w.state.Nodes) {
			if slices.ContainsFunc(want, func(r netip.Prefix) bool { return r.Contains(n.Addr) }) {
				return "node " + n.Hostname + " is blocked"
			}
			if m := w.machineOf(n.ID); n.State == api.NodeReady && m != nil && m.kernel != nil && !slices.Equal(m.kernel.plan.Rules.Blocked, want) {
				return fmt.Sprintf("the kernel of %v blocks %v, and the state %v", m, m.kernel.plan.Rules.Blocked, want)
			}
		}
		return ""
	}}
}
