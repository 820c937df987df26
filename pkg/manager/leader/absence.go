package leader

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
)

// A daemon that is away is not a machine that is dead. The leader tells them apart by probes, which the eBPF programs
// of a silent node answer without their daemon.

const (
	// probeAfter is the silence after which a node is probed. Nodes report at least once a second.
	probeAfter = 1250 * time.Millisecond
	// probeInterval is the pause between two rounds of probes.
	probeInterval = 400 * time.Millisecond
)

// kernel has the results of the probes since a node's last report, in this term.
type kernel struct {
	probed   bool
	answers  bool      // the last probe
	answered time.Time // zero: never
}

// probeSilent probes the nodes that do not report, until ctx ends.
func (l *Loop) probeSilent(ctx context.Context) {
	for wait.Sleep(ctx, probeInterval) {
		var probes sync.WaitGroup
		sent := l.now()
		for _, node := range l.tracker.unreported(l.replica.Snapshot(), sent) {
			probes.Go(func() { l.tracker.Probed(node.ID, l.Probe(ctx, node), sent) })
		}
		probes.Wait()
	}
}

// unreported returns the nodes whose report is overdue.
func (t *Tracker) unreported(snap *api.Snapshot, now time.Time) (nodes []*api.Node) {
	if snap.Cluster == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noticeAbsence(now)
	for _, node := range api.Sorted(snap.Nodes) {
		if now.Sub(t.nodes[node.ID].reported) > min(probeAfter, snap.Cluster.LeaseTimeout/2) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Probed records whether a node's kernel has answered a probe.
func (t *Tracker) Probed(id api.NodeID, answers bool, sent time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.nodes[id]
	if c.reported.After(sent) {
		return
	}
	if !c.kernel.probed || c.kernel.answers != answers {
		t.news.Wake()
	}
	c.kernel.probed, c.kernel.answers = true, answers
	if answers {
		c.kernel.answered = sent
	}
	t.nodes[id] = c
}

// absence returns what is known about a node that is down, or whose lease ends now. A new leader may not know how
// long the node has been away, so a patience that has ended never begins again.
func (c contact) absence(node *api.Node, now time.Time) api.Absence {
	answers := c.kernel.answers
	if !c.kernel.probed {
		answers = node.KernelAnswers()
	}
	switch {
	case answers && c.awaitsDaemon(node, now):
		return api.AbsenceDaemon
	case answers:
		return api.AbsenceDaemonLong
	case !node.CountsAsDead() && now.Sub(latest(c.reported, c.kernel.answered)) < api.MachinePatience:
		return api.AbsenceMachine
	}
	return ""
}

// awaitsDaemon reports whether api.DaemonPatience still lasts for a node.
func (c contact) awaitsDaemon(node *api.Node, now time.Time) bool {
	return (node.State == api.NodeReady || node.Absence == api.AbsenceDaemon) && now.Before(c.daemonDue())
}

// daemonDue is the end of api.DaemonPatience.
func (c contact) daemonDue() time.Time { return c.silentSince().Add(api.DaemonPatience) }

// silentSince is the last report of a node before its lease ended. A daemon that fails at each start sends later ones.
func (c contact) silentSince() time.Time {
	if c.left.IsZero() {
		return c.reported
	}
	return c.left
}

// SilentDaemons returns the nodes whose kernels work with an old plan, and for which updates wait.
func (t *Tracker) SilentDaemons(snap *api.Snapshot, now time.Time) (silent []orchestrator.SilentDaemon) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range api.Sorted(snap.Nodes) {
		if c := t.nodes[node.ID]; c.absence(node, now) == api.AbsenceDaemon {
			silent = append(silent, orchestrator.SilentDaemon{Node: node.ID, Since: c.silentSince()})
		}
	}
	return silent
}

// Behind reports whether a ready node reports, but has stopped applying changes. The cluster does not wait for it.
func (t *Tracker) Behind(node *api.Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.nodes[node.ID]
	return t.leads && node.State == api.NodeReady && c.heard.After(c.patienceEnds())
}

// Unawaited returns the hostnames of the nodes that may serve clients with an old plan, because the cluster has
// stopped waiting for them.
func (t *Tracker) Unawaited(snap *api.Snapshot, now time.Time) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, node := range api.Sorted(snap.Nodes) {
		c := t.nodes[node.ID]
		isPassed := node.State == api.NodeReady && c.acked < snap.Index && now.After(c.ackUntil())
		if isPassed || node.KernelAnswers() {
			names = append(names, node.Hostname)
		}
	}
	return names
}
