package netrules

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/network"
)

const (
	// MaxBlocks is the most addresses and ranges that a cluster can block.
	MaxBlocks = 100_000
	// blockRecords is the number of records. It never changes, because it says which record has an address.
	blockRecords = 64
	// ackLimit is how long a command waits for a slow node.
	ackLimit = 3 * time.Second
)

func recordOf(r netip.Prefix) string {
	return strconv.Itoa(int(crc32.ChecksumIEEE(r.Addr().AsSlice()) % blockRecords))
}

// block changes the blocks, and waits until the nodes have the change.
func (s server) block(ctx context.Context, req *api.BlockRequest) (*api.BlockResponse, error) {
	res, err := feature.Remember(ctx, s.Manager, func(snap *api.Snapshot) ([]api.Change, *api.BlockResponse, error) {
		return planBlocks(snap, req, s.Now())
	})
	if err != nil || res.Changed == 0 {
		return res, err
	}
	res.Warnings = append(res.Warnings, s.awaitNodes(ctx, res.Index)...)
	return res, nil
}

// awaitNodes waits until the nodes have applied an entry, and returns a warning for each node that has not.
func (s server) awaitNodes(ctx context.Context, index api.Index) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, ackLimit)
	defer cancel()
	wait.Until(ctx, s.Tracker.Changed, func() bool { return s.Acked(s.Replica.Snapshot()) >= index })
	for _, n := range find.Nodes(s.Replica.Snapshot()) {
		if _, acked := s.Tracker.Contact(n.ID); acked < index {
			warnings = append(warnings, "node "+n.Hostname+" does not respond: it gets the change when it is back")
		}
	}
	return warnings
}

func isMalformed(r netip.Prefix) bool { return !r.IsValid() || r != r.Masked() || r.Addr().Is4In6() }

func planBlocks(snap *api.Snapshot, req *api.BlockRequest, now time.Time) ([]api.Change, *api.BlockResponse, error) {
	if req.For < 0 || slices.ContainsFunc(req.Clients, isMalformed) {
		return nil, nil, api.Errorf(api.CodeInvalid, "give valid addresses or ranges, and a positive time")
	}
	all := blockReader{snap: snap, read: make(map[string]*network.Blocks)}
	var end int64
	if req.For > 0 {
		end = now.Add(req.For).Unix() + 1
	}
	res, touched := &api.BlockResponse{}, make(map[string]bool)
	for _, r := range req.Clients {
		blocks := all.near(r)
		switch old, has := blocks[r]; {
		case req.Remove && has && (end == 0 || old != 0 && old <= end):
			delete(blocks, r)
		case req.Remove, has && (old == 0 || end != 0 && end <= old):
			continue
		default:
			blocks[r] = end
		}
		res.Changed, touched[recordOf(r)] = res.Changed+1, true
	}
	if req.Remove {
		res.Warnings = append(stillBlocked(&all, req.Clients), stillListed(snap, req.Clients)...)
		res.StillBlocked = len(res.Warnings) > 0
	} else {
		if err := checkBlocks(snap, all.count(), req.Clients); err != nil {
			return nil, nil, err
		}
		res.Warnings = sparedWorkers(snap, req.Clients)
	}
	if all.err != nil {
		return nil, nil, all.err
	}
	var changes []api.Change
	for _, id := range api.SortedKeys(touched) {
		more, err := store(snap, id, all.read[id])
		if err != nil {
			return nil, nil, err
		}
		changes = append(changes, more...)
	}
	return changes, res, nil
}

// blockReader decodes only the records that a request needs. Decoding all can take half a second, while the leader
// commits nothing else.
type blockReader struct {
	snap *api.Snapshot
	read map[string]*network.Blocks
	err  error
}

// near returns the blocks of the record that has r, or would have it. The caller may change them.
func (b *blockReader) near(r netip.Prefix) network.Blocks {
	id := recordOf(r)
	if b.read[id] == nil {
		blocks, err := network.BlockRecords.Get(b.snap, id)
		b.read[id], b.err = cmp.Or(blocks, &network.Blocks{}), cmp.Or(b.err, err)
	}
	return *b.read[id]
}

func (b *blockReader) count() (total int) {
	for _, blocks := range b.read {
		total += len(*blocks)
	}
	for id, record := range network.BlockRecords.Encoded(b.snap) {
		if b.read[id] == nil {
			total += network.CountBlocks(record)
		}
	}
	return total
}

func store(snap *api.Snapshot, id string, blocks *network.Blocks) ([]api.Change, error) {
	if len(*blocks) == 0 {
		return network.BlockRecords.Delete(snap, id), nil
	}
	return network.BlockRecords.Put(snap, id, blocks)
}

