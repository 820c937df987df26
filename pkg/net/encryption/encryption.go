// Package encryption reports pairs of nodes that should encrypt their tasks' traffic and do not, or cannot reach each
// other through WireGuard. pkg/plan/network decides which pairs encrypt.
package encryption

import (
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const name = "encryption"

// New returns the feature.
func New() feature.Feature { return feature.Feature{Name: name, Problems: problems} }

func problems(snap *api.Snapshot, _ time.Time) (list []api.Problem) {
	if snap.Cluster == nil {
		return nil
	}
	if broken := network.BrokenPairs(snap); broken != nil {
		list = append(list, api.Problem{Kind: api.KindCluster, Name: name, Code: api.ProblemTunnelBroken, Why: broken.Why, Do: broken.Do})
	}
	if held := network.PairObstacle(snap); held != nil && held.Do != "" {
		why := "traffic between tasks crosses the nodes' network unencrypted: " + held.Why
		list = append(list, api.Problem{Kind: api.KindCluster, Name: name, Code: api.ProblemUnencrypted, Why: why, Do: held.Do})
	}
	return list
}
