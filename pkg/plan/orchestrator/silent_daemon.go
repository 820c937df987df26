package orchestrator

import (
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// A kernel without its daemon goes on sending clients to the tasks that it knows. An update therefore keeps the last
// of these tasks, while the daemon may be about to return.

// SilentDaemon is a node whose kernel answers, and whose daemon has been silent for less than api.DaemonPatience.
type SilentDaemon struct {
	Node  api.NodeID
	Since time.Time // its last sign of life
}

// learnTime is the time before and after a daemon's last sign of life in which it may or may not have heard of a task.
const learnTime = time.Second

// isLastKnown reports whether an update would take the last task from the kernel of a silent daemon, if it stopped t.
func (p *planner) isLastKnown(t *task) bool {
	svc := p.Snapshot.Services[t.ServiceID]
	if svc == nil || !isOutdated(svc, t) || !t.Endpoint.Addr.IsValid() {
		return false
	}
	return slices.ContainsFunc(p.SilentDaemons, func(d SilentDaemon) bool {
		mayKnow := t.ReadySince.Before(d.Since.Add(learnTime))
		return mayKnow && !p.hasServingSibling(t, func(o *task) bool {
			return o.NodeID != d.Node && o.ReadySince.Before(d.Since.Add(-learnTime))
		})
	})
}

// drainsLonger reports whether a draining task stays for the kernel of a silent daemon. It does not if the other
// nodes have no task for their clients, because its successor may wait for its end.
func (p *planner) drainsLonger(t *task) bool {
	return p.isLastKnown(t) && p.hasServingSibling(t, func(*task) bool { return true })
}

// hasServingSibling reports whether another task of t's service gets new connections, and matches.
func (p *planner) hasServingSibling(t *task, matches func(*task) bool) bool {
	return slices.ContainsFunc(p.tasks, func(o *task) bool {
		isSibling := o != t && o.ServiceID == t.ServiceID
		return isSibling && isActive(o) && o.Endpoint.State == api.EndpointReady && matches(o)
	})
}
