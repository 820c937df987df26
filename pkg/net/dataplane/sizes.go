package dataplane

import (
	"fmt"
	"os"
	"strings"

	"github.com/cilium/ebpf"

	"github.com/orch-dev/orch/bpf"
	"github.com/orch-dev/orch/pkg/api"
)

const (
	ipv6Share  = 4  // IPv4 flows for each IPv6 flow, whose entry is larger
	briefShare = 4  // established flows for each new or closed one
	udpShare   = 2  // TCP flows for each UDP flow
	taskShare  = 16 // lasting UDP sessions for each one that a task's allowance can fill: see session.h

	// lruReserve is the number of free entries that each CPU takes from an LRU map: LOCAL_FREE_TARGET of
	// kernel/bpf/bpf_lru_list.c. The map evicts when the CPUs have taken all.
	lruReserve = 128

	// A counter array has at most lowIDs ids, and at most lowCounters values on all CPUs together.
	lowIDs, lowCounters = 4096, 3 << 15
	backendShare        = 4 // backends for each frontend or local task
)

// cpus has the numbers of a machine's CPUs. A small virtual machine may have many possible ones.
type cpus struct{ possible, online uint32 }

// countCPUs is a variable for tests.
var countCPUs = func() (cpus, error) {
	possible, err := ebpf.PossibleCPU()
	if err != nil {
		return cpus{}, fmt.Errorf("count possible CPUs: %w", err)
	}
	list, err := os.ReadFile("/sys/devices/system/cpu/online")
	if err != nil {
		return cpus{}, fmt.Errorf("count online CPUs: %w", err)
	}
	return cpus{uint32(possible), countListed(string(list))}, nil
}

// countListed counts the numbers in a list such as "0-3,8".
func countListed(list string) (count uint32) {
	for part := range strings.SplitSeq(list, ",") {
		var first, last uint32
		if n, _ := fmt.Sscanf(part, "%d-%d", &first, &last); n == 2 {
			count += last - first
		}
		count++
	}
	return count
}

// setSizes sets the sizes of the maps.
func setSizes(spec *ebpf.CollectionSpec, cfg Config, cpus cpus) {
	sizes := map[string]uint32{
		bpf.OrchMapEndpoints:         cfg.MaxEndpoints,
		bpf.OrchMapMembers:           cfg.MaxMembers,
		bpf.OrchMapDeparted:          cfg.MaxMembers,
		bpf.OrchMapHops:              cfg.MaxMembers,
		bpf.OrchMapFrontends:         cfg.MaxFrontends,
		bpf.OrchMapFrontends6:        cfg.MaxFrontends,
		bpf.OrchMapTables:            cfg.MaxFrontends,
		bpf.OrchMapFrontendStats:     cfg.MaxFrontends,
		bpf.OrchMapHandshakes:        cfg.MaxFrontends,
		bpf.OrchMapBackends:          cfg.MaxBackends,
		bpf.OrchMapBackendStats:      cfg.MaxBackends,
		bpf.OrchMapHandshakeSums:     cfg.MaxBackends,
		bpf.OrchMapFailures:          cfg.MaxBackends,
		bpf.OrchMapOutcomes:          cfg.MaxBackends,
		bpf.OrchMapRestraints:        cfg.MaxBackends,
		bpf.OrchMapDetours:           cfg.MaxFrontends,
		bpf.OrchMapServedPorts:       cfg.MaxFrontends,
		bpf.OrchMapMoreFrontendStats: cfg.MaxFrontends,
		bpf.OrchMapMoreHandshakes:    cfg.MaxFrontends,
		bpf.OrchMapMoreBackendStats:  cfg.MaxBackends,
		bpf.OrchMapGuards:            cfg.MaxFrontends,
		bpf.OrchMapCallers:           api.MaxCallers,
		bpf.OrchMapNetPairs:          api.MaxNetworkPairs,
		bpf.OrchMapRules:             api.MaxRuleEntries,
		bpf.OrchMapBlocked:           mostSingleBlocks,
		bpf.OrchMapGaps:              cfg.MaxFrontends,
	}
	for group, share := range map[flowMaps]uint32{
		lastingMaps:    1,
		briefMaps:      briefShare,
		udpLastingMaps: udpShare,
		udpBriefMaps:   udpShare * briefShare,
	} {
		sizes[group.flows] = cfg.MaxFlows / share
		sizes[group.flows6] = cfg.MaxFlows / ipv6Share / share
		sizes[group.sessions] = cfg.MaxSessions / share
		sizes[group.sessions6] = cfg.MaxSessions / ipv6Share / share
	}
	// An evicted flow matters little: the Maglev table chooses the same backend again. An outbound call only needs its
	// entry until the reply.
	sizes[bpf.OrchMapUdpBriefFlows] /= 2
	sizes[bpf.OrchMapUdpBriefFlows6] /= 2
	low := min(lowIDs, lowCounters/cpus.possible)
	sizes[bpf.OrchMapBackendStats], sizes[bpf.OrchMapReplyStats] = min(cfg.MaxBackends, low), low/backendShare
	sizes[bpf.OrchMapFrontendStats] = min(cfg.MaxFrontends, low/backendShare)
	sizes[bpf.OrchMapHandshakes] = sizes[bpf.OrchMapFrontendStats]
	for name, m := range spec.Maps {
		if size, ok := sizes[name]; ok {
			m.MaxEntries = max(1, size)
		}
		if m.Type == ebpf.LRUHash { // at least half of the size remains beside the reserves
			m.MaxEntries = max(m.MaxEntries, m.MaxEntries/2+lruReserve*cpus.online)
		}
	}
}
