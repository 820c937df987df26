package breakin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/leader"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// outline returns the parts that the plan and the progress share.
func (s server) outline(snap *api.Snapshot, nodes targets) *api.BreakIn {
	b := &api.BreakIn{Review: review(snap, nodes, s.Features.Exposed(snap, nodes.role()))}
	for _, t := range nodes {
		node := api.CompromisedNode{ID: t.id, Hostname: t.Hostname, WasManager: t.WasManager, AsManager: t.BreakIn.AsManager, Namesake: t.namesake}
		if t.unrecorded {
			node.ID = ""
		}
		if t.member != nil {
			node.Member, node.JoinedAt = true, t.member.JoinedAt
			node.Addr = t.member.Addr
		}
		b.Nodes = append(b.Nodes, node)
	}
	return b
}

// plan says what end would do, and who would lose access.
func (s server) plan(ctx context.Context, snap *api.Snapshot, nodes targets) *api.BreakIn {
	b := s.outline(snap, nodes)
	b.Volumes = volumesOnlyOn(snap, nodes)
	interrupted, _ := unreplaced(snap) // findTargets has read the same records
	due := slices.DeleteFunc(slices.Concat(nodes, interrupted), func(t target) bool { return t.BreakIn.Replaced })

	b.Replaces = []string{"both join tokens", "the gossip key"}
	if hosts := certs.Stored(snap); len(hosts) > 0 {
		b.Replaces = append(b.Replaces, "the certificates of "+strings.Join(hosts, ", "))
	}
	if due.role() == api.RoleWorker {
		return b
	}
	if certs.Account(snap) != nil {
		b.Replaces = append(b.Replaces, "the ACME account")
	}
	if certs.OwnAuthority(snap) != nil {
		b.Replaces = append(b.Replaces, "the CA of the web UI and of host names that are not public")
	}
	b.LostBrowsers = browsers(snap.Cluster, s.Now())
	if hasExternalCA(snap) {
		b.Left = []string{replaceExternalCA}
		return b
	}
	b.Replaces = append(b.Replaces, "the cluster's CA")
	others := slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool { return nodes.withID(n.ID) != nil })
	roll, _ := s.CallRoll(ctx, others, 0) // it fails only if the caller has gone
	for _, n := range others {
		if _, answered := roll[n.ID]; !answered {
			b.LostNodes = append(b.LostNodes, n.Hostname)
		}
	}
	slices.Sort(b.LostNodes)
	b.LostUsers = otherUsers(ctx, snap.Cluster.Users)
	return b
}

// progress says which replacements still run, and what is left for a person.
func (s server) progress(ctx context.Context, snap *api.Snapshot, nodes targets) *api.BreakIn {
	b := s.outline(snap, nodes)
	cluster := snap.Cluster
	if r := cluster.Rotation; r != nil && r.Urgency != nil {
		b.Waits = append(b.Waits, "the CA")
		b.RenewsAdmin = r.Urgency.Admin != "" && r.Urgency.Admin == rpc.CallerOf(ctx).Node
	}
	if rekeys(snap, s.Now()) {
		b.Waits = append(b.Waits, "the gossip key")
	}
	addCertificates(b, certs.Pending(snap))
	if nodes.role() == api.RoleWorker {
		return b
	}
	if slices.ContainsFunc(nodes, func(t target) bool { return t.awaitsExternalCA(snap) }) {
		b.Left = append(b.Left, replaceExternalCA)
		return b
	}
	if cluster.Rotation == nil {
		b.LostUsers = otherUsers(ctx, cluster.UnrenewedUsers())
		for _, n := range snap.Unrenewed() {
			b.LostNodes = append(b.LostNodes, n.Hostname)
		}
		slices.Sort(b.LostNodes)
	}
	return b
}

// rekeyPatience is how long after a new gossip key's first use the command waits for nodes that still accept the old one.
const rekeyPatience = 30 * time.Second

// rekeys reports whether nodes are still changing their gossip keys.
func rekeys(snap *api.Snapshot, now time.Time) bool {
	if snap.Cluster.GossipStep() != "" {
		return true
	}
	return len(leader.Rekeying(snap)) > 0 && now.Sub(snap.Cluster.GossipKeySince) < rekeyPatience
}

// addCertificates adds the replacements of host names' certificates and of the ACME account.
func addCertificates(b *api.BreakIn, pending *api.CertificateReplacement) {
	add := func(what, problem string) {
		if problem == "" {
			b.Waits = append(b.Waits, what)
		} else {
			b.Failures = append(b.Failures, what+": "+problem)
		}
	}
	if pending.Account != nil {
		add("the ACME account", pending.Account.Problem)
	}
	for _, c := range pending.Hosts {
		if c.Replaced {
			add("the revocation for "+c.Host, c.Problem)
		} else {
			add("the certificate of "+c.Host, c.Problem)
		}
	}
}

// volumesOnlyOn returns the data that only these nodes have.
func volumesOnlyOn(snap *api.Snapshot, nodes targets) (names []string) {
	records := volume.Read(snap)
	for _, t := range nodes {
		if t.member == nil {
			continue
		}
		for _, c := range records.LostWith(t.member) {
			names = append(names, c.Volume)
		}
	}
	slices.Sort(names)
	isMember := func(id api.NodeID) bool { return snap.Nodes[id] != nil && nodes.withID(id) != nil }
	return append(slices.Compact(names), home.LostWith(snap, isMember)...)
}

// otherUsers returns the names of users, without the caller.
func otherUsers(ctx context.Context, users []api.User) (names []string) {
	for _, u := range users {
		if u.ID != rpc.CallerOf(ctx).Node {
			names = append(names, u.Name)
		}
	}
	return names
}

// browsers describes the sessions and unused links of the web UI, by the user who has made them.
func browsers(cluster *api.Cluster, now time.Time) (list []string) {
	if cluster.UI == nil {
		return nil
	}
	counts := map[string]int{}
	for _, session := range cluster.UI.Sessions {
		if !session.Ended(cluster, now) {
			maker := cmp.Or(cluster.User(session.User), &api.User{Name: "a manager's socket"})
			counts[maker.Name]++
		}
	}
	for _, name := range api.SortedKeys(counts) {
		list = append(list, fmt.Sprintf("%d signed in by %s", counts[name], name))
	}
	return list
}
