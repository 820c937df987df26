package netrules

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/network"
)

// setList replaces a list, and waits until the nodes have the change.
func (s server) setList(ctx context.Context, req *api.SetListRequest) (*api.SetListResponse, error) {
	s.setting.Lock()
	res, err := feature.Remember(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.SetListResponse, error) {
		return planList(snap, req)
	})
	s.setting.Unlock()
	if err == nil && res.Changed {
		res.Warnings = append(res.Warnings, s.awaitNodes(ctx, res.Index)...)
	}
	return res, err
}

// planList returns no changes if the list stays the same, so a timer may set it as often as it likes.
func planList(snap *api.Snapshot, req *api.SetListRequest) ([]api.Change, *api.SetListResponse, error) {
	if err := req.Name.Validate(); err != nil {
		return nil, nil, err
	}
	stored, err := network.ListRecords.Get(snap, string(req.Name))
	if err != nil {
		return nil, nil, err
	}
	if stored == nil && req.KeepRanges {
		return nil, nil, noList(req.Name)
	}
	old := cmp.Or(stored, &network.AddressList{})
	next, err := nextList(old, req)
	if err != nil {
		return nil, nil, err
	}
	changes, err := network.ListRecords.Put(snap, string(req.Name), next)
	if err != nil {
		return nil, nil, err
	}
	after := snap.With(changes)
	res := &api.SetListResponse{List: describe(after, req.Name, network.ListUsers(after)), Changed: len(changes) > 0}
	if !res.Changed {
		return nil, res, nil
	}
	if err := checkRoom(after); err != nil {
		return nil, nil, err
	}
	res.Added, res.Removed = countMissing(next.Ranges, old.Ranges), countMissing(old.Ranges, next.Ranges)
	res.Warnings = trustsAll(snap, req.Name, next)
	if next.Blocked {
		res.Spared = countOverlaps(next.Ranges, network.Spared(after))
	}
	return changes, res, nil
}

// trustsAll warns if a list of trusted proxies has every address.
func trustsAll(snap *api.Snapshot, name api.ListName, list *network.AddressList) (warnings []string) {
	if !slices.Contains(snap.Cluster.TrustedLists(), name) {
		return nil
	}
	for _, r := range list.Ranges {
		if r.Bits() == 0 {
			warnings = append(warnings, fmt.Sprintf("list %s has the trusted proxies: with %s, every client can claim any address, and no block applies", name, r))
		}
	}
	return warnings
}

// nextList returns the list that the request asks for.
func nextList(old *network.AddressList, req *api.SetListRequest) (*network.AddressList, error) {
	next := *old
	if req.Block != nil {
		next.Blocked = *req.Block
	}
	if req.KeepRanges {
		return &next, nil
	}
	if slices.ContainsFunc(req.Ranges, isMalformed) {
		return nil, api.Errorf(api.CodeInvalid, "give valid addresses or ranges")
	}
	next.Ranges, next.OpenEnded = slices.Compact(slices.SortedFunc(slices.Values(req.Ranges), netip.Prefix.Compare)), req.OpenEnded
	if len(next.Ranges) > api.MaxListRanges {
		return nil, api.Errorf(api.CodeInvalid, "list %s would have %d ranges: at most %d are possible; use an aggregated version of the list", req.Name, len(next.Ranges), api.MaxListRanges)
	}
	if doubt := looksBroken(old, &next); doubt != "" && !req.Force {
		return nil, api.Errorf(api.CodeConflict, "list %s %s. Nothing has changed: check the source, or give --force if that is right", req.Name, doubt)
	}
	return &next, nil
}

// looksBroken says why the next version of a list may come from a failed download; "" if nothing suggests that.
func looksBroken(old, next *network.AddressList) string {
	const mostTyped = 100 // people edit short lists by hand, and some editors write no final newline
	had, has := len(old.Ranges), len(next.Ranges)
	lostItsEnd := next.OpenEnded && !old.OpenEnded && had > mostTyped
	switch {
	case has == 0:
		return "would be empty"
	case 2*has <= had:
		return fmt.Sprintf("would shrink from %d ranges to %d", had, has)
	case has < had && lostItsEnd:
		return fmt.Sprintf("would shrink from %d ranges to %d, and the file has lost its final newline, like a download that was cut off", had, has)
	}
	return ""
}

// checkRoom refuses a state whose lists the nodes have no room for.
func checkRoom(snap *api.Snapshot) error {
	lists, total := network.ListRecords.Encoded(snap), 0
	for _, list := range lists {
		total += network.ListSize(list)
	}
	if len(lists) > api.MaxLists {
		return api.Errorf(api.CodeInvalid, "the cluster would have %d lists: at most %d are possible; remove one with `orch net list rm`", len(lists), api.MaxLists)
	}
	if total > api.MaxListedRanges {
		return api.Errorf(api.CodeInvalid, "the cluster's lists would have %d ranges: at most %d are possible; remove a list (see `orch net list ls`), or use aggregated versions", total, api.MaxListedRanges)
	}
	return nil
}

