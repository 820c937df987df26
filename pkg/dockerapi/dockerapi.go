// Package dockerapi answers Docker's API on every node, so that Docker's commands and Swarm's tools work with the
// cluster. Package swarmapi answers Swarm's routes. Containers, networks, events and /info are the engine's, merged
// with the cluster's. All other requests are handed on to the engine.
package dockerapi

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/swarmapi"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what a Server needs from its node.
type Config struct {
	Node     api.NodeID
	Hostname string
	Addr     netip.Addr
	// Local is a client of the daemon's local socket. Changes reach the leader through it.
	Local  *rpc.Client
	Engine Engine
	// View returns the cluster's state as the node's agent knows it, nil before the first contact.
	View      func() *api.Snapshot
	IsManager func() bool
}

// Engine is the node's Docker Engine. It alone knows the labels and names of the tasks' containers.
type Engine interface {
	Dial(context.Context) (net.Conn, error)
	// TaskOf returns what a container's labels say about its task, or nil if it is no task's application. A hidden
	// container is none of the user's business.
	TaskOf(labels map[string]string) (t *api.Task, hidden bool)
	// NamesOf returns the name and the host name of a task's container.
	NamesOf(t *api.Task) (container, host string)
	// IsTaskFile reports whether the source of a mount is a file that orch has written, such as /etc/hosts or a secret.
	IsTaskFile(source string) bool
}

// New returns the feature.
func New(s *Server) feature.Feature {
	return feature.Feature{
		Name:         "Docker's API",
		Plan:         swarmapi.ForgetDetails,
		Check:        check,
		ServeManager: swarmapi.ServeChanges,
		RunManager: func(ctx context.Context, m *feature.Manager) error {
			defer s.cfg.Local.Close()
			s.catchUp(ctx, m)
			swarm := swarmapi.New(m, s.cfg.Local)
			s.setRole(swarm)
			defer s.setRole(nil)
			return swarm.Run(ctx)
		},
	}
}

// Server answers Docker's API on a member of the cluster.
type Server struct {
	cfg     Config
	engine  *engine
	merged  *http.ServeMux
	started time.Time

	mu   sync.Mutex
	role role
}

// role lasts until the node is promoted or demoted.
type role struct {
	swarm *swarmapi.Server // nil on a worker
	ended chan struct{}
}

// NewServer returns the server of a node.
func NewServer(cfg Config) *Server {
	s := &Server{cfg: cfg, engine: newEngine(cfg.Engine), started: time.Now(), role: role{ended: make(chan struct{})}}
	s.merged = s.mergedRoutes()
	return s
}

// catchUp waits until a manager that starts has a state as new as the node's view. Proxies would follow an older one.
// Without a leader it gives up.
func (s *Server) catchUp(ctx context.Context, m *feature.Manager) {
	ctx, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	wait.Poll(ctx, startPoll, func() bool {
		view := s.cfg.View()
		return view != nil && m.Replica.Snapshot().Index >= view.Index
	})
}

func (s *Server) setRole(swarm *swarmapi.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.role.ended)
	s.role = role{swarm, make(chan struct{})}
}

func (s *Server) currentRole() role {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.role
}

// startPatience is how long a request waits for a part of the node that is starting. It looks every startPoll.
const startPatience, startPoll = 10 * time.Second, 20 * time.Millisecond

// errWorker has Swarm's first sentence, which scripts look for.
var errWorker = dialect.Errorf(http.StatusServiceUnavailable, "This node is not a swarm manager. Worker nodes can't be used to view or modify "+
	"cluster state. Please run this command on a manager node or promote the current node to a manager.")

// swarm returns the manager's part, or errWorker. It waits for a manager that is starting.
func (s *Server) swarm(ctx context.Context) (*swarmapi.Server, error) {
	now := s.currentRole()
	if now.swarm == nil && s.cfg.IsManager() {
		select {
		case <-now.ended:
		case <-ctx.Done():
		case <-time.After(2 * startPatience): // longer than catchUp
		}
		now = s.currentRole()
	}
	if now.swarm == nil {
		return nil, errWorker
	}
	return now.swarm, nil
}

// view returns the node's view. After a start of the daemon it waits for the first one, because proxies drop the
// routes of containers without an address. Without managers the view is empty.
func (s *Server) view(ctx context.Context) *api.Snapshot {
	for {
		if view := s.cfg.View(); view != nil {
			return view
		}
		if time.Since(s.started) > startPatience || !wait.Sleep(ctx, startPoll) {
			return &api.Snapshot{}
		}
	}
}
