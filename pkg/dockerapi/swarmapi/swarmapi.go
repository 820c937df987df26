// Package swarmapi answers the Swarm part of Docker's API on a manager. Reads come from the manager's own replica.
// Writes go to the leader as an api.DockerChange, and take the one write path there.
package swarmapi

import (
	"context"
	"net/http"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Server answers the routes under /swarm, /nodes, /services, /tasks, /secrets and /configs. It expects paths
// without a version, and dialect.WithVersion in the context.
type Server struct {
	m      *feature.Manager
	client *rpc.Client // of the node's own API, which forwards to the leader
	mux    *http.ServeMux
	events eventLog
}

// New returns the server of a manager.
func New(m *feature.Manager, client *rpc.Client) *Server {
	s := &Server{m: m, client: client, mux: http.NewServeMux()}
	refuse := func(code api.Code, text string) dialect.Handler {
		return func(http.ResponseWriter, *http.Request) error { return api.Errorf(code, "%s", text) }
	}
	s.handle("/", refuse(api.CodeNotFound, "page not found"))
	s.handle("GET /swarm", read(s, s.inspectCluster))
	s.handle("POST /swarm/update", s.updateCluster)
	s.handle("GET /swarm/unlockkey", read(s, s.unlockKey))
	s.handle("POST /swarm/unlock", refuse(api.CodeConflict, "swarm is not locked"))
	s.handle("GET /nodes", read(s, s.listNodes))
	s.handle("GET /nodes/{id}", read(s, s.inspectNode))
	s.handle("POST /nodes/{id}/update", s.updateNode)
	s.handle("DELETE /nodes/{id}", s.removeNode)
	s.handle("GET /services", read(s, new(serviceCache).list))
	s.handle("GET /services/{id}", read(s, inspectService))
	s.handle("GET /services/{id}/logs", s.serviceLogs)
	s.handle("POST /services/create", s.createService)
	s.handle("POST /services/{id}/update", s.updateService)
	s.handle("DELETE /services/{id}", s.removeService)
	s.handle("GET /tasks", read(s, listTasks))
	s.handle("GET /tasks/{id}", read(s, inspectTask))
	s.handle("GET /tasks/{id}/logs", s.taskLogs)
	s.serveFiles(api.ClassSecret)
	s.serveFiles(api.ClassConfig)
	return s
}

func (s *Server) handle(pattern string, h dialect.Handler) { s.mux.Handle(pattern, h) }

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// State returns the cluster's state for a read.
func (s *Server) State() (*api.Snapshot, error) {
	if snap := s.m.Replica.Snapshot(); snap.Cluster != nil {
		return snap, nil
	}
	return nil, feature.NoState()
}

// change has the leader make a change. It returns when this manager has the result, so that callers read their
// own writes.
func (s *Server) change(ctx context.Context, req *api.DockerChange) (*api.DockerChanged, error) {
	res, err := rpc.Do(ctx, s.client, api.CallDockerChange, req)
	if err != nil {
		return nil, err
	}
	s.await(ctx, res.Index)
	return res, nil
}

// catchUpTimeout bounds the wait for a committed change. After it, the change is still reported as done.
const catchUpTimeout = 5 * time.Second

// await waits until this manager's replica has an index.
func (s *Server) await(ctx context.Context, index api.Index) {
	s.awaitState(ctx, func(snap *api.Snapshot) bool { return snap.Index >= index })
}

// awaitState waits until this manager's replica has the result of a change.
func (s *Server) awaitState(ctx context.Context, has func(*api.Snapshot) bool) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	wait.Poll(ctx, 2*time.Millisecond, func() bool { return has(s.m.Replica.Snapshot()) })
}
