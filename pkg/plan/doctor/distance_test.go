package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
)

// spread returns the answers of nodes whose uplinks each add some milliseconds to a round trip.
func spread(change func(from string, p *api.PeerFacts), delays ...int) *api.Answers[api.NodeFacts] {
	answers := &api.Answers[api.NodeFacts]{}
	for i := range delays {
		name, facts := fmt.Sprint("n", i+1), healthy()
		peer := facts.Peers[0]
		facts.Peers = nil
		for j := range delays {
			if j == i {
				continue
			}
			peer := peer
			peer.Hostname = fmt.Sprint("n", j+1)
			peer.Node = api.NodeID(peer.Hostname)
			peer.RoundTrip = time.Duration(delays[i]+delays[j])*time.Millisecond + time.Microsecond
			if change != nil {
				change(name, &peer)
			}
			facts.Peers = append(facts.Peers, peer)
		}
		answers.Nodes = append(answers.Nodes, api.Answer[api.NodeFacts]{Node: api.NodeID(name), Hostname: name, Answer: facts})
	}
	return answers
}

func TestDistance(t *testing.T) {
	closed := func(from string, p *api.PeerFacts) {
		if from == "n1" && p.Hostname == "n2" {
			p.GossipUDPError = "no response"
		}
	}
	slowOnce := func(from string, p *api.PeerFacts) {
		if from == "n1" {
			p.RoundTrip = time.Second
		}
	}
	alone := spread(nil, 0, 125, 0)
	alone.Nodes = alone.Nodes[:1]
	for name, test := range map[string]struct {
		answers *api.Answers[api.NodeFacts]
		want    []string
	}{
		"one region":           {spread(nil, 0, 20, 25), nil},
		"one slow measurement": {spread(slowOnce, 0, 0, 0), nil},
		"a distant worker":     {spread(nil, 0, 125, 0), []string{"warn n2: n2 is far away: a round trip takes 125 ms to n1 and 125 ms to n3"}},
		"the first node":       {spread(nil, 60, 0, 0), []string{"warn n1: n1 is far away: a round trip takes 60 ms to n2 and 60 ms to n3"}},
		"only one node asked":  {alone, []string{"warn n2: n2 is far away: a round trip takes 125 ms to n1"}},
		"two distant workers": {spread(nil, 0, 325, 125), []string{
			"warn n2: n2 is far away: a round trip takes 325 ms to n1 and 450 ms to n3",
			"warn n3: n3 is far away: a round trip takes 125 ms to n1",
		}},
		"many nodes": {spread(nil, 70, 0, 0, 0, 0, 0, 0, 0), []string{
			"warn n1: n1 is far away: a round trip takes 70 ms to n2, 70 ms to n3, 70 ms to n4, 70 ms to n5, 70 ms to n6 and over 50 ms to 2 more nodes",
		}},
		"distant and closed": {spread(closed, 0, 125), []string{
			"fail n1: n2 does not answer on 7946/udp (gossip): no response",
			"warn n2: n2 is far away: a round trip takes 125 ms to n1",
		}},
	} {
		var got []string
		for _, f := range faults(t, Evaluate(test.answers)) {
			first, _, _ := strings.Cut(f.Found, ". ")
			got = append(got, fmt.Sprintf("%s %s: %s", f.Level, f.Node, first))
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
