package control

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"net/http"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A write happens once, although its client repeats it after a lost answer. The client gives all attempts one ID.
// The write's log entry has a receipt with that ID, and a leader has applied all entries of earlier leaders.
// So the leader only has to run the attempts of a call one after the other, and to look for the receipt first.

// protocol answers api.CallLeader.
func (s *Server) protocol(context.Context, *api.Empty) (*api.ClusterProtocol, error) {
	return new(s.Replica.Snapshot().Protocol()), nil
}

// serveOnce has the handler of a write answer, unless an earlier attempt has stored the answer.
func (s *Server) serveOnce(w http.ResponseWriter, r *http.Request, attempt rpc.Attempt) {
	call := feature.Call{Key: callKey(r, attempt.ID), Term: s.Replica.Raft.Leads()}
	finish, err := s.attempts.Lock(r.Context(), call.Key)
	if err != nil {
		return // the client is gone
	}
	defer finish()
	// The entry of an abandoned attempt may still be on its way.
	if attempt.Repeated && s.Replica.Raft.Barrier(r.Context()) != nil || !s.Leads() {
		rpc.WriteError(w, r, api.NotDone("the leader has just changed: try again"))
		return
	}
	receipt, forgotten := s.Replica.Receipt(call.Key)
	if receipt == nil && attempt.Repeated && !forgotten.Before(s.Now().Add(-attempt.Age)) {
		rpc.WriteError(w, r, api.Errorf(api.CodeUnavailable, "the first answer was lost, and the managers no longer remember it: check whether the change was made"))
		return
	}
	call.Earlier = receipt
	ctx := rpc.WithDeposed(r.Context(), func() bool { return s.Replica.Raft.Leads() != call.Term })
	s.mux.ServeHTTP(w, r.WithContext(feature.WithCall(ctx, call)))
}

// callKey returns the name of a call's receipt. One user cannot get the receipt of another. The key does not
// reveal the ID.
func callKey(r *http.Request, id string) string {
	var user api.NodeID
	if caller := rpc.CallerOf(r.Context()); caller.Role == api.RoleUser {
		user = caller.Node
	}
	sum := sha256.Sum256([]byte(r.URL.Path + " " + string(user) + " " + id))
	return base64.RawStdEncoding.EncodeToString(sum[:16])
}
