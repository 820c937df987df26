package addresses

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/addressholder"
)

// collections records when a node asks for open connections. After waits first, as that of package flows does.
type collections struct {
	Flows
	made chan string
}

func (c collections) Before(context.Context, netip.Addr) { c.made <- "before" }

func (c collections) Await(netip.Addr) { c.made <- "await" }

func (c collections) After(ctx context.Context, _ netip.Addr) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
		c.made <- "after"
	}
}

// A node that asks for the open connections also draws their replies. So it asks during each claim, and never after it.
func TestTakeoverFollowsTheClaim(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.10")
	for _, routed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			flows := collections{made: make(chan string, 10)}
			e, ts := addressholder.New("n1"), newTakeovers(flows)
			defer ts.end()
			run := func(d time.Duration, rival addressholder.Claim) (made []string) {
				for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(tick) {
					e.Hear("n2", []addressholder.Report{{Addr: addr, Claim: rival, Holder: "n1", Vacant: rival.Term == 0}}, time.Now())
					ts.follow(e.Step(addressholder.Input{
						Now: time.Now(), Addresses: []addressholder.Address{{Addr: addr, Routed: routed}}, Nodes: map[api.NodeID]bool{"n1": true, "n2": true},
					}))
				}
				for synctest.Wait(); len(flows.made) > 0; {
					made = append(made, <-flows.made)
				}
				return made
			}
			for _, step := range []struct {
				name   string
				rival  addressholder.Claim
				length time.Duration
				want   []string
			}{
				{"n2 holds", addressholder.Claim{Term: 1}, time.Second, nil},
				{"n2 hands over", addressholder.Claim{Term: 1, Leaving: true}, 3 * tick, []string{"before", "await"}},
				{"n2 takes the address back", addressholder.Claim{Term: 3}, 9 * tick, nil},
				{"n2 hands over while n1 lingers", addressholder.Claim{Term: 3, Leaving: true}, 5 * time.Second, []string{"before", "await", "after"}},
				{"n2 ends its claim late", addressholder.Claim{}, 5 * time.Second, []string{"after"}},
				{"n2 takes the address again", addressholder.Claim{Term: 9}, 5 * time.Second, nil},
				{"n2 loses the address", addressholder.Claim{}, 5 * time.Second, []string{"before", "after"}},
			} {
				if diff := cmp.Diff(step.want, run(step.length, step.rival)); diff != "" {
					t.Errorf("routed=%v, %s (-want +got):\n%s", routed, step.name, diff)
				}
			}
		})
	}
}
