package agents

import (
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A node can report only its own tunnel keys. The managers keep at most two of them.
func TestReportOfKeys(t *testing.T) {
	key := func(epoch uint64, n byte) api.TunnelKey {
		return api.TunnelKey{Epoch: epoch, Public: append([]byte{n}, make([]byte, api.TunnelKeyBytes-1)...)}
	}
	snap := state()
	snap.Nodes = map[api.NodeID]*api.Node{
		"a": {ID: "a", Info: api.NodeInfo{Encryption: &api.Encryption{Keys: []api.TunnelKey{key(1, 7)}}}},
		"b": {ID: "b"},
	}
	report := func(keys ...api.TunnelKey) []api.TunnelKey {
		changes := PlanReport(snap, &api.Report{Node: "b", Info: &api.NodeInfo{Encryption: &api.Encryption{Keys: keys}}}, time.Unix(0, 0))
		return changes[0].Node.Info.Encryption.Keys
	}
	if got := report(key(1, 7), key(2, 8)); len(got) != 1 || got[0].Epoch != 2 {
		t.Errorf("with another node's key: %v", got)
	}
	if got := report(key(1, 1), key(2, 2), key(3, 3)); len(got) != 2 {
		t.Errorf("with too many keys: %v", got)
	}
	if got := report(api.TunnelKey{Epoch: 1, Public: []byte("short")}); len(got) != 0 {
		t.Errorf("with a malformed key: %v", got)
	}
}
