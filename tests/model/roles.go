package model

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/pki"
)

const retryDelay = 5 * time.Second

// followCluster keeps the node's certificate, role and settings as the cluster wants them.
func (d *daemon) followCluster() {
	for d.sleep(d.ctx, time.Second) {
		if g := d.manager; g != nil && g.raft.group != d.group && g.raft.follows == nil { // its Raft calls the others
			d.askForLater(g.raft.peerAddrs())
		}
		view := d.agent.View()
		if d.dead() || view == nil || view.Cluster == nil {
			continue
		}
		if self := view.Nodes[d.identity.Node]; self != nil && (self.Role != d.identity.Role || view.Cluster.Issuer().ID() != d.identity.issuer) {
			d.renew(view)
		} else if !slices.EqualFunc(d.identity.issued.Roots, view.Cluster.Roots(), bytes.Equal) {
			d.certify(&api.Certificate{Node: d.identity.issued.Node, Chain: view.Cluster.Chain(), Roots: view.Cluster.Roots()})
		}
		if !d.dead() {
			d.followRole(view)
		}
	}
}

// renew asks a manager for a certificate.
func (d *daemon) renew(view *api.Snapshot) {
	ctx, cancel := context.WithTimeout(d.ctx, 10*time.Second)
	defer cancel()
	var addr string
	request := d.certificateRequest()
	d.outside(func() { addr = d.directory.Addr() })
	issued, err := call(ctx, d.world, d.peers.Manager(addr), api.CallRenew, &api.RenewRequest{Request: request})
	if err != nil || d.dead() {
		return
	}
	if renewed, err := pki.NewCredentials(d.identity.key, *issued); err != nil || renewed.Issuer != view.Cluster.Issuer().ID() {
		return
	}
	d.certify(issued)
	if d.identity.Role == api.RoleManager && d.identity.raft == nil {
		d.identity.raft, d.identity.awaitsVote = &raftDisk{group: d.groupOf(view.Cluster.Epoch)}, true
	}
	d.agent.Changed()
}

func (m *machine) certificateRequest() []byte {
	request, err := pki.Request(m.identity.key)
	must(err)
	return request
}

func (m *machine) certify(issued *api.Certificate) {
	own, err := pki.NewCredentials(m.identity.key, *issued)
	must(err)
	id := &m.identity
	id.Identity, id.issuer, id.issued, id.roots = own.Identity, own.Issuer, *issued, nil
	for _, root := range issued.Roots {
		id.roots = append(id.roots, (&api.Authority{Certificate: root}).ID())
	}
	if id.Role != api.RoleManager {
		id.unlockKey, id.recovering = nil, false
	}
}

// trusts reports whether a node accepts another one's certificate. During a rotation, the old authority has signed
// the next one.
func (id *identity) trusts(other *identity) bool {
	return slices.Contains(id.roots, other.issuer) || len(other.issued.Chain) > 0 && slices.Contains(id.roots, other.roots[0])
}

// leftOutAfter is how long a manager waits for a leader that others have.
const leftOutAfter = 2 * time.Second

// followRole starts or stops the manager according to the certificate.
func (d *daemon) followRole(view *api.Snapshot) {
	id, g := &d.identity, d.manager
	var wanted api.Role
	if self := view.Nodes[id.Node]; self != nil {
		wanted = self.Role
	}
	switch {
	case g == nil && id.Role == api.RoleManager:
		d.openManager()
		d.work(d.manager)
		d.rewire()
	case g == nil:
	case id.Role == api.RoleWorker:
		d.stopManager(g)
	case !id.awaitsVote && wanted == api.RoleManager && g.raft.knownLeader() == nil && view.Index > g.raft.index(g.raft.disk.have) &&
		d.clock.Now().Sub(g.raft.lastContact) > leftOutAfter: // demoted and promoted again
		id.awaitsVote = true
		d.spawn(func() { d.finishJoin(g) })
	case wanted == api.RoleWorker, !id.awaitsVote && len(g.raft.disk.peers) > 0 && !g.raft.ownStats().Has(id.Node):
		d.outside(func() { d.directory.SetHome("") })
	case g.raft.store.Index() >= view.Index:
		d.followSettings(g)
	}
}

func (d *daemon) stopManager(g *manager) {
	d.handOver()
	d.outside(func() { d.directory.SetHome("") })
	if !d.dead() {
		g.stop()
		g.raft.stop()
		d.manager, d.identity.raft = nil, nil
		d.rewire()
	}
}

// followSettings applies the unlock key and the election timeout. A leader hands over before its Raft restarts.
func (d *daemon) followSettings(g *manager) {
	snap, n := g.raft.store.Snapshot(), g.raft
	d.identity.unlockKey, d.identity.election = snap.Cluster.UnlockKey, snap.Cluster.Election()
	if n.timeout == snap.Cluster.Election() || !leader.MayRetime(snap, n.id, n.describe().Leader) {
		return
	}
	if n.leads != 0 {
		_ = n.transfer(g.ctx)
	}
	n.timeout = snap.Cluster.Election()
	d.agent.Changed()
}

// joinGroup asks another manager to add this one to the group, and reports whether this one has got its vote.
func (d *daemon) joinGroup(ctx context.Context, g *manager, remote string) bool {
	const poll = 200 * time.Millisecond
	n := g.raft
	for {
		_, err := call(ctx, d.world, d.peers.Manager(remote), api.CallAddToGroup, &api.AddToGroupRequest{Node: n.id})
		if err == nil {
			break
		}
		if api.CodeOf(err) != api.CodeUnavailable || !d.sleep(ctx, poll) {
			return false
		}
	}
	for n.store.Snapshot().Nodes[n.id] == nil || !n.ownStats().Votes(n.id) {
		if !d.sleep(ctx, poll) {
			return false
		}
	}
	if n.stopped {
		return false
	}
	d.identity.awaitsVote = false
	d.outside(func() { d.directory.SetHome(d.apiAddr()) })
	return true
}

// finishJoin repeats joinGroup through all known managers until it succeeds.
func (d *daemon) finishJoin(g *manager) {
	for try := 0; g.ctx.Err() == nil; try++ {
		others := slices.DeleteFunc(slices.Clone(d.identity.managers), func(addr string) bool { return addr == d.apiAddr() })
		if len(others) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(g.ctx, enrollTime)
		joined := d.joinGroup(ctx, g, others[try%len(others)])
		cancel()
		if joined {
			return
		}
		d.sleep(g.ctx, time.Second)
	}
}
