package pace

import (
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	for nodes, longest := range map[int]time.Duration{1: Shortest, 3: 30 * time.Millisecond, 30: longestRest, 10000: longestRest} {
		var p Pace
		now := time.Unix(1e9, 0)
		for range 2 { // a quiet time allows another burst
			var rest time.Duration
			for i := range 100 {
				if rest = p.Rest(now, nodes); i < streamBurst && rest != Shortest {
					t.Errorf("%d nodes: update %d of a burst is followed by a pause of %v", nodes, i, rest)
				}
				now = now.Add(rest)
			}
			if rest != longest {
				t.Errorf("%d nodes: a long series has pauses of %v, want %v", nodes, rest, longest)
			}
			now = now.Add(time.Minute)
		}
	}
}