// checkBlocks refuses new blocks that would shut out the cluster itself, or all clients of a proxy. A worker is no reason to
// refuse, because it reports its address and its version itself.
func checkBlocks(snap *api.Snapshot, total int, added []netip.Prefix) error {
	if total > MaxBlocks {
		return api.Errorf(api.CodeInvalid, "that would be %d blocks: at most %d are possible; block ranges, or remove blocks with `orch net unblock`", total, MaxBlocks)
	}
	type own struct {
		addrs netip.Prefix
		what  string
	}
	var spared []own
	for _, n := range snap.Managers() {
		spared = append(spared, own{netip.PrefixFrom(n.Addr, n.Addr.BitLen()), "node " + n.Hostname})
	}
	pool, _ := netip.ParsePrefix(snap.Cluster.Pool) // an invalid range overlaps nothing
	spared = append(spared, own{pool, "the pool of the tasks"}, own{api.Pool6(snap.Cluster.ID), "the pool of the tasks"})
	for _, proxy := range snap.Cluster.TrustedProxies() {
		spared = append(spared, own{proxy, "a trusted proxy"})
	}
	var refused []string
	listed := network.ListedProxies(snap)
	for _, r := range added {
		hit := own{what: "a trusted proxy"}
		if at := slices.IndexFunc(spared, func(o own) bool { return o.addrs.Overlaps(r) }); at >= 0 {
			hit = spared[at]
		} else {
			hit.addrs, _ = listed.Overlap(r)
		}
		if hit.addrs.IsValid() && len(refused) < 20 {
			refused = append(refused, fmt.Sprintf("%s includes %s (%s)", api.ShowClients(r), hit.what, api.ShowClients(hit.addrs)))
		}
	}
	if len(refused) > 0 {
		return api.Errorf(api.CodeInvalid, "nothing was blocked: %s; name only the clients", strings.Join(refused, ", "))
	}
	return nil
}

// sparedWorkers returns a warning for each worker whose address is in one of the ranges. Nodes skip that address.
func sparedWorkers(snap *api.Snapshot, added []netip.Prefix) (warnings []string) {
	for _, n := range find.Nodes(snap) {
		if slices.ContainsFunc(added, func(r netip.Prefix) bool { return r.Contains(n.Addr) }) {
			warnings = append(warnings, fmt.Sprintf("%s is not blocked while it is the address of node %s", n.Addr, n.Hostname))
		}
	}
	return warnings
}

// stillBlocked names the first wider block that has one of the unblocked ranges.
func stillBlocked(all *blockReader, removed []netip.Prefix) []string {
	for _, r := range removed {
		for bits := range r.Bits() {
			wider := netip.PrefixFrom(r.Addr(), bits).Masked()
			if _, has := all.near(wider)[wider]; has {
				return []string{api.ShowClients(r) + " stays blocked as a part of " + wider.String() + ": unblock that range"}
			}
		}
	}
	return nil
}

func (s server) blocks(context.Context, *api.Empty) (*api.BlockList, error) {
	snap := s.Replica.Snapshot()
	all, err := network.BlockRecords.All(snap)
	list := &api.BlockList{Blocks: []api.Block{}, Lists: blockedLists(snap)}
	for _, blocks := range all {
		for r, end := range *blocks {
			b := api.Block{Clients: r}
			if end != 0 {
				b.Until = time.Unix(end, 0).UTC()
			}
			list.Blocks = append(list.Blocks, b)
		}
	}
	slices.SortFunc(list.Blocks, func(a, b api.Block) int { return a.Clients.Compare(b.Clients) })
	return list, err
}

// configure refuses to trust a blocked proxy, which would shut out all its clients. Blocked lists skip the proxies.
func configure(context.Context, *feature.Manager, *api.UpdateClusterRequest) (feature.Setting, error) {
	return func(snap *api.Snapshot, next *api.Cluster) ([]string, error) {
		for _, r := range network.SingleBlocks(snap) {
			if slices.ContainsFunc(next.TrustedProxies(), r.Overlaps) {
				return nil, api.Errorf(api.CodeConflict, "%[1]s is blocked, and would be a trusted proxy: run `orch net unblock %[1]s` first", shell.Word(api.ShowClients(r)))
			}
		}
		return nil, nil
	}, nil
}

// expiry removes the blocks whose time is over. It runs in each step of the leader, so it remembers the first end in
// each record, and does not read the record again before then.
type expiry struct {
	mu    sync.Mutex
	first map[*api.Record]time.Time // zero: no block of the record ends
}

func (e *expiry) plan(snap *api.Snapshot, now time.Time, _ func() string) (changes []api.Change, wake time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	records, known := network.BlockRecords.Encoded(snap), e.first
	e.first = make(map[*api.Record]time.Time, len(records))
	for _, id := range api.SortedKeys(records) {
		first, ok := known[records[id]]
		if !ok || !first.IsZero() && !first.After(now) {
			var ended []api.Change
			if ended, first = expire(snap, id, now); len(ended) > 0 {
				changes = append(changes, ended...)
				continue // the next step sees the new record
			}
		}
		e.first[records[id]], wake = first, feature.Sooner(wake, first)
	}
	return changes, wake
}

// expire returns the change that removes a record's ended blocks, and the next end.
func expire(snap *api.Snapshot, id string, now time.Time) (changes []api.Change, next time.Time) {
	blocks, err := network.BlockRecords.Get(snap, id)
	if err != nil {
		return nil, next
	}
	maps.DeleteFunc(*blocks, func(_ netip.Prefix, end int64) bool { return end != 0 && end <= now.Unix() })
	for _, end := range *blocks {
		if end != 0 {
			next = feature.Sooner(next, time.Unix(end, 0))
		}
	}
	changes, _ = store(snap, id, blocks) // it was read, so it can be written
	return changes, next
}
