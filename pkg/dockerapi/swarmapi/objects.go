package swarmapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dialect"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
)

// inSwarmsWords replaces the error for a missing object. Some clients look for Swarm's text.
func inSwarmsWords(err error, kind api.Kind, ref string) error {
	if api.CodeOf(err) == api.CodeNotFound {
		return api.Errorf(api.CodeNotFound, "%s %s not found", kind, ref)
	}
	return err
}

// versionOf returns the version that an update is based on.
func versionOf(r *http.Request) (api.Index, error) {
	text := r.URL.Query().Get("version")
	version, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, api.Errorf(api.CodeInvalid, "invalid version %q: give the Version.Index of the object", text)
	}
	return api.Index(version), nil
}

// decodeUpdate reads the spec of an update, and returns its text and its version.
func decodeUpdate[T any](w http.ResponseWriter, r *http.Request, spec *T) (json.RawMessage, api.Index, error) {
	text, errSpec := dialect.Decode(w, r, spec)
	version, err := versionOf(r)
	return text, version, cmp.Or(errSpec, err)
}

// checkVersion refuses an update that is not based on the object's present version. Clients retry on its last words.
func checkVersion(have, base api.Index) error {
	if have != base {
		return api.Errorf(api.CodeInternal, "the request is based on version %d, and the present one is %d: update out of sequence", base, have)
	}
	return nil
}

// commit stores an edit, which returns the ID of its object.
func commit(ctx context.Context, m *feature.Manager, edit func(*change.Plan) (id string, err error)) (*api.DockerChanged, error) {
	var id string
	return feature.Commit(ctx, m, change.Func(func(p *change.Plan) (err error) {
		id, err = edit(p)
		return err
	}), func(plan *change.Plan) *api.DockerChanged {
		return &api.DockerChanged{ID: id}
	})
}

// ForgetDetails is the leader's step that deletes the records of removed services, networks and nodes.
func ForgetDetails(snap *api.Snapshot, _ time.Time, _ func() string) ([]api.Change, time.Time) {
	return slices.Concat(
		forget(snap, networkRecords, func(id string) bool { return isListed(snap, snap.Networks[api.NetworkID(id)]) }),
		forget(snap, nodeRecords, func(id string) bool { return snap.Nodes[api.NodeID(id)] != nil }),
		forget(snap, serviceRecords, func(id string) bool { return snap.Services[api.ServiceID(id)] != nil }),
	), time.Time{}
}

// forget deletes the records of one kind whose objects are gone.
func forget[T any](snap *api.Snapshot, kind api.RecordKind[T], exists func(id string) bool) []api.Change {
	gone := make(map[string][]api.Change)
	for id := range kind.Encoded(snap) {
		if !exists(id) {
			gone[id] = kind.Delete(snap, id)
		}
	}
	return slices.Concat(api.Sorted(gone)...)
}

// read returns the handler of a route that answers with a part of the state.
func read[T any](s *Server, answer func(*api.Snapshot, *http.Request) (T, error)) dialect.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		snap, err := s.State()
		if err != nil {
			return err
		}
		value, err := answer(snap, r)
		if err != nil {
			return err
		}
		return dialect.Reply(w, http.StatusOK, value)
	}
}
