package model

import (
	"context"
	"net/http"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/accesslog"
	"github.com/orch-dev/orch/pkg/plan/logfilter"
	"github.com/orch-dev/orch/pkg/rpc"
)

const diskSize = 100 << 30

// serve adds the procedures that pkg/node answers in the product.
func (d *daemon) serve() {
	agent.ServeImages(d.mux, func(context.Context) (agent.ImageStore, error) { return imageStore{engineClient{d}}, nil }, d.clock.Now)
	agent.ServeOutput(d.mux, engineClient{d}, logfilter.Filter{Requests: accesslog.Matcher}, func(*api.KeptLogsRequest) *api.KeptLogs { return &api.KeptLogs{} })
	agent.ServeAttach(d.mux, func() (agent.Access, error) { return access{engineClient: engineClient{d}}, nil })
	agent.ServePaths(d.mux, func(string) agent.PathKind { return agent.FilledDirectory }, nil)
	agent.ServeListeners(d.mux, func() (*api.Listeners, error) { return &api.Listeners{}, nil })
	rpc.Serve(d.mux, api.CallClock, func(context.Context, *api.Empty) (*api.Clock, error) {
		return &api.Clock{Now: d.clock.Now()}, nil
	})
	rpc.Serve(d.mux, api.CallLoad, func(_ context.Context, req *api.LoadRequest) (*api.Load, error) {
		defer d.enter()()
		disk := api.DiskUsage{Path: "/var/lib/docker", Size: diskSize, Free: diskSize - d.buildCache}
		return &api.Load{Span: max(req.Span, time.Second), CPUs: 2, MemoryTotal: 4 << 30, Disks: []api.DiskUsage{disk}}, nil
	})
	rpc.Serve(d.mux, api.CallRaft, onManager(d, progress))
	rpc.Serve(d.mux, api.CallDisk, func(context.Context, *api.Empty) (*api.Disk, error) {
		return &api.Disk{Write: time.Millisecond}, nil
	})
	rpc.Serve(d.mux, api.CallInfo, d.answerInfo)
	d.serveMembership()
}

// ServeHTTP answers calls from the local socket and from other machines.
func (d *daemon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	leave := d.enter()
	g, member, unavailable := d.manager, d.agent, d.process.unavailable()
	leave()
	procedure, known := api.Procedures[r.URL.Path]
	caller := rpc.CallerOf(r.Context())
	switch {
	case known && procedure.By != api.ByNode && member == nil:
		rpc.WriteError(w, r, unavailable)
	case known && procedure.By != api.ByNode && g != nil:
		g.control.ServeHTTP(w, r)
	case known && procedure.By != api.ByNode && procedure.Access == api.AccessMember:
		rpc.WriteError(w, r, api.Errorf(api.CodeUnavailable, "node %s is no manager", d.name))
	case known && procedure.By != api.ByNode:
		rpc.WriteError(w, r, api.Errorf(api.CodeDenied, "node %s is no manager: run this on a manager", d.name))
	case r.URL.Path == api.CallGroup.Path: // it also answers managers that were left behind
		d.mux.ServeHTTP(w, r)
	case !caller.Local && caller.Role != api.RoleUser && member != nil && !mayCall(member.View(), caller.Node, procedure):
		rpc.WriteError(w, r, api.Errorf(api.CodeDenied, "node %s is not a manager of this cluster (any more)", caller.Node))
	default:
		d.mux.ServeHTTP(w, r)
	}
}

// mayCall reports whether a node may call another one, by the view of the latter.
func mayCall(view *api.Snapshot, caller api.NodeID, procedure api.Procedure) bool {
	if view == nil {
		return true
	}
	node := view.Nodes[caller]
	return node != nil && (node.Role == api.RoleManager || !procedure.Access.ManagersOnly())
}

// onManager returns a handler that fails on a node that is not a manager.
func onManager[Res any](d *daemon, answer func(context.Context, *manager) (*Res, error)) func(context.Context, *api.Empty) (*Res, error) {
	return func(ctx context.Context, _ *api.Empty) (*Res, error) {
		defer d.enter()()
		if d.manager == nil {
			return nil, d.noManager()
		}
		return answer(ctx, d.manager)
	}
}

func (d *daemon) noManager() error {
	if d.agent == nil {
		return d.process.unavailable()
	}
	return api.Errorf(api.CodeInvalid, "node %s is a worker", d.name)
}

func progress(_ context.Context, g *manager) (*api.RaftInfo, error) {
	return &api.RaftInfo{Term: g.raft.term, Applied: g.raft.index(g.raft.applied)}, nil
}

func (d *daemon) answerInfo(context.Context, *api.Empty) (*api.Info, error) {
	defer d.enter()()
	info := &api.Info{ClusterID: d.identity.Cluster, Node: *d.describe(d.engine.running), CertificateEnds: d.now().AddDate(0, 2, 0)}
	info.Locked, info.Refused = d.process.locked, d.refused()
	if d.manager == nil {
		return info, nil
	}
	view, leader := d.manager.raft.store.Snapshot(), d.manager.raft.knownLeader()
	info.Nodes, info.Managers, info.Services, info.NoLeader = len(view.Nodes), len(view.Managers()), len(view.Services), leader == nil
	if leader != nil {
		info.Leader = leader.daemon.name
	}
	if self := view.Nodes[d.identity.Node]; self != nil {
		info.Node, info.Lease, info.Pool = *self, view.Cluster.LeaseTimeout, view.Cluster.Pool
	}
	return info, nil
}
