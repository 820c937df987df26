package keeper

import (
	"github.com/orch-dev/orch/loadbalancer"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor/wire"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// SetPaths sends the front doors the paths to other nodes that are not good. They forget them unless it is called again.
func (k *Keeper) SetPaths(bad map[api.NodeID]loadbalancer.Path) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(bad) > 0 || k.paths != nil && len(k.paths.Bad) > 0 {
		k.paths = &wire.Paths{Bad: bad}
		k.news.Wake()
	}
}

// Ejections returns the last reports of the connected front doors together.
func (k *Keeper) Ejections() outlier.Ejections {
	k.mu.Lock()
	defer k.mu.Unlock()
	var all []outlier.Ejections
	for _, d := range k.doors {
		all = append(all, d.ejections)
	}
	return outlier.Sum(all...)
}
