package agents

import (
	"bytes"
	"encoding/json"
	"net/netip"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/internal/fixture"
	"github.com/orch-dev/orch/pkg/rpc"
)

// decoded returns an update as an agent reads it.
func decoded(encoded *rpc.Encoded) *api.StateUpdate {
	u := new(api.StateUpdate)
	if err := json.Unmarshal(bytes.Join(*encoded, nil), u); err != nil {
		panic(err)
	}
	return u
}

// fullView returns the first update of a node's stream, with one change for each object.
func fullView(node api.NodeID, snap *api.Snapshot) *api.StateUpdate {
	u := decoded(must(View(node, snap)))
	u.Changes = api.Merge(u.Changes)
	return u
}

var comparable = cmpopts.EquateComparable(netip.Addr{})

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var state, t0 = fixture.State, fixture.T0
