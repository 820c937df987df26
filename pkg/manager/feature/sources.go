package feature

import (
	"context"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// CallMeasureSource returns the size of the files that an import would copy. Package volumes answers it. It has no row in
// pkg/api, so only managers may call it.
var CallMeasureSource = api.UnaryCall[api.ImportSource, SourceSize]{Path: "/orch.agent/MeasureSource"}

// SourceSize describes the source of an import.
type SourceSize struct {
	Bytes  int64 `json:"bytes"`
	IsFile bool  `json:"isFile,omitempty"`
}

// measureTimeout is long, because a node visits each file.
const measureTimeout = 30 * time.Second

// MeasureImport asks a node for the sum of an import's sources.
func MeasureImport(ctx context.Context, m *Manager, v *api.VolumeImport) (sum SourceSize, _ error) {
	node := m.Replica.Snapshot().Nodes[v.Node]
	if node == nil || node.State != api.NodeReady {
		return sum, api.Errorf(api.CodeUnavailable, "node %s is not available", v.Hostname)
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	for _, s := range v.Sources {
		size, err := rpc.Do(ctx, m.Peers.Node(node), CallMeasureSource, &s)
		if err != nil {
			return SourceSize{}, err
		}
		sum.Bytes += size.Bytes
		sum.IsFile = sum.IsFile || size.IsFile
	}
	return sum, nil
}
