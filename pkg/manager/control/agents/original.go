package agents

import (
	"context"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// originalTimeout limits the call of a node's recorded address. The report of a node that has moved waits
// for it, and must not time out.
const originalTimeout = 500 * time.Millisecond

// refuseCopy refuses a report from a new address while a machine runs as the node at the recorded one: it responds,
// or has reported within half a lease. refuseCopy returns the refusal as a response or an error, otherwise neither.
func (s *Server) refuseCopy(ctx context.Context, node *api.Node, req *api.Report, lease time.Duration) (refusal *api.ReportResponse, err error) {
	if req.Addr == netip.AddrPortFrom(node.Addr, node.APIPort) {
		s.reportedInPlace.Store(node.ID, s.Now())
	}
	if !req.Addr.IsValid() || req.Addr.Addr() == node.Addr || node.State != api.NodeReady {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, originalTimeout)
	defer cancel()
	_, silent := rpc.Do(ctx, s.Peers.Node(node), api.CallClock, &api.Empty{})
	last, known := s.reportedInPlace.Load(node.ID)
	switch {
	case silent == nil:
		return &api.ReportResponse{Original: node.Addr}, nil
	case known && s.Now().Sub(last.(time.Time)) < lease/2:
		return nil, api.Errorf(api.CodeUnavailable, "node %s has just reported from %s, and cannot move yet", node.Hostname, node.Addr)
	}
	return nil, nil
}
