package volumes

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/database"
	"github.com/orch-dev/orch/pkg/plan/find"
)

// Package database compares the paths of servers as text. So two servers must not reach one directory by two paths.

// callResolvePaths returns the paths without symbolic links, in their order. It has no row in pkg/api, so only managers
// may call it.
var callResolvePaths = api.UnaryCall[api.Paths, api.Paths]{Path: "/orch.agent/ResolvePaths"}

// boundServer is a database server with its files in a path of the node.
type boundServer struct {
	spec *api.ServiceSpec
	path string
	// isNew: the request gives the service this path.
	isNew bool
}

// checkLinkedPaths refuses a new path of a server that leads to another server's directory.
func checkLinkedPaths(ctx context.Context, m *feature.Manager, req *api.DeployRequest) error {
	snap := m.Replica.Snapshot()
	servers := boundServers(snap, req)
	if len(servers) < 2 || !slices.ContainsFunc(servers, func(s boundServer) bool { return s.isNew }) {
		return nil
	}
	paths := &api.Paths{}
	for _, s := range servers {
		paths.Paths = append(paths.Paths, s.path)
	}
	for _, a := range feature.AskNodes(ctx, m, callResolvePaths, find.ReadyNodes(snap, find.AnyNode), paths, feature.CheckTimeout).Nodes {
		if a.Answer == nil || len(a.Answer.Paths) != len(servers) {
			continue
		}
		if err := judgeLinks(servers, a.Answer.Paths, a.Hostname); err != nil {
			return err
		}
	}
	return nil
}

// boundServers returns such servers of the request, and of the services that it does not name. It leaves out those that
// allow several writers.
func boundServers(snap *api.Snapshot, req *api.DeployRequest) (servers []boundServer) {
	add := func(spec *api.ServiceSpec, before *api.Service) {
		data, isServer := database.RecognizeService(spec).Files()
		if !isServer || data.NodePath() == "" || database.AllowsMany(spec, data.Mount) {
			return
		}
		isNew := before == nil || database.NodePathOf(&before.Spec) != data.NodePath()
		servers = append(servers, boundServer{spec, data.NodePath(), isNew})
	}
	named := map[string]bool{}
	for i := range req.Services {
		spec := &req.Services[i]
		named[spec.Name] = true
		add(spec, snap.ServiceByName(spec.Name))
	}
	for _, svc := range api.Sorted(snap.Services) {
		if !named[svc.Spec.Name] {
			add(&svc.Spec, svc)
		}
	}
	return servers
}

// judgeLinks looks at one node's answer: resolved has the real path of each server.
func judgeLinks(servers []boundServer, resolved []string, hostname string) error {
	for i, s := range servers {
		for j, other := range servers {
			isLinked := resolved[i] == resolved[j] && filepath.Clean(s.path) != filepath.Clean(other.path)
			if s.isNew && isLinked {
				return api.Errorf(api.CodeConflict, "service %s: on %s, the path %s is the directory in which %s keeps its database, as %s. Two servers would destroy it: "+
					"choose another directory. If they never run together, write the path as %[5]s", s.spec.Name, hostname, s.path, other.spec.Name, other.path)
			}
		}
	}
	return nil
}