// countMissing counts the ranges that the sorted list others lacks.
func countMissing(ranges, others []netip.Prefix) (n int) {
	for _, r := range ranges {
		if _, found := slices.BinarySearchFunc(others, r, netip.Prefix.Compare); !found {
			n++
		}
	}
	return n
}

func countOverlaps(ranges []netip.Prefix, set addrset.Set) (n int) {
	for _, r := range ranges {
		if _, overlaps := set.Overlap(r); overlaps {
			n++
		}
	}
	return n
}

func (s server) removeList(ctx context.Context, req *api.ListRequest) (*api.Empty, error) {
	return feature.Respond(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.Empty, error) {
		changes, err := planRemoval(snap, req.Name)
		return changes, &api.Empty{}, err
	})
}

func planRemoval(snap *api.Snapshot, name api.ListName) ([]api.Change, error) {
	changes := network.ListRecords.Delete(snap, string(name))
	if len(changes) == 0 {
		return nil, noList(name)
	}
	var steps []string
	list := describe(snap, name, network.ListUsers(snap))
	if len(list.Services) > 0 {
		steps = append(steps, "remove it from the rules of "+strings.Join(list.Services, ", ")+" and let the deploy finish")
	}
	if list.Trusted {
		steps = append(steps, "remove it from `orch cluster update --trusted-proxies`")
	}
	if list.Blocked {
		steps = append(steps, fmt.Sprintf("end its blocks with `orch net list set %s --block=false`", shell.Word(name)))
	}
	if len(steps) > 0 {
		return nil, api.Errorf(api.CodeConflict, "list %s is in use: first %s", name, strings.Join(steps, ", and "))
	}
	return append(changes, api.Change{Cluster: snap.Cluster}), nil // see network.StartsUsingList
}

func noList(name api.ListName) error {
	return api.Errorf(api.CodeNotFound, "there is no list %s: see `orch net list ls`", name)
}

// describe returns the entry of a list that exists. users is from network.ListUsers.
func describe(snap *api.Snapshot, name api.ListName, users map[api.ListName][]string) api.ListEntry {
	list := network.ListRecords.Encoded(snap)[string(name)]
	return api.ListEntry{
		Name: name, Ranges: network.ListSize(list), Blocked: network.IsBlockedList(list),
		Trusted: slices.Contains(snap.Cluster.TrustedLists(), name), Services: users[name],
	}
}

func (s server) lists(context.Context, *api.Empty) (*api.ListEntries, error) {
	snap, res := s.Replica.Snapshot(), &api.ListEntries{Lists: []api.ListEntry{}}
	users := network.ListUsers(snap)
	for _, name := range api.SortedKeys(network.ListRecords.Encoded(snap)) {
		res.Lists = append(res.Lists, describe(snap, api.ListName(name), users))
	}
	return res, nil
}

func (s server) list(_ context.Context, req *api.ListRequest) (*api.ListContent, error) {
	snap := s.Replica.Snapshot()
	list, err := network.ListRecords.Get(snap, string(req.Name))
	if list == nil {
		return nil, cmp.Or(err, noList(req.Name))
	}
	res := &api.ListContent{Ranges: list.Ranges}
	if list.Blocked {
		res.Blocked = network.Spared(snap).CutFrom(list.Ranges)
	}
	return res, nil
}

// blockedLists returns the names of the lists whose ranges are blocks, sorted.
func blockedLists(snap *api.Snapshot) (names []api.ListName) {
	for _, list := range api.Sorted(network.ListRecords.Encoded(snap)) {
		if network.IsBlockedList(list) {
			names = append(names, api.ListName(list.ID))
		}
	}
	return names
}

// stillListed names the blocked lists that have one of the unblocked ranges.
func stillListed(snap *api.Snapshot, removed []netip.Prefix) (warnings []string) {
	for _, name := range blockedLists(snap) {
		list, err := network.ListRecords.Get(snap, string(name))
		if err != nil {
			continue // an unreadable list blocks nothing
		}
		blocked := addrset.Of(network.Spared(snap).CutFrom(list.Ranges))
		for _, r := range removed {
			if entry, overlaps := blocked.Overlap(r); overlaps {
				warnings = append(warnings, fmt.Sprintf("%s stays blocked by the list %s: remove it from the list's source, and set the list again", api.ShowClients(entry), name))
				break
			}
		}
	}
	return warnings
}
