package addresses

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// maxAddresses bounds the reports, which each node sends to all others.
	maxAddresses = 64
	// nodeTimeout limits a call to a node, and settleTimeout the wait for the nodes to follow a command.
	nodeTimeout   = 5 * time.Second
	settleTimeout = 10 * time.Second
)

// server answers the managers' procedures.
type server struct {
	*feature.Manager
	keeper *Keeper
}

func (s server) list(context.Context, *api.Empty) (*api.AddressList, error) {
	snap := s.Replica.LastKnown()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	entries, err := s.keeper.Entries(snap, s.Now())
	return &api.AddressList{Addresses: entries}, err
}

// add stores an address, and waits for its holder. For an existing address it changes the labels.
func (s server) add(ctx context.Context, a *api.FloatingAddress) (*api.AddressEntry, error) {
	a.Addr = a.Addr.Unmap()
	snap := s.Replica.Snapshot()
	if err := checkAddress(snap, a); err != nil {
		return nil, err
	}
	old, err := records.Get(snap, a.Addr.String())
	if err != nil {
		return nil, err
	}
	answers := feature.AskNodes(ctx, s.Manager, api.CallProbeAddress, find.ReadyNodes(snap, find.AnyNode), a, nodeTimeout)
	if err := checkProbes(snap, a, old != nil, answers.Nodes); err != nil {
		return nil, err
	}
	var warnings []string
	_, err = s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if err := checkAddress(snap, a); err != nil {
			return nil, err
		}
		changes, err := records.Put(snap, a.Addr.String(), a)
		warnings = dropped(old, a)
		return changes, err
	})
	if err != nil {
		return nil, err
	}
	entry := s.await(ctx, *a, func(holder api.NodeID) bool {
		return snap.Nodes[holder] != nil && excluded(snap, snap.Nodes[holder], a.Labels) == ""
	})
	entry.Warnings = append(warnings, entry.Warnings...)
	return entry, nil
}

// dropped returns a warning for each setting that a repeated add has left out.
func dropped(old, next *api.FloatingAddress) (warnings []string) {
	if old != nil && old.API && !next.API {
		warnings = append(warnings, "the address no longer serves the API: repeat the command with --api to keep that")
	}
	if old != nil && len(old.Labels) > 0 && len(next.Labels) == 0 {
		warnings = append(warnings, "the address is no longer limited to nodes with "+labelText(old.Labels)+": repeat the command with --label to keep that")
	}
	return warnings
}

