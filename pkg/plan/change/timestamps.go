package change

import (
	"reflect"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// Stamped returns a user's changes with the times at which objects were created, and services
// updated.
func Stamped(snap *api.Snapshot, changes []api.Change, now time.Time) []api.Change {
	out := slices.Clone(changes)
	for i, c := range out {
		switch {
		case c.Delete:
		case c.Service != nil:
			next, old := *c.Service, snap.Services[c.Service.ID]
			if old == nil {
				next.CreatedAt = now
			}
			if old == nil || !reflect.DeepEqual(old.Spec, next.Spec) {
				next.UpdatedAt = now
			}
			out[i].Service = &next
		case c.Network != nil && snap.Networks[c.Network.ID] == nil:
			next := *c.Network
			next.CreatedAt = now
			out[i].Network = &next
		case c.Node != nil && snap.Nodes[c.Node.ID] == nil:
			next := *c.Node
			next.JoinedAt = now
			out[i].Node = &next
		}
	}
	return out
}
