package promotion

import (
	"flag"
	"strings"
	"testing"
)

var (
	mostFaults = flag.Uint("faults", 2, "faults in one history")
	mostWrites = flag.Uint("writes", 1, "writes in one history, at most 7")
)

func TestRules(t *testing.T) {
	f := model{faults: uint8(*mostFaults), writes: uint8(*mostWrites)}.search()
	t.Logf("%d states", f.states)
	if f.violation != noViolation {
		t.Errorf("%s:\n%s", f.violation, strings.Join(f.trace, "\n"))
	}
}

// Each rule is needed, and each promise can fail.
func TestMistakes(t *testing.T) {
	for mistake, want := range map[mistake]violation{
		ignoreFlush:       lostWrite,
		aloneAfterTimeout: lostWrite,
		aloneByReading:    lostWrite,
		reconnect:         lostWrite,
		resumeMirror:      copiesDiffer,
		unflushedJoin:     lostWrite,
		blindCommit:       lostWrite,
		promoteJoining:    spoiledCopy,
		promoteMissing:    stuck,
		mountMissing:      lostWrite,
		keepOldLink:       twoWriters,
		acceptOld:         spoiledCopy,
	} {
		t.Run(string(mistake), func(t *testing.T) {
			f := model{faults: 2, writes: 1, mistake: mistake}.search()
			t.Logf("%s:\n%s", f.violation, strings.Join(f.trace, "\n"))
			if f.violation != want {
				t.Errorf("the search found %q, want %q", f.violation, want)
			}
		})
	}
}
