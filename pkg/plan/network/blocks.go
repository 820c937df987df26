package network

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/addrset"
)

// Blocks has blocked ranges, each with its end in Unix seconds; 0: none.
type Blocks map[netip.Prefix]int64

// BlockRecords has the cluster's blocks, spread over a few records by their addresses. So a new block neither
// rewrites all others, nor do many blocks slow down each change of the state.
var BlockRecords = api.RecordKind[Blocks]{Name: api.BlockKind, Shared: true}

// Blocklist decodes the blocks and the blocked lists of a series of states. The zero value is ready.
type Blocklist struct {
	single  singleBlocks
	listed  listedBlocks
	workers addrset.Set // their addresses, if there are single blocks
	ranges  []netip.Prefix
}

// Of returns all blocked ranges. The result is the same slice until a block changes. The caller must not change it.
func (b *Blocklist) Of(view *api.Snapshot) []netip.Prefix {
	singleChanged, listedChanged := b.single.read(view), b.listed.read(view)
	var workers addrset.Set
	if len(b.single.ranges) > 0 {
		workers = workerAddrs(view)
	}
	if singleChanged || listedChanged || !slices.Equal(workers, b.workers) {
		// A trusted list may gain an address that has a block. The block would shut out all clients of that proxy.
		spared := addrset.Of(b.listed.proxies, workers)
		b.ranges = append(spared.CutFrom(b.single.ranges), b.listed.ranges...)
		b.workers = workers
	}
	return b.ranges
}

// workerAddrs returns the workers' addresses, which a block skips. A block with a manager's address is refused instead.
func workerAddrs(view *api.Snapshot) addrset.Set {
	var addrs []netip.Prefix
	for _, n := range view.Nodes {
		if n.Role == api.RoleWorker {
			addrs = append(addrs, single(n.Addr))
		}
	}
	return addrset.Of(addrs)
}

// SingleBlocks returns the ranges that `orch net block` has blocked.
func SingleBlocks(view *api.Snapshot) []netip.Prefix {
	var blocks singleBlocks
	blocks.read(view)
	return blocks.ranges
}

// singleBlocks has the blocks of `orch net block`.
type singleBlocks struct {
	from   map[string]*api.Record
	parts  map[string][]netip.Prefix
	ranges []netip.Prefix
}

func (b *singleBlocks) read(view *api.Snapshot) (changed bool) {
	records := BlockRecords.Encoded(view)
	if maps.Equal(records, b.from) {
		return false
	}
	next := singleBlocks{from: records, parts: make(map[string][]netip.Prefix)}
	for _, id := range api.SortedKeys(records) {
		if records[id] == b.from[id] {
			next.parts[id] = b.parts[id]
		} else if blocks, err := BlockRecords.Get(view, id); err == nil { // `orch doctor` names an unreadable record
			next.parts[id] = slices.SortedFunc(maps.Keys(*blocks), netip.Prefix.Compare)
		}
		next.ranges = append(next.ranges, next.parts[id]...)
	}
	*b = next
	return true
}

// listedBlocks has the blocks that come from lists.
type listedBlocks struct {
	blocked, trusted []*api.Record
	own              []netip.Prefix // see ownRanges

	proxies addrset.Set // of the trusted lists
	ranges  []netip.Prefix
}

func (b *listedBlocks) read(view *api.Snapshot) (changed bool) {
	next := listedBlocks{blocked: blockedRecords(view), trusted: trustedRecords(view)}
	if len(next.blocked) > 0 {
		next.own = ownRanges(view)
	}
	if slices.Equal(next.blocked, b.blocked) && slices.Equal(next.trusted, b.trusted) && slices.Equal(next.own, b.own) {
		return false
	}
	next.proxies = addrset.Of(rangesOf(view, next.trusted))
	next.ranges = addrset.Of(slices.Concat(next.own, next.proxies)).CutFrom(addrset.Of(rangesOf(view, next.blocked)))
	*b = next
	return true
}

// Spared returns the addresses that a blocked list skips: the nodes, the pool and the trusted proxies.
func Spared(view *api.Snapshot) addrset.Set {
	return addrset.Of(slices.Concat(ownRanges(view), ListedProxies(view)))
}

// ListedProxies returns the addresses of the trusted lists.
func ListedProxies(view *api.Snapshot) addrset.Set {
	return addrset.Of(rangesOf(view, trustedRecords(view)))
}

var loopbackRanges = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// ownRanges returns the spared addresses that are in no list, sorted. The pool has the tasks of the trusted services.
func ownRanges(view *api.Snapshot) []netip.Prefix {
	own := slices.Clone(loopbackRanges)
	for _, n := range view.Nodes {
		own = append(own, netip.PrefixFrom(n.Addr, n.Addr.BitLen()))
	}
	if c := view.Cluster; c != nil {
		pool, _ := netip.ParsePrefix(c.Pool) // a set ignores an invalid range
		own = append(append(own, pool.Masked(), api.Pool6(c.ID)), c.TrustedProxies()...)
	}
	slices.SortFunc(own, netip.Prefix.Compare)
	return own
}

func blockedRecords(view *api.Snapshot) (lists []*api.Record) {
	for _, list := range api.Sorted(ListRecords.Encoded(view)) {
		if IsBlockedList(list) {
			lists = append(lists, list)
		}
	}
	return lists
}

func trustedRecords(view *api.Snapshot) (lists []*api.Record) {
	for _, name := range view.Cluster.TrustedLists() {
		if list := ListRecords.Encoded(view)[string(name)]; list != nil {
			lists = append(lists, list)
		}
	}
	return lists
}

func rangesOf(view *api.Snapshot, lists []*api.Record) (ranges []netip.Prefix) {
	for _, record := range lists {
		if list, err := ListRecords.Get(view, record.ID); err == nil { // an unreadable list has no addresses
			ranges = append(ranges, list.Ranges...)
		}
	}
	return ranges
}
