package services

import (
	"context"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/control/images"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// prepared is an edit that needs the nodes, with their answers.
type prepared struct {
	change.Edit
	warnings []string
}

// askNodesFor pins the images of a request, and asks the nodes whether they can run its services. It
// changes nothing.
func (s *Server) askNodesFor(ctx context.Context, req *api.DeployRequest) (p prepared, pinned images.Pinned, err error) {
	if pinned, err = s.Images.Pin(ctx, req); err != nil {
		return p, pinned, err
	}
	surveyed, err := s.Features.Preflight(ctx, s.Manager, req)
	if err != nil {
		return p, pinned, err
	}
	p.warnings = slices.Concat(pinned.Warnings, surveyed)
	if taken := s.FindTakenPort(ctx, req.Services); taken != nil {
		return p, pinned, api.Errorf(api.CodeConflict, "service %s: port %d/%s is taken on %s: a process there listens on it; publish another port, or stop the process",
			taken.Service, taken.Published, taken.Protocol, strings.Join(taken.Nodes, ", "))
	}
	return p, pinned, nil
}
