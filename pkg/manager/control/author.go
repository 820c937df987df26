package control

import (
	"cmp"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

// authorOf completes the author of an authorized request from the state. The nodes' own calls have no author.
func (s *Server) authorOf(r *http.Request) api.Author {
	if access := api.Procedures[r.URL.Path].Access; access != api.AccessAdmin && access != api.AccessViewer {
		return api.Author{}
	}
	by, caller, snap := api.AuthorOf(r.Context()), rpc.CallerOf(r.Context()), s.Replica.Snapshot()
	switch {
	case caller.Role != api.RoleUser:
		by.From = cmp.Or(by.From, find.Hostname(snap, cmp.Or(caller.Node, s.Node)))
	case snap.Cluster != nil && snap.Cluster.User(caller.Node) != nil:
		by.User = snap.Cluster.User(caller.Node).Name
	}
	return by
}
