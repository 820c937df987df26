package observe

import (
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/audit"
	"github.com/orch-dev/orch/pkg/rpc"
)

// sendTrail streams this manager's audit trail to another manager, for as long as the caller is one.
func (s *Server) sendTrail(ctx context.Context, _ *api.Empty, send func(*audit.Batch) error) error {
	if s.Trail == nil {
		return api.Errorf(api.CodeConflict, "this manager keeps no audit trail")
	}
	return s.Trail.Send(ctx, func(b *audit.Batch) error {
		if !s.mayAudit(rpc.CallerOf(ctx)) {
			return api.Errorf(api.CodeUnavailable, "the caller is not a manager any more") // a usual end, and no refusal
		}
		return send(b)
	})
}

// CopyTrails copies the audit trails of the other managers until ctx ends.
func (s *Server) CopyTrails(ctx context.Context) error {
	s.Trail.Copy(ctx, s.Peers, func() (addrs []string) {
		snap := s.Replica.LastKnown()
		if self := snap.Nodes[s.Node]; self == nil || self.Role != api.RoleManager {
			return nil // the other managers would refuse this node, and record that
		}
		for _, n := range snap.Managers() {
			if n.ID != s.Node {
				addrs = append(addrs, n.APIAddr())
			}
		}
		return addrs
	})
	return nil
}

// mayAudit reports whether a caller may read the audit trail. The trail names users and their rights, which only
// admins may list.
func (s *Server) mayAudit(caller rpc.Caller) bool {
	snap := s.Replica.LastKnown()
	switch {
	case caller.Local:
		return true
	case caller.Role != api.RoleUser:
		node := snap.Nodes[caller.Node]
		return node != nil && node.Role == api.RoleManager
	case snap.Cluster == nil:
		return false
	}
	user := snap.Cluster.User(caller.Node)
	return user != nil && user.Role == api.UserAdmin
}

// auditReader adds the records of the audit trail to one stream of events.
type auditReader struct {
	*Server
	caller rpc.Caller
	scope  api.AuditScope
	since  time.Time
	cursor audit.Cursor
}

func (s *Server) newAuditReader(ctx context.Context, req *api.EventsRequest) *auditReader {
	r := &auditReader{Server: s, caller: rpc.CallerOf(ctx), scope: req.Audit, since: req.AuditSince}
	if r.since.IsZero() {
		r.since = s.Timestamp()
	}
	return r
}

// addTo adds the records that the stream has not sent yet, if the caller has asked for them and may read them.
func (r *auditReader) addTo(message *api.Events) {
	if r.scope == "" || r.Trail == nil || !r.mayAudit(r.caller) {
		return
	}
	message.Audited = r.Timestamp()
	others := len(message.Events)
	for _, record := range r.Trail.Read(&r.cursor) {
		if record.In(r.scope) && !record.At.Before(r.since) {
			message.Events = append(message.Events, record.Event())
		}
	}
	if len(message.Events) > others {
		slices.SortStableFunc(message.Events, func(a, b api.ClusterEvent) int { return a.At.Compare(b.At) })
	}
}
