package netdev

import (
	"bytes"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// ruleMark is the comment of our rules in iptables.
const ruleMark = "orch"

// nftFilter is a filter of iptables-nft. The iptables command, which the engine uses, must be able to read our rules.
type nftFilter struct {
	side
	chains map[string]*nftables.Chain
}

// findNFTFilter returns nil if the table has no chain FORWARD.
func findNFTFilter(s side) (*nftFilter, error) {
	chains, err := new(nftables.Conn).ListChainsOfTableFamily(s.family)
	if err != nil {
		return nil, fmt.Errorf("list nftables chains: %w", err)
	}
	f := &nftFilter{side: s, chains: make(map[string]*nftables.Chain)}
	for _, c := range chains {
		if c.Table.Name == iptablesFilter {
			f.chains[c.Name] = c
		}
	}
	if f.chains[iptablesForward] == nil {
		return nil, nil
	}
	return f, nil
}

func (f *nftFilter) dropsByDefault() bool {
	policy := f.chains[iptablesForward].Policy
	return policy != nil && *policy == nftables.ChainPolicyDrop
}

func (f *nftFilter) rules(chain string) ([]filterRule, error) {
	c := f.chains[chain]
	if c == nil {
		return nil, nil
	}
	rules, err := new(nftables.Conn).GetRules(c.Table, c)
	if err != nil {
		return nil, fmt.Errorf("list rules of %s: %w", chain, err)
	}
	list := make([]filterRule, len(rules))
	for i, r := range rules {
		list[i] = f.read(r)
	}
	return list, nil
}

var verdictNames = map[expr.VerdictKind]string{expr.VerdictAccept: "ACCEPT", expr.VerdictDrop: "DROP", expr.VerdictReturn: "RETURN"}

func (f *nftFilter) read(r *nftables.Rule) filterRule {
	read := filterRule{handle: r.Handle, always: true}
	marked := bytes.Equal(r.UserData, comment(ruleMark))
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Counter:
		case *expr.Verdict:
			read.target = e.Chain + verdictNames[e.Kind]
		case *expr.Target:
			read.target = e.Name
		case *expr.Reject:
			read.target = "REJECT"
		case *expr.Log:
			read.target = "LOG"
		case *expr.Match: // iptables-restore turns our comment into a match
			text, isComment := e.Info.(*xt.Comment)
			read.always = read.always && isComment
			marked = marked || (isComment && *text == ruleMark)
		default:
			read.always = false
		}
	}
	if marked && read.target == "ACCEPT" {
		read.own = f.identify(r.Exprs)
	}
	return read
}

// identify reads a rule of ours by its device and its pool, which iptables-restore encodes in its own way.
func (f *nftFilter) identify(rule []expr.Any) ownRule {
	if !namesPrefix(f.pool)(rule) {
		return outdated
	}
	for _, e := range rule {
		switch meta, ok := e.(*expr.Meta); {
		case ok && meta.Key == expr.MetaKeyIIFNAME:
			return acceptTasks
		case ok && meta.Key == expr.MetaKeyOIFNAME:
			return acceptReplies
		}
	}
	return outdated
}

// place is one transaction.
func (f *nftFilter) place(chain string, have []filterRule, at int, want ...ownRule) error {
	conn, c := new(nftables.Conn), f.chains[chain]
	for _, own := range want {
		match := fromTasks(f.side)
		if own == acceptReplies {
			match = toTasks(f.side)
		}
		rule := &nftables.Rule{Table: c.Table, Chain: c, UserData: comment(ruleMark),
			Exprs: append(match, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept})}
		if at == len(have) {
			conn.AddRule(rule)
		} else {
			rule.Position = have[at].handle
			conn.InsertRule(rule)
		}
	}
	for _, r := range have {
		if !r.ours() {
			continue
		}
		if err := conn.DelRule(&nftables.Rule{Table: c.Table, Chain: c, Handle: r.handle}); err != nil {
			return fmt.Errorf("delete a rule of %s: %w", chain, err)
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("change %s: %w", chain, err)
	}
	return nil
}
