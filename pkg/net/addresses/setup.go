package addresses

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

// setup is what a node needs from the cluster's state.
type setup struct {
	Addresses []addressholder.Address `json:"addresses"` // Unfit has only the reasons that the state shows
	Nodes     map[api.NodeID]bool     `json:"nodes"`     // see addressholder.Input
}

func setupOf(view *api.Snapshot, self api.NodeID) (setup, error) {
	list, err := List(view)
	if len(list) == 0 {
		return setup{}, err
	}
	s := setup{Nodes: make(map[api.NodeID]bool)}
	for id, n := range view.Nodes {
		s.Nodes[id] = n.State == api.NodeReady
	}
	for _, a := range list {
		unfit := notMember
		if n := view.Nodes[self]; n != nil {
			unfit = excluded(view, n, a.Labels)
		}
		better, lacks := betterNodes(view, a.Addr, self)
		s.Addresses = append(s.Addresses, addressholder.Address{Addr: a.Addr, Routed: a.Routed, Unfit: unfit, Better: better, Lacks: lacks})
	}
	return s, nil
}

// saved lets a restarted daemon continue without a manager. Its file lasts until the next boot, like the data plane's
// maps: a node that has the file can serve clients.
type saved struct {
	Node   api.NodeID                         `json:"node"`
	Setup  setup                              `json:"setup"`
	Claims map[netip.Addr]addressholder.Claim `json:"claims"`
}

// load returns nothing if there is no file, or if the file is from the node's previous cluster.
func load(host Host, self api.NodeID) (s saved, _ error) {
	text, err := host.Load()
	if errors.Is(err, fs.ErrNotExist) {
		return saved{}, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil || s.Node != self {
		return saved{}, err
	}
	return s, nil
}

func (s saved) write(host Host) error {
	if len(s.Setup.Addresses) == 0 {
		return host.Save(nil)
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return host.Save(text)
}
