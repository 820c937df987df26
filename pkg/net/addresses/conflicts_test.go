package addresses

import (
	"net/netip"
	"testing"
)

// One answer may be that of a holder that is just handing the address over.
func TestAConflictCountsWhileItRepeats(t *testing.T) {
	var c conflicts
	addr := netip.MustParseAddr("192.0.2.10")
	for i, round := range []struct {
		answeredBy string
		broken     bool
	}{{"02:00:00:00:00:01", false}, {"02:00:00:00:00:02", false}, {"02:00:00:00:00:02", true}, {"", false}, {"", false}} {
		if c.note(map[netip.Addr]string{addr: round.answeredBy}); (c.problem(addr) != nil) != round.broken {
			t.Errorf("round %d: the problem is %+v", i, c.problem(addr))
		}
	}
}
