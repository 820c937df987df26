package dockerapi

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
)

// lockedVersion is the version of Docker's API that a locked manager announces: that of the oldest engine.
var lockedVersion = dialect.Version{Major: 1, Minor: 41}

// ServeLocked answers the requests of `docker swarm unlock` on a manager that waits for its key, and refuses all others.
func ServeLocked(w http.ResponseWriter, r *http.Request, unlock func(context.Context, *api.UnlockRequest) (*api.Empty, error)) error {
	_, route := dialect.SplitPath(r.URL.Path, lockedVersion)
	switch r.Method + " " + route {
	case "GET /_ping", "HEAD /_ping":
		w.Header().Set("Api-Version", lockedVersion.String())
		w.Header().Set("Swarm", string(swarm.LocalNodeStateLocked))
		return nil
	case "GET /info":
		return dialect.Reply(w, http.StatusOK, struct{ Swarm swarm.Info }{swarm.Info{LocalNodeState: swarm.LocalNodeStateLocked}})
	case "POST /swarm/unlock":
		var req swarm.UnlockRequest
		if _, err := dialect.Decode(w, r, &req); err != nil {
			return err
		}
		_, err := unlock(r.Context(), &api.UnlockRequest{Key: req.UnlockKey})
		return err
	}
	return api.Errorf(api.CodeUnavailable, "this manager is locked: give it the cluster's unlock key with `docker swarm unlock` or `orch unlock`")
}
