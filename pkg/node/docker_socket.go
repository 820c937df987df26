package node

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/dockerapi"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/dockerapi/holder"
	"github.com/orch-dev/orch/pkg/rpc"
)

// checkEngineSocket refuses an engine's address that is the daemon's own socket.
func (c *Config) checkEngineSocket() error {
	if own := docker.ClusterSocket(c.RunDir); docker.SameSocket(docker.EngineSocket(c.DockerHost), own) {
		return fmt.Errorf("%s is orch's socket for Docker's API, and cannot be the engine's too: give the engine's socket with --docker-host, or another --run-dir", own)
	}
	return nil
}

func (m *member) newDockerServer() *dockerapi.Server {
	return dockerapi.NewServer(dockerapi.Config{
		Node: m.self.Node, Hostname: m.Hostname, Addr: m.self.Addr, Local: m.localClient(),
		Engine: m.engine, View: m.view, IsManager: func() bool { return m.manager.Load() != nil },
	})
}

// openDockerSocket serves Docker's API until the node leaves its cluster. The socket exists when it returns, so that
// tasks can mount it. It also keeps the socket's holder running, which is the name server.
func (n *node) openDockerSocket() {
	engineConfig := n.engineConfig(n.id.Get().Self)
	socket := &dockerapi.Socket{
		Path: docker.ClusterSocket(n.RunDir), EnginePath: docker.EngineSocket(n.DockerHost), Holder: socketHolder,
		Handler: dialect.Handler(n.serveDocker), Log: n.log.With("part", "docker-api"),
		FailCutOff: func(ctx context.Context) ([]string, error) {
			engine, err := docker.New(engineConfig)
			if err != nil {
				return nil, err
			}
			defer engine.Close()
			return engine.FailCutOff(ctx)
		},
	}
	ctx, cancel := context.WithCancel(n.ctx)
	opened, ended := make(chan struct{}), make(chan struct{})
	n.stopDockerSocket = func() { cancel(); <-ended }
	n.run("Docker's socket", func(context.Context) error {
		defer close(ended)
		socket.Run(ctx, func() { close(opened) })
		return nil
	})
	<-opened
}

// removeDockerSocket removes the socket, and ends its holder.
func (n *node) removeDockerSocket() error {
	if n.stopDockerSocket != nil {
		n.stopDockerSocket()
		n.stopDockerSocket = nil
	}
	return holder.Remove(docker.ClusterSocket(n.RunDir))
}

// startPatience is how long a client of Docker's API waits for a daemon that is starting.
const startPatience = time.Minute

// serveDocker answers a request of Docker's API, or says why this node cannot.
func (n *node) serveDocker(w http.ResponseWriter, r *http.Request) error {
	for began := time.Now(); n.current() == (joining{}) && time.Since(began) < startPatience; {
		if !wait.Sleep(r.Context(), 20*time.Millisecond) {
			return r.Context().Err()
		}
	}
	if n.current() == (locked{}) {
		local := n.localClient()
		defer local.Close()
		return dockerapi.ServeLocked(w, r, func(ctx context.Context, req *api.UnlockRequest) (*api.Empty, error) {
			return rpc.Do(ctx, local, api.CallUnlock, req) // through the API, which records the call
		})
	}
	m, err := n.member()
	if err != nil {
		return api.Errorf(api.CodeUnavailable, "%v", err)
	}
	m.docker.ServeHTTP(w, r)
	return nil
}
