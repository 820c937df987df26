package eventscmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// auditScope returns the records of the audit trail that `orch events` shows with these filters.
func auditScope(filters []string) api.AuditScope {
	has := func(prefix string) bool {
		return slices.ContainsFunc(filters, func(f string) bool { return strings.HasPrefix(f, prefix) })
	}
	switch {
	case len(filters) == 0:
		return api.AuditAccess
	case has("type=" + string(api.KindAudit)), has("user=") && !has("type="):
		return api.AuditAll
	}
	return ""
}

// trailOverlap is how far a stream goes back in the audit trail when it continues at another manager. Records reach
// that manager a little later, and have the times of other clocks.
const trailOverlap = time.Minute

// trailReader shows each record of the audit trail once, also across a change of leader.
type trailReader struct {
	scope  api.AuditScope
	shown  map[api.ClusterEvent]bool // the records that the next manager may send again
	warned bool
}

// follow removes the records from a message that were shown before, and prepares req for the next manager.
func (t *trailReader) follow(req *api.EventsRequest, message *api.Events, errOut io.Writer) {
	if message.Audited.IsZero() {
		if t.scope == api.AuditAll && !t.warned {
			fmt.Fprintln(errOut, "orch: the audit trail is not shown: only admins may read it")
			t.warned = true
		}
		return
	}
	if t.shown == nil {
		t.shown = make(map[api.ClusterEvent]bool)
	}
	message.Events = slices.DeleteFunc(message.Events, func(e api.ClusterEvent) bool { return t.shown[e] })
	for _, e := range message.Events {
		if e.Kind == api.KindAudit {
			t.shown[e] = true
		}
	}
	switch overlap := message.Audited.Add(-trailOverlap); {
	case req.AuditSince.IsZero():
		req.AuditSince = message.Audited
	case overlap.After(req.AuditSince):
		req.AuditSince = overlap
	}
	maps.DeleteFunc(t.shown, func(e api.ClusterEvent, _ bool) bool { return e.At.Before(req.AuditSince) })
}
