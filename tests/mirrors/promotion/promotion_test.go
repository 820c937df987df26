package promotion

import (
	"flag"
	"strings"
	"testing"
)

var (
	moreFaults = flag.Uint("more-faults", 0, "add faults to each history of TestRules")
	moreWrites = flag.Uint("more-writes", 0, "add writes to each history of TestRules, up to 7 in all")
	late       = flag.Bool("late", false, "let messages be late in each search of TestRules")
)

// One search with everything would be too large, so each of these leaves something out.
var (
	commits   = model{faults: 2, writes: 1}
	marks     = model{faults: 2, writes: 1, marks: true, prompt: true}
	twoWrites = model{faults: 2, writes: 2, marks: true, prompt: true, twoMachines: true}
	oneRegion = model{faults: 1, writes: 2, marks: true, prompt: true, twoMachines: true, oneRegion: true}
	snapshots = model{faults: 2, writes: 1, marks: true, prompt: true, snapshots: true}
)

func TestRules(t *testing.T) {
	for name, m := range map[string]model{
		"commits": commits, "marks": marks, "two-writes": twoWrites, "one-region": oneRegion, "snapshots": snapshots,
	} {
		t.Run(name, func(t *testing.T) {
			m.faults += uint8(*moreFaults)
			m.writes += uint8(*moreWrites)
			m.prompt = m.prompt && !*late
			f := m.search()
			t.Logf("%d states", f.states)
			if f.violation != noViolation {
				t.Errorf("%s:\n%s", f.violation, strings.Join(f.trace, "\n"))
			}
		})
	}
}

// Each rule is needed, and each promise can fail.
func TestMistakes(t *testing.T) {
	pair, restoredPair := marks, snapshots
	pair.twoMachines, restoredPair.twoMachines = true, true
	for _, tc := range []struct {
		in      model
		mistake mistake
		want    violation
	}{
		{commits, ignoreFlush, lostWrite},
		{commits, aloneAfterTimeout, lostWrite},
		{commits, aloneByReading, lostWrite},
		{commits, reconnect, lostWrite},
		{commits, resumeMirror, copiesDiffer},
		{commits, unflushedJoin, lostWrite},
		{commits, blindCommit, lostWrite},
		{commits, promoteJoining, spoiledCopy},
		{commits, promoteMissing, stuck},
		{commits, mountMissing, lostWrite},
		{commits, keepOldLink, twoWriters},
		{commits, acceptOld, spoiledCopy},

		{pair, unflushedMark, copiesDiffer},
		{pair, unmarkedCheck, copiesDiffer},
		{pair, ignorePeerMarks, copiesDiffer},
		{pair, forgetRewritten, copiesDiffer},
		{pair, compareBusy, lostWrite},
		{pair, earlyPeerClear, copiesDiffer},
		{pair, earlyPeerFlush, lostWrite},
		{marks, dropOwnToken, needlessFill},
		{pair, hastyRenewal, needlessFill},
		{pair, clearAlone, copiesDiffer},
		{pair, clearBusy, copiesDiffer},
		{pair, clearOwnCached, copiesDiffer},
		{pair, clearPeerCached, copiesDiffer},
		{pair, askHigherCount, refusedCopy},
		{oneRegion, clearRewritten, copiesDiffer},

		{restoredPair, clearUnrenewed, copiesDiffer},
		{restoredPair, askNoCount, lostWrite},
		// Both copies with the false token are stale, so only a person can mount one.
		{snapshots, keepPeerToken, falseToken},
		{snapshots, keepOtherToken, falseToken},
	} {
		t.Run(string(tc.mistake), func(t *testing.T) {
			m := tc.in
			m.mistake = tc.mistake
			if tc.want != falseToken {
				m.ignores = falseToken
			}
			f := m.search()
			t.Logf("%s, after %d states:\n%s", f.violation, f.states, strings.Join(f.trace, "\n"))
			if f.violation != tc.want {
				t.Errorf("the search found %q, want %q", f.violation, tc.want)
			}
		})
	}
}
