package cmdtest

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/orch-dev/orch/cmd/orch/internal/clitest"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/overview"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Wanted refuses references to other objects than these.
func Wanted(refs []string, known ...string) error {
	for _, ref := range refs {
		if !strings.Contains(" "+strings.Join(known, " ")+" ", " "+ref+" ") {
			return api.Errorf(api.CodeNotFound, "nothing is called %q", ref)
		}
	}
	return nil
}

// ServeTop answers as a manager of the cluster would. While gone is set, it fails.
func ServeTop(t *testing.T, c *overview.Cluster, gone *atomic.Bool) (host string) {
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallUsage, func(context.Context, *api.UsageRequest) (*api.ClusterUsage, error) { return c.Usage, nil })
	rpc.Serve(mux, api.CallNodes, func(context.Context, *api.NodesRequest) (*api.NodeList, error) {
		return &api.NodeList{Nodes: c.Nodes}, nil
	})
	rpc.Serve(mux, api.CallServices, func(_ context.Context, req *api.ServicesRequest) (*api.ServiceList, error) {
		if len(req.Services) == 0 {
			return &api.ServiceList{Services: c.Services}, nil
		}
		return &api.ServiceList{Services: c.Services[:1]}, Wanted(req.Services, "shop_db")
	})
	rpc.Serve(mux, api.CallInfo, func(context.Context, *api.Empty) (*api.Info, error) { return &api.Info{}, nil })
	rpc.Serve(mux, api.CallAskDiagnose, func(context.Context, *api.Ask[api.Empty]) (*api.Answers[api.NodeFacts], error) {
		return &api.Answers[api.NodeFacts]{}, nil
	})
	rpc.ServeStream(mux, api.CallEvents, func(_ context.Context, req *api.EventsRequest, send func(*api.Events) error) error {
		return send(&api.Events{Events: slices.DeleteFunc(slices.Clone(c.Events), func(e api.ClusterEvent) bool { return e.At.Before(req.Since) })})
	})
	return "unix://" + clitest.ServeLocal(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case gone.Load():
			rpc.WriteError(w, r, api.Errorf(api.CodeUnavailable, "gone %s", clitest.Said))
		case !c.Nodes[0].Leader && api.Procedures[r.URL.Path].By == api.ByLeader && rpc.ReadOf(r) != api.ReadStale:
			rpc.WriteError(w, r, api.Errorf(api.CodeUnavailable, "no quorum"))
		default:
			mux.ServeHTTP(w, r)
		}
	}))
}
