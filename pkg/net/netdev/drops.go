package netdev

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/orch-dev/orch/pkg/api"
)

// meanings describes the packets that our nftables rules drop, by reason.
var meanings = map[string]string{
	"uninvited":       "sent to a task's address from outside the cluster, not as a reply",
	"foreign-overlay": "sent to another node's VXLAN port by a process or container of this node",
}

// comment returns the user data of a rule whose comment is text, as shown by `nft list ruleset`.
func comment(text string) []byte {
	if text == "" {
		return nil
	}
	return userdata.AppendString(nil, userdata.TypeComment, text)
}

// Drops returns how many packets our rules have dropped since they were set, by reason.
func (l *Links) Drops() ([]api.NetDrop, error) {
	conn := new(nftables.Conn)
	sums := make(map[string]api.NetDrop)
	for _, s := range l.sides() {
		for _, c := range chains(s) {
			for _, r := range c.rules {
				sums[r.reason] = plus(sums[r.reason], nil) // reasons without packets are listed, too
			}
			rules, err := conn.GetRules(c.Table, &c.Chain)
			if err != nil {
				return nil, fmt.Errorf("read the counters of the nftables chain %s: %w", c.Name, err)
			}
			for _, r := range rules {
				reason, _ := userdata.GetString(r.UserData, userdata.TypeComment)
				sums[reason] = plus(sums[reason], r.Exprs)
			}
		}
	}
	delete(sums, "") // rules that drop nothing
	var list []api.NetDrop
	for reason, drop := range sums {
		drop.Reason, drop.Meaning = reason, meanings[reason]
		list = append(list, drop)
	}
	return list, nil
}

// plus adds the counters of a rule.
func plus(sum api.NetDrop, rule []expr.Any) api.NetDrop {
	for _, e := range rule {
		if counter, ok := e.(*expr.Counter); ok {
			sum.Packets += counter.Packets
			sum.Bytes += counter.Bytes
		}
	}
	return sum
}
