package addressholder

import "time"

// burst has the times of the announcements after a change. The late ones win against an old holder of an earlier
// version, which answers ARP and NDP for a second. A weak claim makes only the first weakBurst ones, so that
// a healthy holder behind a partition has the last word.
var burst = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, 1300 * time.Millisecond, 2500 * time.Millisecond}

const weakBurst = 3

// announcer decides when a holder announces its address.
type announcer struct {
	began   time.Time // of the burst; zero before the first
	made    int       // announcements of the burst
	last    time.Time
	rivals  int  // other holders at the last step
	heard   int  // nodes that reported at the last step
	pending bool // a burst is due as soon as other nodes back this holder
}

func (a *announcer) startBurst(now time.Time) { a.began, a.made, a.pending = now, 0, false }

// announces reports whether this node announces the address now: after it has taken the address, after a conflict,
// and when a node returns. While a node is missing, it announces with each Heartbeat: that node may answer for the
// address too. A holder that is cut off from most nodes stays quiet.
func (s *seat) announces(in Input) bool {
	rivals := len(s.holders()) - 1
	s.pending = s.pending || rivals != s.rivals && !s.began.Equal(in.Now) || len(s.peers) > s.heard
	s.rivals, s.heard = rivals, len(s.peers)
	if s.claim.Term == 0 || s.claim.Leaving || s.Routed {
		s.began = time.Time{}
		return false
	}
	backing := s.backing(in)
	if s.pending && backing > 0 {
		s.startBurst(in.Now)
	}
	times := burst
	if s.claim.Weak && backing <= 0 {
		times = burst[:weakBurst]
	}
	switch {
	case !s.began.IsZero() && s.made < len(times) && in.Now.Sub(s.began) >= times[s.made]:
		s.made++
	case !s.claim.Weak && backing >= 0 && len(s.peers)+1 < len(in.Nodes) && in.Now.Sub(s.last) >= Heartbeat:
	default:
		return false
	}
	s.last = in.Now
	return true
}
