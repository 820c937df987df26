package main

import (
	"slices"

	"github.com/orch-dev/orch/tests/need"
)

// A corePart is tests of one package that belong to the core.
type corePart struct {
	tier    need.Tier
	dir     string
	tests   []string // nil: all of the tier
	without []string // subtests, as patterns for -skip
}

// core is what CORE=1 leaves of the tiers system, e2e and timing. .ci/run has 40 minutes for it and for the other
// tiers, so a test joins only in place of another, or while the gate has time to spare.
var core = slices.Concat(promises, bestValue, wholePackages(
	"./cmd/orch/internal/contextcmd", "./cmd/orch/internal/remote", "./cmd/orch/internal/upgrade", "./cmd/orch/internal/volumecmd",
	"./pkg/agent", "./pkg/compose", "./pkg/net/nameserver/dns", "./pkg/frontdoor/httpproxy",
	"./pkg/storage/backups", "./pkg/storage/backups/work", "./pkg/agent/fence", "./pkg/net/firewall", "./pkg/net/addresses/floating", "./pkg/docker/freezer",
	"./pkg/manager/history", "./pkg/lab", "./pkg/storage/mirrors/blockdev", "./pkg/net/nameserver", "./pkg/node", "./pkg/base/priority",
	"./pkg/storage/backups/restic", "./pkg/net/sysctl", "./pkg/base/tree", "./tests/model", "./tests/tiers",
))

// promises are what no change may break, whatever it costs to check.
var promises = []corePart{
	// The README's demo, from a fresh clone.
	{tier: need.System, dir: "./tests/docs", tests: []string{"TestDocs", "TestDemoSetUp"}, without: []string{"TestDocs/^(get-started|from-compose|laptop)$"}},
	// A lost node and a lost leader, beside deploys and all kinds of traffic. TestDataplane has XDP.
	{tier: need.Labs, dir: "./tests/e2e", tests: []string{"TestTraffic"}, without: []string{"TestTraffic/^xdp$"}},
	{tier: need.Labs, dir: "./tests/e2e", tests: []string{
		"TestUpdates",          // updates under load, and rollbacks
		"TestUpgradeFromLast",  // the upgrade from the last release
		"TestVolumeOfLostNode", // a restored backup
		"TestReleasedStore",    // the same from the last release, with the cluster's state
		"TestMirrors",          // a mirror's failover
		"TestBreakIn",          // the lock-out of an intruder with a manager's keys
	}},
}

// bestValue are the long tests that the most fixes have needed, for their minutes.
var bestValue = []corePart{
	{tier: need.System, dir: "./pkg/net/dataplane", tests: []string{"TestDataplane", "TestAttachments", "TestPathMTU", "TestStaleMarks", "TestMemory"}},
	{tier: need.Labs, dir: "./tests/e2e", tests: []string{"TestCases"}},
	{tier: need.Timing, dir: "./consensus"},
	{tier: need.Timing, dir: "./tests/e2e", tests: []string{"TestDefaultTimers"}},
}

func wholePackages(dirs ...string) (parts []corePart) {
	for _, dir := range dirs {
		parts = append(parts, corePart{tier: need.System, dir: dir})
	}
	return parts
}

// inCore reports whether a test of a package belongs to the core. The tiers that need nothing installed do as a whole.
func inCore(dir string, t test) bool {
	if slices.Contains([]need.Tier{need.Unit, need.Kernel, need.Model}, t.tier) {
		return true
	}
	return slices.ContainsFunc(core, func(p corePart) bool { return p.has(dir, t) })
}

func (p corePart) has(dir string, t test) bool {
	isNamed := p.tests == nil || slices.Contains(p.tests, t.name)
	return p.tier == t.tier && p.dir == dir && isNamed
}

// subtestsOutsideCore returns the patterns of a package's subtests that the core leaves out.
func subtestsOutsideCore(dir string) (patterns []string) {
	for _, p := range core {
		if p.dir == dir {
			patterns = append(patterns, p.without...)
		}
	}
	return patterns
}
