package node

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/tree"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/net/netdev"
	"github.com/orch-dev/orch/pkg/rpc"
)

// newServer returns a server of the API. The audit trail sees each of its calls.
func (b *base) newServer(handler http.Handler, log *slog.Logger) *rpc.Server {
	server := rpc.NewServer(handler, b.sec, log)
	server.SetWitness(b.trail.Witness)
	return server
}

// knownState returns a manager's replica, or a worker's view of it. It returns nil on a node that has neither.
func (n *node) knownState() *api.Snapshot {
	m, err := n.member()
	if err != nil {
		return nil
	}
	if g := m.manager.Load(); g != nil {
		return g.replica.LastKnown()
	}
	return m.view()
}

// clusterPrefix begins the paths that managers answer for the cluster.
const clusterPrefix = "/orch.cluster/"

// handle registers the procedures of the API. control.Server answers those of the cluster.
func (n *node) handle() {
	rpc.Serve(n.mux, api.CallInit, n.Init)
	rpc.Serve(n.mux, api.CallJoin, n.Join)
	rpc.ServeStream(n.mux, api.CallLeave, n.Leave)
	rpc.Serve(n.mux, api.CallDismiss, n.Dismiss)
	rpc.Serve(n.mux, api.CallInfo, n.Info)
	rpc.Serve(n.mux, api.CallRaft, onManager(n, (*manager).progress))
	rpc.Serve(n.mux, api.CallUnlock, n.Unlock)
	rpc.ServeUpload(n.mux, api.CallRestore, n.Restore)
	rpc.Serve(n.mux, api.CallRestoreFromStore, n.RestoreFromStore)
	rpc.Serve(n.mux, api.CallRestored, n.Restored)
	rpc.Serve(n.mux, api.CallSurvey, onManager(n, (*manager).survey))
	rpc.Serve(n.mux, api.CallGroup, onManager(n, (*manager).describeGroup))
	rpc.Serve(n.mux, api.CallRecover, func(ctx context.Context, req *api.RecoverRequest) (*api.Survey, error) {
		n.changing.Lock()
		defer n.changing.Unlock()
		return onManager(n, (*manager).recover)(ctx, req)
	})
	n.mux.HandlePrefix(clusterPrefix, http.HandlerFunc(n.serveCluster))
	rpc.Serve(n.mux, api.CallDisk, n.Disk)
	n.mux.HandlePrefix("/orch.agent/", http.HandlerFunc(n.serveMember))
	rpc.Serve(n.mux, api.CallClock, func(context.Context, *api.Empty) (*api.Clock, error) {
		return &api.Clock{Now: time.Now()}, nil
	})
	agent.ServePaths(n.mux, kindOfPath, func(ctx context.Context, path string) error {
		m, err := n.member()
		if err != nil {
			return err
		}
		return m.engine.CreateSource(ctx, path)
	})
	agent.ServeListeners(n.mux, netdev.Listeners)
}

func kindOfPath(path string) agent.PathKind {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return agent.NoPath
	case !info.IsDir():
		return agent.File
	}
	if isEmpty, _ := tree.Empty(path); isEmpty { // a directory that cannot be listed may have files
		return agent.EmptyDirectory
	}
	return agent.FilledDirectory
}

// handle registers the procedures that need a member's parts, and those of its features.
func (m *member) handle() {
	m.mux = rpc.NewMux()
	rpc.Serve(m.mux, api.CallDiagnose, m.diagnose)
	rpc.Serve(m.mux, api.CallBypassed, m.bypassed)
	rpc.Serve(m.mux, api.CallLoad, m.load)
	m.expiry.Serve(m.mux)
	agent.ServeOutput(m.mux, m.engine, logFilter, m.engine.KeptLogs)
	agent.ServeAttach(m.mux, func() (agent.Access, error) { return access{m.engine, m.view}, nil })
	agent.ServeImages(m.mux, func(context.Context) (agent.ImageStore, error) { return m.engine.Images, nil }, time.Now)
	agent.ServeNet(m.mux, m.network, m.view)
	for _, f := range m.features {
		if f.ServeNode != nil {
			f.ServeNode(m.mux)
		}
	}
}

// serveMember answers the procedures of member.handle, or says why this node cannot.
func (n *node) serveMember(w http.ResponseWriter, r *http.Request) {
	m, err := n.member()
	if err != nil {
		rpc.WriteError(w, r, err)
		return
	}
	m.mux.ServeHTTP(w, r)
}

// onManager returns a handler for a method of the manager. It fails while the node is none.
func onManager[Req, Res any](n *node, answer func(*manager, context.Context, *Req) (*Res, error)) func(context.Context, *Req) (*Res, error) {
	return func(ctx context.Context, req *Req) (*Res, error) {
		g, err := n.manager()
		if err != nil {
			return nil, err
		}
		return answer(g, ctx, req)
	}
}

// member returns what runs in the state member, or an error that explains the current state.
func (n *node) member() (*member, error) {
	s := n.current()
	if m, running := s.(*member); running {
		return m, nil
	}
	return nil, n.cannotServe(s.unavailable(), tryAnotherManager)
}

