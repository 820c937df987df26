package services

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/home"
)

// Run creates the service for a task of `orch run`. A manager calls it for the user.
func (s *Server) Run(ctx context.Context, req *api.RunTaskRequest) (*api.OpenedRun, error) {
	if req.User != "" {
		var err error
		if ctx, err = feature.Confine(ctx, s.Manager, req.User, api.CallAttach.Path); err != nil {
			return nil, err
		}
	}
	edit := change.Run{RunTaskRequest: req}
	if file := req.Run.File; file != nil {
		if len(file.Services) != 1 {
			return nil, api.Errorf(api.CodeInvalid, "a run needs one service of the compose file, not %d", len(file.Services))
		}
		file.Services[0].TrimForRun()
		if err := file.ValidateRun(); err != nil {
			return nil, err
		}
		if _, _, err := s.askNodesFor(ctx, file); err != nil {
			return nil, err
		}
		edit.Directories = feature.AskDirectories(ctx, s.Manager, home.ToAsk(file.Services))
	}
	return feature.Commit(ctx, s.Manager, edit, func(plan *change.Plan) *api.OpenedRun {
		svc := plan.Outcomes[0].Service
		return &api.OpenedRun{ID: svc.ID, Name: svc.Spec.Name}
	})
}
