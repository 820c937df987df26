package dockerapi

import (
	"context"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// newest is the last version of Docker's API whose types this program has.
var newest = dialect.Version{Major: 1, Minor: 56}

// swarmRoots are the first elements of the routes that never reach the engine.
var swarmRoots = []string{"swarm", "nodes", "services", "tasks", "secrets", "configs"}

// mergedRoutes returns the routes whose answers are made of the engine's and the cluster's.
func (s *Server) mergedRoutes() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, handler := range map[string]dialect.Handler{
		"GET /_ping":                      s.ping,
		"GET /version":                    s.handOnRoute,
		"GET /info":                       s.info,
		"GET /distribution/{image...}":    s.inspectDistribution,
		"GET /events":                     s.events,
		"GET /containers/json":            s.listContainers,
		"GET /containers/{ref}/json":      s.inspectContainer,
		"POST /containers/{ref}/start":    s.startContainer,
		"POST /containers/{ref}/restart":  s.startContainer,
		"GET /networks":                   s.listNetworks,
		"GET /networks/{ref}":             s.inspectNetwork,
		"POST /networks/create":           s.createNetwork,
		"DELETE /networks/{ref}":          s.removeNetwork,
		"POST /networks/prune":            s.pruneNetworks,
		"POST /networks/{ref}/connect":    s.refuseConnection,
		"POST /networks/{ref}/disconnect": s.refuseConnection,
	} {
		mux.Handle(pattern, handler)
	}
	return mux
}

// ServeHTTP decides by the decoded and cleaned path, so that no spelling of Swarm's routes reaches the engine.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	known := s.engine.describe(r.Context())
	version, given := dialect.SplitPath(path.Clean("/"+r.URL.Path), known.max)
	route := s.resolveHostname(r.Context(), given)
	own := withPath(dialect.WithVersion(r.Context(), version), r, route)
	root, _, _ := strings.Cut(route[1:], "/")

	var handler http.Handler = s.merged
	if slices.Contains(swarmRoots, root) {
		handler = dialect.Handler(s.serveSwarm)
	} else if _, pattern := s.merged.Handler(own); pattern == "" {
		s.handOn(w, r, own, route != given)
		return
	}
	maps.Copy(w.Header(), known.header)
	if err := checkVersion(version, known.max); err != nil {
		dialect.WriteError(w, err)
		return
	}
	handler.ServeHTTP(w, own)
}

// handOn lets the engine answer a request as the client has spelled it, unless its route was rewritten.
func (s *Server) handOn(w http.ResponseWriter, r, own *http.Request, rewritten bool) {
	if rewritten {
		r = withPath(r.Context(), r, "/v"+dialect.VersionOf(own).String()+own.URL.Path)
	}
	if r.Method == http.MethodPost && own.URL.Path == "/containers/create" {
		if err := s.checkNewContainer(own); err != nil {
			dialect.WriteError(w, err)
			return
		}
		r = r.WithContext(r.Context())
		r.Body = own.Body
	}
	s.engine.handOn(w, r)
}

func withPath(ctx context.Context, r *http.Request, path string) *http.Request {
	r, url := r.WithContext(ctx), *r.URL
	url.Path, url.RawPath = path, ""
	r.URL = &url
	return r
}

// checkVersion accepts more versions than the engine does, because some tools have a fixed one. The error names the
// engine's version, which works on all routes.
func checkVersion(v, engine dialect.Version) error {
	switch {
	case v.Before(dialect.Oldest):
		return api.Errorf(api.CodeInvalid, "client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", v, dialect.Oldest)
	case newest.Before(v) && engine.Before(v):
		return api.Errorf(api.CodeInvalid, "client version %s is too new. Maximum supported API version is %s", v, engine)
	}
	return nil
}

// serveSwarm answers Swarm's routes. Scripts and installers call init, join and leave on nodes of either role.
func (s *Server) serveSwarm(w http.ResponseWriter, r *http.Request) error {
	switch r.Method + " " + r.URL.Path {
	case "POST /swarm/init", "POST /swarm/join":
		return api.Errorf(api.CodeUnavailable, "This node is already part of a swarm. It is a node of an orch cluster: use \"orch leave\" to leave this cluster and join another one.")
	case "POST /swarm/leave":
		return api.Errorf(api.CodeUnavailable, "This node is part of an orch cluster, which it does not leave through Docker's API: use \"orch leave\".")
	}
	if r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/services/") {
		s.namePredefined(r)
	}
	swarm, err := s.swarm(r.Context())
	if err == nil {
		swarm.ServeHTTP(w, r)
	}
	return err
}

// handOnRoute hands on a request of a merged route, in a version that the engine accepts.
func (s *Server) handOnRoute(w http.ResponseWriter, r *http.Request) error {
	for _, name := range engineHeaders {
		w.Header().Del(name) // the engine sends them
	}
	s.engine.handOn(w, withPath(r.Context(), r, s.engine.versioned(r, r.URL.Path)))
	return nil
}
