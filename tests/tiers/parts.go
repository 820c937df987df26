package main

import (
	"fmt"
	"slices"
)

// A part is one call of make. It is sized to take less than an hour on two cores.
type part struct{ name, arguments string }

var (
	systemPart = part{"system", "test-system"}
	e2ePart    = part{"e2e", "test-e2e"}
	modelPart  = part{"model", "test-model"}
)

// allTiers are the parts of `make test-all`.
var allTiers = []part{{"test", "test"}, systemPart, e2ePart, modelPart, {"timing", "test-timing"}}

const (
	daysPerDraw = 500
	mirrorSeeds = 1_000_000_000 // the model's days above this seed have mirrored volumes
	maxDraw     = mirrorSeeds/daysPerDraw - 1
)

// nightly returns the parts of `make test-nightly`, which search for rare faults. Each draw has other seeds.
func nightly(draw int, s share) []part {
	return slices.Concat(
		[]part{
			{"model", "test-model ORCH_SEEDS=" + s.span(draw*daysPerDraw, daysPerDraw)},
			{"model-mirrors", "test-model ORCH_SEEDS=" + s.span(mirrorSeeds+draw*daysPerDraw, daysPerDraw)},
			// Rapid counts up from its seed, so the draws' seeds are far apart.
			{"properties", fmt.Sprintf("test-quick RAPID_SEED=%d", draw*1_000_000)},
			{"fuzz-1", fmt.Sprintf("engine fuzz ORCH_TIER=long SHARD=1/4 FUZZTIME=%ds", s.of(180))},
			{"fuzz-2", fmt.Sprintf("engine fuzz ORCH_TIER=long SHARD=2/4 FUZZTIME=%ds", s.of(180))},
			{"fuzz-3", fmt.Sprintf("engine fuzz ORCH_TIER=long SHARD=3/4 FUZZTIME=%ds", s.of(180))},
			{"fuzz-4", fmt.Sprintf("engine fuzz ORCH_TIER=long SHARD=4/4 FUZZTIME=%ds", s.of(180))},
			{"raft", fmt.Sprintf("test-raft FAULTS=%ds", s.of(1800))},
			{"data", fmt.Sprintf("test-data SEED=%d ROUNDS=%d", draw, s.of(100))},
			{"disk", fmt.Sprintf("test-disk BUSY=%ds", s.of(600))},
			{"lossless", fmt.Sprintf("test-long LONG=TestLossless ROUNDS=%d REQUESTS=%d", s.of(20), s.of(1_000_000))},
			{"kept", fmt.Sprintf("test-long LONG=TestKeptConnections ROUNDS=%d", s.of(20))},
			{"crashes", fmt.Sprintf("test-long LONG=TestCrashes KILLS=%d", s.of(50))},
			{"singletons", fmt.Sprintf("test-long LONG=TestSingletons TRIALS=%d", s.of(200))},
			{"level", fmt.Sprintf("test-long LONG=TestLevel DEPLOYS=%d", s.of(1000))},
		},
		s.rounds("faults", fmt.Sprintf("test-faults SEED=%d ROUNDS=", draw), 4, 50),
		s.rounds("mirror-faults", "test-mirror-faults MIRROR_ROUNDS=", 2, 50),
		s.rounds("mirror-cluster", "test-mirror-cluster ROUNDS=", 2, 25),
		[]part{ // these have no shorter form
			{"follow", "test-long LONG=TestFollow"},
			{"elections", "test-elections"},
			{"mirror-cases", "test-mirror-cases"},
			{"mirror-mistakes", "test-mirror-mistakes"},
			{"absences", "test-absences"},
			{"guides", "test-guides"},
			{"install", "test-install"},
			{"race-1", "test-race SHARD=1/2"},
			{"race-2", "test-race SHARD=2/2"},
			{"model-faults-1", "test-model-faults PATCHES=^[a-d]"},
			{"model-faults-2", "test-model-faults PATCHES=^[e-o]"},
			{"model-faults-3", "test-model-faults PATCHES=^[^a-o]"},
		},
	)
}

// release are the parts of `make test-release`, which try other kernels, engines, hosts and programs.
var release = []part{
	{"apps", "test-apps"},
	{"shop", "test-shop"},
	{"tools", "test-tools"},
	{"windows", "test-windows"},
	{"restics", "test-restics"},
	{"uutils", "test-uutils"},
	{"kernels-old", "test-kernels KERNELS=bullseye,bookworm"},
	{"kernels-new", "test-kernels KERNELS=trixie,sid,trixie-128"},
	{"kernels-arm", "test-kernels KERNELS=bullseye-arm64,trixie-arm64-16k"},
	{"kernels-nobtf", "test-kernels KERNELS=bullseye-nobtf-load,bookworm-nobtf,trixie-nobtf"},
	{"engines-old", "test-engines ENGINES=TestEveryEngine TEST_FLAGS=-skip=TestEveryEngine/forky"},
	{"engines-new", "test-engines ENGINES=TestEveryEngine/forky"},
	{"engines-swarm", "test-engines ENGINES=TestNewestSwarm"},
	{"engines-labs", "test-engines ENGINES=TestLabsOnNewest"},
	{"engines-nftables", "test-engines ENGINES=TestNFTablesBackend"},
	{"gate-memory", "test-mirror-gate GATE_FLAGS=-parts=memory,reboot"},
	{"gate-failures", "test-mirror-gate GATE_FLAGS=-parts=silence,disk,shutdown"},
	{"hosts-readme", "test-hosts HOST_FLAGS=-parts=readme"},
	{"hosts-by-hand", "test-hosts HOST_FLAGS=-parts=by-hand"},
	{"hosts-upgrade", "test-hosts HOST_FLAGS=-parts=upgrade"},
	{"hosts-failures", "test-hosts HOST_FLAGS=-parts=failures"},
	{"hosts-mirrors", "test-hosts HOST_FLAGS=-parts=mirrors"},
	{"hosts-patch-night", "test-hosts HOST_FLAGS=-parts=patch-night"},
	{"hosts-small", "test-small"},
	{"hosts-arm", "test-arm"},
	{"story", "test-story HOST_FLAGS=-parts=story"},
	{"story-upgrade", "test-story HOST_FLAGS=-parts=story-upgrade"},
	{"files", "test-files"},
}

// inNoWorkflow says why a part runs only by hand.
var inNoWorkflow = map[string]string{
	"files": "it needs clones of other people's repositories, in SNAPSHOTS=DIR",
}

// A share is a percentage of the full length of a search.
type share int

func (s share) of(full int) int { return max(1, full*int(s)/100) }

// span returns FIRST-LAST for the share of the count numbers that follow after.
func (s share) span(after, count int) string { return fmt.Sprint(after+1, "-", after+s.of(count)) }

// rounds divides a run into parts of each rounds. The range of a part's rounds is appended to arguments.
func (s share) rounds(name, arguments string, parts, each int) (divided []part) {
	for i := range parts {
		divided = append(divided, part{fmt.Sprint(name, "-", i+1), arguments + s.span(i*each, each)})
	}
	return divided
}
