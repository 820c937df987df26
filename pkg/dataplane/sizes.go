package dataplane

import (
	"fmt"
	"os"
	"strings"

	"github.com/cilium/ebpf"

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

// setSizes sets the sizes of the maps. Tests also load the programs of earlier releases, which have fewer maps.
func setSizes(spec *ebpf.CollectionSpec, cfg Config, cpus cpus) {
	sizes := map[string]uint32{
		"endpoints": cfg.MaxEndpoints, "members": cfg.MaxMembers, "departed": cfg.MaxMembers, "hops": cfg.MaxMembers,
		"frontends": cfg.MaxFrontends, "frontends6": cfg.MaxFrontends, "tables": cfg.MaxFrontends, "frontend_stats": cfg.MaxFrontends, "handshakes": cfg.MaxFrontends,
		"backends": cfg.MaxBackends, "backend_stats": cfg.MaxBackends, "handshake_sums": cfg.MaxBackends, "failures": cfg.MaxBackends,
		"outcomes": cfg.MaxBackends, "restraints": cfg.MaxBackends, "detours": cfg.MaxFrontends, "served_ports": cfg.MaxFrontends,
		"more_frontend_stats": cfg.MaxFrontends, "more_handshakes": cfg.MaxFrontends, "more_backend_stats": cfg.MaxBackends,
		"guards": cfg.MaxFrontends, "callers": api.MaxCallers, "net_pairs": api.MaxNetworkPairs, "rules": api.MaxRuleEntries,
		"blocked": mostSingleBlocks, "gaps": cfg.MaxFrontends,
	}
	for kind, size := range map[string]uint32{
		"flows": cfg.MaxFlows, "flows6": cfg.MaxFlows / ipv6Share, "sessions": cfg.MaxSessions, "sessions6": cfg.MaxSessions / ipv6Share,
	} {
		sizes[kind], sizes["brief_"+kind] = size, size/briefShare
		sizes["udp_"+kind], sizes["udp_brief_"+kind] = size/udpShare, size/udpShare/briefShare
	}
	// An evicted flow matters little: the Maglev table chooses the same backend again. An outbound call only needs its
	// entry until the reply.
	sizes["udp_brief_flows"] /= 2
	sizes["udp_brief_flows6"] /= 2
	if spec.Maps["more_backend_stats"] != nil {
		low := min(lowIDs, lowCounters/cpus.possible)
		sizes["backend_stats"], sizes["reply_stats"] = min(cfg.MaxBackends, low), low/backendShare
		sizes["frontend_stats"] = min(cfg.MaxFrontends, low/backendShare)
		sizes["handshakes"] = sizes["frontend_stats"]
	}
	for name, m := range spec.Maps {
		if size, ok := sizes[name]; ok {
			m.MaxEntries = max(1, size)
		}
		if m.Type == ebpf.LRUHash { // at least half of the size remains beside the reserves
			m.MaxEntries = max(m.MaxEntries, m.MaxEntries/2+lruReserve*cpus.online)
		}
	}
}