// manager returns what runs on a manager, or an error that says why there is none.
func (n *node) manager() (*manager, error) {
	m, err := n.member()
	if err != nil {
		return nil, err
	}
	if g := m.manager.Load(); g != nil {
		return g, nil
	}
	return nil, &rpc.ErrorByCaller{
		Operator: api.Errorf(api.CodeInvalid, "node %s is a worker: run this on a manager; if none is left, restore a backup (`orch cluster restore`)", n.Hostname),
		User:     n.userAtWorker(),
		Node:     api.Errorf(api.CodeInvalid, "node %s is a worker: ask a manager", n.Hostname),
	}
}

// ServeHTTP answers calls from the local socket and from other nodes.
func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := n.mayCall(rpc.CallerOf(r.Context()), r.URL.Path); err != nil {
		rpc.WriteError(w, r, err)
		return
	}
	ctx, err := n.confine(r.Context(), r.URL.Path)
	if err != nil {
		rpc.WriteError(w, r, err)
		return
	}
	n.mux.ServeHTTP(w, r.WithContext(ctx))
}

// confine adds a deployer's limits to a call that this node answers. control.Server does that for the others.
func (n *node) confine(ctx context.Context, procedure string) (context.Context, error) {
	caller := rpc.CallerOf(ctx)
	if caller.Role != api.RoleUser || api.Procedures[procedure].By != api.ByNode {
		return ctx, nil
	}
	g, err := n.manager()
	if err != nil {
		return nil, err
	}
	return feature.Confine(ctx, g.control.Manager, caller.Node, procedure)
}

// mayCall returns an error if a caller may not call one of the procedures that every node answers.
// control.Server authorizes calls of the others.
func (n *node) mayCall(caller rpc.Caller, procedure string) error {
	if caller.Local || strings.HasPrefix(procedure, clusterPrefix) { // a node's procedure may have no row
		return nil
	}
	m, err := n.member()
	switch {
	case err != nil:
		return err
	case caller.Role == api.RoleUser:
		return m.mayUse(caller, procedure)
	case procedure == api.CallGroup.Path: // which answers managers that were left behind, too
		return nil
	}
	return m.checkNode(m.view(), caller, procedure)
}

// checkNode is checkCaller, and also refuses the nodes that a manager's replica knows as removed. The replica may be
// ahead of the view, and a manager that has started without a leader has no view at all.
func (b *base) checkNode(view *api.Snapshot, caller rpc.Caller, procedure string) error {
	if known := b.standing.state(); known != nil {
		for _, id := range []api.NodeID{caller.Node, caller.By} {
			if known.IsRemoved(id) {
				return api.Errorf(api.CodeDenied, "node %s is not a member of this cluster (any more)", id)
			}
		}
	}
	return checkCaller(view, caller, procedure)
}

// mayUse is mayCall for users. Only managers know them.
func (m *member) mayUse(caller rpc.Caller, procedure string) error {
	g := m.manager.Load()
	if g == nil {
		return m.userAtWorker()
	}
	if caller.By != "" {
		if err := g.control.MayForward(caller.By); err != nil {
			return err
		}
	}
	return g.control.AuthorizeUser(caller.Node, procedure)
}

// checkCaller returns an error if a node may not call a procedure. Its certificate may name a role
// that it has lost since, so the cluster's state decides. A node that has just started has no view
// of the state, and relies on the certificate.
func checkCaller(view *api.Snapshot, caller rpc.Caller, procedure string) error {
	if caller.Local || view == nil {
		return nil
	}
	switch role := roleOf(view, caller.Node); {
	case caller.By != "" && roleOf(view, caller.By) != api.RoleManager:
		return api.Errorf(api.CodeDenied, "node %s is not a manager of this cluster (any more)", caller.By)
	case role == "":
		return api.Errorf(api.CodeDenied, "node %s is not a member of this cluster (any more)", caller.Node)
	case role != api.RoleManager && api.Procedures[procedure].Access.ManagersOnly():
		return api.Errorf(api.CodeDenied, "node %s is not a manager of this cluster (any more)", caller.Node)
	}
	return nil
}

// roleOf returns a node's role in the cluster's state; "" if the state is unknown or lacks the node.
func roleOf(view *api.Snapshot, id api.NodeID) api.Role {
	if view == nil || view.Nodes[id] == nil {
		return ""
	}
	return view.Nodes[id].Role
}

// serveCluster answers the cluster's API on a manager. A worker does not forward calls, so that an
// attacker on a worker cannot speak for others.
func (n *node) serveCluster(w http.ResponseWriter, r *http.Request) {
	m, err := n.member()
	if err != nil {
		rpc.WriteError(w, r, err)
		return
	}
	if g := m.manager.Load(); g != nil {
		g.control.ServeHTTP(w, r)
		return
	}
	code := api.CodeDenied
	if api.Procedures[r.URL.Path].Access == api.AccessMember { // the caller is an agent, which then asks another manager
		code = api.CodeUnavailable
	}
	managers := m.managerNames()
	rpc.WriteError(w, r, &rpc.ErrorByCaller{
		Operator: api.Errorf(code, "node %s is a worker: run this on a manager (%s)", n.Hostname, managers),
		User:     n.userAtWorker(),
		Node:     api.Errorf(code, "node %s is a worker: ask a manager (%s)", n.Hostname, managers),
	})
}