// await waits for a while until an address has one holder that is wanted, and describes the address.
func (s server) await(ctx context.Context, a api.FloatingAddress, wanted func(api.NodeID) bool) *api.AddressEntry {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		status, changed := s.keeper.status()
		if holders := status[a.Addr].Holders; len(holders) == 1 && wanted(holders[0].Node) || ctx.Err() != nil {
			return new(describe(s.Replica.LastKnown(), a, status[a.Addr], s.Now()))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// remove deletes an address, and waits until the live nodes know that.
func (s server) remove(ctx context.Context, req *api.AddressRequest) (*api.Empty, error) {
	_, err := feature.Remember(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Empty, error) {
		a, err := named(snap, req.Addr)
		if err != nil {
			return nil, nil, err
		}
		return records.Delete(snap, a.Addr.String()), &api.Empty{}, nil
	})
	if err != nil {
		return nil, err
	}
	index := s.Replica.Snapshot().Index
	for end := s.Now().Add(settleTimeout); s.Acked(s.Replica.Snapshot()) < index && s.Now().Before(end) && ctx.Err() == nil; {
		wait.Sleep(ctx, tick)
	}
	return &api.Empty{}, nil
}

func (s server) move(ctx context.Context, req *api.MoveAddressRequest) (*api.AddressEntry, error) {
	snap := s.Replica.LastKnown()
	if snap.Cluster == nil {
		return nil, feature.NoState()
	}
	a, err := named(snap, req.Addr)
	if err != nil {
		return nil, err
	}
	n, err := find.Node(snap, req.Node)
	if err != nil {
		return nil, err
	}
	call, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	if _, err := rpc.Do(call, s.Peers.Node(n), api.CallTakeAddress, &api.AddressRequest{Addr: a.Addr}); err != nil {
		return nil, api.Errorf(api.CodeConflict, "cannot move %s to %s: %v; `orch address ls` shows the eligible nodes", a.Addr, n.Hostname, err)
	}
	entry := s.await(ctx, *a, func(holder api.NodeID) bool { return holder == n.ID })
	if len(entry.Holders) == 0 || entry.Holders[0] != n.Hostname {
		return nil, api.Errorf(api.CodeConflict, "%s has claimed %s, but has not kept it: `orch address ls` shows the holder", n.Hostname, a.Addr)
	}
	return entry, nil
}

func named(snap *api.Snapshot, addr netip.Addr) (*api.FloatingAddress, error) {
	a, err := records.Get(snap, addr.Unmap().String())
	if a == nil && err == nil {
		err = api.Errorf(api.CodeNotFound, "%s is not a floating address of this cluster: `orch address ls` lists them", addr)
	}
	return a, err
}

func refuse(addr netip.Addr, format string, args ...any) error {
	return api.Errorf(api.CodeInvalid, "cannot add %s: %s", addr, fmt.Sprintf(format, args...))
}

// checkAddress refuses what the cluster's state speaks against.
func checkAddress(snap *api.Snapshot, a *api.FloatingAddress) error {
	if err := snap.RefuseInRehearsal("announces no floating address"); err != nil {
		return err
	}
	if why := unusable(a.Addr, nil); why != "" {
		return refuse(a.Addr, "it is %s; choose a free address of the nodes' network", why)
	}
	pool, _ := netip.ParsePrefix(snap.Cluster.Pool)
	for _, p := range []netip.Prefix{pool, api.Pool6(snap.Cluster.ID)} {
		if p.Contains(a.Addr) {
			return refuse(a.Addr, "it is in %s, the pool of the tasks' addresses; choose a free address of the nodes' network", p)
		}
	}
	for _, n := range snap.Nodes {
		if n.Addr == a.Addr {
			return refuse(a.Addr, "it is the own address of node %s; choose a free address", n.Hostname)
		}
	}
	if _, empty := a.Labels[""]; empty {
		return refuse(a.Addr, "a label has no key; write --label KEY=VALUE")
	}
	all, err := records.All(snap)
	switch old := all[a.Addr.String()]; {
	case err != nil:
		return err
	case old != nil && old.Routed != a.Routed:
		return refuse(a.Addr, "it exists with another setting of --routed; remove it first with `orch address rm %s`", shell.Word(a.Addr.String()))
	case old == nil && len(all) >= maxAddresses:
		return refuse(a.Addr, "the cluster has %d floating addresses, which is the limit; remove one with `orch address rm`", len(all))
	}
	return nil
}

// unusable says what kind of address this is if no machine in these subnets can have it, or else "".
func unusable(addr netip.Addr, subnets []netip.Prefix) string {
	switch {
	case !addr.IsValid(), addr.IsUnspecified(), addr.Is4() && addr.As4()[0] == 0:
		return "not the address of a machine"
	case addr.IsLoopback():
		return "a loopback address"
	case addr.IsMulticast():
		return "a multicast address"
	case addr.IsLinkLocalUnicast(), addr.Zone() != "":
		return "a link-local address"
	case !addr.IsGlobalUnicast():
		return "the broadcast address"
	}
	for _, p := range subnets {
		switch {
		case !p.Contains(addr) || addr.BitLen()-p.Bits() < 2: // a link between two machines reserves no address
		case addr == p.Addr():
			return "the network address of " + p.String()
		case addr.Is4() && !p.Contains(addr.Next()):
			return "the broadcast address of " + p.String()
		}
	}
	return ""
}

// checkProbes refuses what the nodes' findings speak against. If the address exists, its holder answers probes.
func checkProbes(snap *api.Snapshot, a *api.FloatingAddress, exists bool, answers []api.Answer[api.AddressProbe]) error {
	eligible := Entrances(snap, a.Labels)
	if len(eligible) == 0 && len(a.Labels) > 0 {
		return refuse(a.Addr, "no ready node that is not drained has %s; label one with `orch node update --label-add KEY=VALUE NODE`", labelText(a.Labels))
	} else if len(eligible) == 0 {
		return refuse(a.Addr, "each ready node is drained, or is not an entrance; use `orch node activate NODE`, or give a node the label entrance=true")
	}
	for _, n := range answers {
		if n.Answer != nil && n.Answer.Own != "" {
			return refuse(a.Addr, "node %s has it on %s as its own address; choose a free address, or remove it there", n.Hostname, n.Answer.Own)
		}
	}
	fits, failure, subnets := false, "", make(map[string]bool)
	for _, n := range answers {
		candidate := slices.ContainsFunc(eligible, func(e *api.Node) bool { return e.ID == n.Node })
		switch found := n.Answer; {
		case found == nil && candidate:
			failure = n.Hostname + " " + n.Error
		case found == nil:
		case unusable(a.Addr, found.Subnets) != "" && !a.Routed:
			return refuse(a.Addr, "it is %s; choose a free address", unusable(a.Addr, found.Subnets))
		case found.AnsweredBy != "" && !exists:
			return refuse(a.Addr, "another machine has it: %s answers on %s of %s; choose a free address", found.AnsweredBy, found.Interface, n.Hostname)
		case candidate:
			fits = fits || found.Interface != ""
			for _, p := range found.Subnets {
				subnets[p.String()] = true
			}
		}
	}
	switch {
	case fits:
		return nil
	case failure != "":
		return api.Errorf(api.CodeConflict, "cannot check %s: node %s; try again", a.Addr, failure)
	case len(subnets) == 0:
		subnets["none of this IP version"] = true
	}
	return refuse(a.Addr, "it fits no subnet of an eligible node (%s); choose an address there, or give --routed if a provider routes it to the nodes",
		strings.Join(slices.Sorted(maps.Keys(subnets)), ", "))
}
