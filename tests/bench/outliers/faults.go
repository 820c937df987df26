package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/stack"
)

// fault is a row of the table.
type fault struct {
	name string
	// Either the replica on n3 is told to be broken, or the switch gets rules.
	told, rules string
	// Requests count from this time after the fault's start.
	from time.Duration
	// countsSlow: slow requests count as bad, besides the failed ones.
	countsSlow bool
	target     string
}

var faults = []fault{
	{name: "a replica refuses", told: "refuse", from: 3 * time.Second, target: "under 1 %"},
	{name: "a replica answers 500", told: "fail", from: 3 * time.Second, target: "under 1 % at the front door"},
	{name: "a replica hangs", told: "hang", from: 10 * time.Second, target: "under 2 %"},
	{name: "the link to a node is broken", rules: "iifname n1 oifname n3 drop; iifname n3 oifname n1 drop;", from: 3 * time.Second, target: "under 1 %"},
	{name: "VXLAN from a node is dropped", rules: "iifname n3 oifname n1 udp dport 4789 drop;", from: 3 * time.Second, target: "under 1 %"},
	{name: "VXLAN to a node is dropped", rules: "iifname n1 oifname n3 udp dport 4789 drop;", from: 3 * time.Second, target: "under 1 %"},
	{
		name: "a node loses 20 % each way", rules: "iifname n3 numgen random mod 100 < 20 drop; oifname n3 numgen random mod 100 < 20 drop;",
		from: 10 * time.Second, countsSlow: true, target: "under 2 %",
	},
}

// warmUp is how long clients are served well before a fault.
const warmUp = 3 * time.Second

func (s *site) measureFaults(ctx context.Context, out *figures.Report, opt options) error {
	var table figures.Table
	for _, f := range faults {
		if !opt.only.MatchString(f.name) {
			continue
		}
		entries, shares, err := s.measure(ctx, f, opt.length)
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		head, row := []string{"fault", "counted"}, []string{f.name, f.counted()}
		for i, e := range entries {
			head, row = append(head, e.name), append(row, fmt.Sprintf("%.1f %%", 100*shares[i]))
		}
		if table == nil {
			table.Add(head...)
		}
		table.Add(row...)
		fmt.Fprintf(out, "%q; target: %s\n", row, f.target)
	}
	if table == nil {
		return nil
	}
	version, err := figures.Version(ctx, "haproxy", "-v")
	out.Block("faults", fmt.Sprintf("One run; each fault lasts %.0f s, with %d new connections a second at each entry; HAProxy %s", opt.length.Seconds(), rate, version), table)
	return err
}

func (f fault) counted() string {
	if f.countsSlow {
		return fmt.Sprintf("slow or failed, from %.0f s on", f.from.Seconds())
	}
	return fmt.Sprintf("failed, from %.0f s on", f.from.Seconds())
}

// measure returns the share of bad requests at each entry.
func (s *site) measure(ctx context.Context, f fault, length time.Duration) (entries []entry, shares []float64, err error) {
	if err := s.deploy(ctx); err != nil {
		return nil, nil, err
	}
	stop, err := s.startHAProxy(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer stop()
	if entries, err = s.entries(ctx); err != nil {
		return nil, nil, err
	}
	path := func() string { return ordinary }
	if err := stack.Await(ctx, "all entries serve", func() error { return anyFailure(callAll(ctx, entries, time.Second, patience, path)) }); err != nil {
		return nil, nil, err
	}
	called := make(chan [][]request)
	go func() { called <- callAll(ctx, entries, warmUp+length, patience, path) }()
	time.Sleep(warmUp)
	broken := s.cause(ctx, f.told, f.rules)
	began := time.Now()
	for _, requests := range <-called {
		shares = append(shares, f.badShare(requests, began))
	}
	return entries, shares, errors.Join(broken, s.cause(ctx, "", ""), s.tell("mend"))
}

func (s *site) cause(ctx context.Context, told, rules string) error {
	if told != "" {
		return s.tell(told)
	}
	return s.filter(ctx, rules)
}

func anyFailure(all [][]request) error {
	for i, requests := range all {
		for _, r := range requests {
			if r.failed {
				return fmt.Errorf("a request at entry %d has failed", i+1)
			}
		}
	}
	return nil
}

func (f fault) badShare(requests []request, began time.Time) float64 {
	var all, bad float64
	for _, r := range requests {
		if r.began.Sub(began) < f.from {
			continue
		}
		if all++; r.failed || f.countsSlow && r.took >= slow {
			bad++
		}
	}
	return bad / all
}
