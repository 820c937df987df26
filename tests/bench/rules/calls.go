package main

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/thread"
)

// The fabrics that are compared.
const (
	orchPlain = iota
	orchRuled
	orchAgain // the same as orchPlain: their ratio shows the error of the method
	routesPlain
	routesRuled
	fabrics
)

func (f *fabric) client() thread.Caller {
	return thread.Caller{Enter: f.clients.enter, From: allowedAddr, To: f.published, Server: f.listener}
}

func (f *fabric) task() thread.Caller {
	return thread.Caller{Enter: f.tasks[1].enter, From: func(int) netip.Addr { return taskAddr(1) }, To: f.virtual, Server: f.listener}
}

// calls measures requests and new connections, with rules and without.
func calls(out *figures.Report, rounds int) (err error) {
	var all [fabrics]*fabric
	for i := range all {
		if all[i], err = newFabric(); err != nil {
			return err
		}
	}
	if err := errors.Join(all[orchPlain].useOrch(false), all[orchRuled].useOrch(true), all[orchAgain].useOrch(false),
		all[routesPlain].useRoutes(false), all[routesRuled].useRoutes(true)); err != nil {
		return err
	}
	table := figures.Table{{"with rules against without", "orch", "orch, µs", "nftables", "nftables, µs", "no rules on both sides"}}
	for _, row := range []struct {
		what, target string
		caller       func(*fabric) thread.Caller
		work         func(thread.Caller) (thread.Work, error)
		steps        int
	}{
		{"request of a client", "1.03", (*fabric).client, thread.Caller.Requests, thread.RequestSteps},
		{"request of a task", "1.03", (*fabric).task, thread.Caller.Requests, thread.RequestSteps},
		{"new connection of a client", "1.08", (*fabric).client, thread.Caller.Connections, thread.ConnectionSteps},
		{"new connection of a task", "1.08", (*fabric).task, thread.Caller.Connections, thread.ConnectionSteps},
	} {
		works := make([]thread.Work, fabrics)
		for i, f := range all {
			if works[i], err = row.work(row.caller(f)); err != nil {
				return fmt.Errorf("%s: %w", row.what, err)
			}
		}
		costs, err := thread.Interleave(rounds, row.steps, works)
		if err != nil {
			return fmt.Errorf("%s: %w", row.what, err)
		}
		micros := func(with, without int) string {
			return fmt.Sprintf("%.1f %+.2f", costs[without].Median()/1000, costs[with].Minus(costs[without]).Median()/1000)
		}
		fmt.Fprintf(out, "Target: with rules, a %s costs at most %s times as much.\n", row.what, row.target)
		table.Add(row.what, costs[orchRuled].Over(costs[orchPlain]).Spread(3), micros(orchRuled, orchPlain),
			fmt.Sprintf("%.3f", costs[routesRuled].Over(costs[routesPlain]).Median()), micros(routesRuled, routesPlain),
			fmt.Sprintf("%.3f", costs[orchAgain].Over(costs[orchPlain]).Median()))
	}
	if err := all[orchRuled].checkRules(); err != nil {
		return fmt.Errorf("orch: %w", err)
	}
	if err := all[routesRuled].checkRules(); err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	out.Block("calls", fmt.Sprintf("Median (and quartiles) of %s interleaved rounds; %s entries of allow and reach, a list of %s ranges, %s blocked addresses",
		figures.Count(rounds), figures.Count(2*lists*listSize), figures.Count(namedSize), figures.Count(blocks)), table)
	return nil
}

// checkRules checks that no rule has dropped a packet so far, and that each rule drops what it forbids.
func (f *fabric) checkRules() error {
	for _, c := range []struct {
		rule     api.NetRule
		at       host
		from     netip.Addr
		to       netip.AddrPort
		attempts int
	}{
		{api.RuleBlock, f.clients, blockedAddr(blocks - 1), f.published, 1},
		{api.RuleAllow, f.clients, stranger, f.published, 1},
		{api.RuleReach, f.tasks[1], taskAddr(1), netip.AddrPortFrom(f.virtual.Addr(), appPort+1), 1},
		{api.RuleLimit, f.clients, allowedAddr(0), f.published, 100 * limit.Count},
	} {
		before, err := f.drops(c.rule)
		if err := errors.Join(err, c.at.enter()); err != nil {
			return err
		}
		for range c.attempts {
			conn, err := f.listener.Connect(c.from, c.to, 100*time.Millisecond)
			if err != nil || conn.Close() != nil {
				break // the counter says whether the rule was the cause
			}
		}
		after, err := f.drops(c.rule)
		if err != nil {
			return err
		}
		if before != 0 || after == 0 {
			return fmt.Errorf("dropped as %s: %d allowed packets, and %d forbidden ones", c.rule, before, after-before)
		}
	}
	return nil
}
