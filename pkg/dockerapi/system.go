package dockerapi

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// ping tells the node's role. Without it, Docker's help hides the commands of Swarm.
func (s *Server) ping(w http.ResponseWriter, r *http.Request) error {
	res, err := s.engine.open(r.Context(), http.MethodHead, "/_ping", nil)
	if err != nil {
		return err
	}
	res.Body.Close()
	for name, values := range res.Header {
		if name != "Connection" && name != "Content-Length" {
			w.Header()[name] = values
		}
	}
	w.Header().Set("Swarm", "active/worker")
	if s.cfg.IsManager() {
		w.Header().Set("Swarm", "active/manager")
	}
	if r.Method == http.MethodGet {
		_, _ = w.Write([]byte("OK")) // the client has gone
	}
	return nil
}

// info is the engine's, with the node's name and membership. It counts only the containers that the list shows.
func (s *Server) info(w http.ResponseWriter, r *http.Request) error {
	info, err := get[object](s.engine, r, "/info", nil)
	if err != nil {
		return err
	}
	containers, err := s.containers(r, url.Values{"all": {"1"}})
	if err != nil {
		return err
	}
	count := map[container.ContainerState]int{}
	for _, c := range containers {
		count[field[container.ContainerState](c, "State")]++
	}
	running, paused := count[container.StateRunning], count[container.StatePaused]
	setField(info, len(containers), "Containers")
	setField(info, running, "ContainersRunning")
	setField(info, paused, "ContainersPaused")
	setField(info, len(containers)-running-paused, "ContainersStopped")
	setField(info, s.cfg.Hostname, "Name")
	setField(info, s.membership(r), "Swarm")
	return dialect.Reply(w, http.StatusOK, info)
}

// membership returns the part of /info about Swarm.
func (s *Server) membership(r *http.Request) swarm.Info {
	info := swarm.Info{NodeID: string(s.cfg.Node), NodeAddr: s.cfg.Addr.String(), LocalNodeState: swarm.LocalNodeStateActive}
	if manager, err := s.swarm(r.Context()); err == nil {
		whole, err := manager.Info()
		if err == nil {
			return whole
		}
		info.ControlAvailable, info.Error = true, err.Error()
	}
	for _, n := range s.view(r.Context()).Managers() {
		info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{NodeID: string(n.ID), Addr: netip.AddrPortFrom(n.Addr, n.APIPort).String()})
	}
	return info
}

// inspectDistribution refuses an image that the engine has and no registry has seen, as Swarm does if the registry
// lacks the image. It asks no registry, whose image of that name would replace the built one.
func (s *Server) inspectDistribution(w http.ResponseWriter, r *http.Request) error {
	name, isRoute := strings.CutSuffix(r.PathValue("image"), "/json")
	image, err := get[struct{ RepoDigests []string }](s.engine, r, "/images/"+name+"/json", nil)
	if !isRoute || err != nil || len(image.RepoDigests) > 0 {
		return s.handOnRoute(w, r)
	}
	return api.Errorf(api.CodeNotFound, "image %s is on this node, but was never pushed to a registry: deploy it without resolving its digest, and the nodes copy it", name)
}
