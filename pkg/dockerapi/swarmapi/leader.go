package swarmapi

import (
	"context"
	"encoding/json"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/rpc"
)

// edits plan the changes of all objects but services. Each returns the ID of its object.
var edits = map[api.Kind]func(*change.Plan, *api.DockerChange) (string, error){
	api.KindNetwork: editNetwork, api.KindSecret: editFile, api.KindConfig: editFile, api.KindNode: nameNode,
}

// ServeChanges adds the leader's procedure.
func ServeChanges(mux *rpc.Mux, m *feature.Manager) {
	rpc.Serve(mux, api.CallDockerChange, func(ctx context.Context, req *api.DockerChange) (*api.DockerChanged, error) {
		if req.Kind == api.KindService {
			return changeService(ctx, m, req)
		}
		edit := edits[req.Kind]
		if edit == nil {
			return nil, unknownChange(req)
		}
		return commit(ctx, m, func(p *change.Plan) (string, error) { return edit(p, req) })
	})
}

func unknownChange(req *api.DockerChange) error {
	return api.Errorf(api.CodeInvalid, "this manager cannot %s a %s through Docker's API", req.Action, req.Kind)
}

// specOf decodes the spec of a change.
func specOf[T any](req *api.DockerChange) (*T, error) {
	spec := new(T)
	if err := json.Unmarshal(req.Spec, spec); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "invalid spec of a %s: %v", req.Kind, err)
	}
	return spec, nil
}
