package mirrors

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/storage/mirrors/blockdev"
)

// A copy's process outlives each upgrade, so one of version 0.4 may still run. It cannot serve a join or a comparison,
// and a second copy that it has filled may lack a block. So the primary's node has such processes replaced. Their
// copies have no token, so the next join compares everything.

// hasLinkOf04 reports whether a process of version 0.4 is at either end of a link that holds. The primary gives such a
// link up before it carries out any order, so no switch promotes that copy. The next join replaces the second's process.
func hasLinkOf04(status blockdev.Status) bool {
	return status.State == blockdev.Mirrored && !status.ComparesItself
}

// askForMount has the leader stop the tasks and order a new mount, which replaces the primary's process.
// It records another flush as mounted, because a leader of each version then gives that order.
func (c *localCopy) askForMount(ctx context.Context, m *api.Mirror) error {
	if m.Mounted.SelfFlush != m.SelfFlush { // the order is on its way
		return nil
	}
	other := m.Mounted
	other.SelfFlush = !m.SelfFlush
	return c.claimMounted(ctx, m, other)
}
