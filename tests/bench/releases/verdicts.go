package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
)

const (
	// warmUp is longer than a manager's interval, so the old tasks have a record.
	warmUp = 10 * time.Second
	// aftermath is how long the requests after a paused update are counted.
	aftermath = 10 * time.Second
	maxErrors = 0.2
)

// measureVerdicts deploys the bad releases, and then the good ones. It fails if one of them is misjudged.
func measureVerdicts(ctx context.Context, out *figures.Report, shops []*shop, opt options) error {
	for _, s := range shops {
		defer s.visit(ctx)()
	}
	wait.Sleep(ctx, warmUp)
	table := figures.Table{{"releases", "deploys", "stopped", "at the first replica", "failed requests until the deploy exits", "in the next 10 s"}}
	badErr := measureBad(ctx, out, &table, shops, opt.bad)
	goodErr := measureGood(ctx, out, &table, shops, opt.good)
	out.Block("verdicts", fmt.Sprintf("%d stacks side by side; requests are medians", len(shops)), table)
	return errors.Join(badErr, goodErr)
}

// inTurns calls try with each number below n, and with a shop that has no other call.
func inTurns(ctx context.Context, shops []*shop, n int, try func(ctx context.Context, s *shop, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	var taken atomic.Int64
	for _, s := range shops {
		group.Go(func() error {
			for i := int(taken.Add(1)); i <= n; i = int(taken.Add(1)) {
				if err := try(ctx, s, i-1); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

func measureBad(ctx context.Context, out *figures.Report, table *figures.Table, shops []*shop, n int) error {
	var stopped, atFirst atomic.Int64
	during := make([]int, n)
	after := make([]int, n)
	err := inTurns(ctx, shops, n, func(ctx context.Context, s *shop, i int) error {
		s.takeFailed()
		deployErr := s.deploy(ctx, badVersion, "")
		during[i] = s.takeFailed()
		wait.Sleep(ctx, aftermath)
		after[i] = s.takeFailed()
		r, err := s.result(ctx)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "bad release %d: %d replaced; %d requests failed, and then %d; %s\n", i+1, r.replaced, during[i], after[i], r.why)
		if r.paused && deployErr != nil {
			stopped.Add(1)
			if r.replaced == 1 {
				atFirst.Add(1)
			}
		}
		return s.cluster.Run(ctx, "service", "rollback", s.name+"_web")
	})
	if err != nil {
		return err
	}
	table.Add("answer 500", figures.Count(n), fmt.Sprint(stopped.Load()), fmt.Sprint(atFirst.Load()), spread(during), spread(after))
	if int(atFirst.Load()) < n {
		return fmt.Errorf("only %d of %d bad releases have stopped at the first replica", atFirst.Load(), n)
	}
	return nil
}

func spread(counts []int) string {
	slices.Sort(counts)
	return fmt.Sprintf("%d, at most %d", counts[len(counts)/2], slices.Max(counts))
}

// goodKind is a row of good releases.
type goodKind struct {
	name string
	// outage returns the outage for the deploy of a version, which begins after lead.
	outage           func(version string) outage
	lead             time.Duration
	deploys, stopped atomic.Int64
}

func between(least, most time.Duration) time.Duration { return least + rand.N(most-least) }

func measureGood(ctx context.Context, out *figures.Report, table *figures.Table, shops []*shop, n int) error {
	plain := &goodKind{name: "good, with 0 to 20 % of errors", outage: func(string) outage { return outage{} }}
	begins := &goodKind{name: "the same, and an outage begins", outage: func(version string) outage {
		return outage{version: version, length: between(2*time.Second, 15*time.Second)}
	}}
	ends := &goodKind{name: "the same, and an outage ends", lead: 2 * time.Second, outage: func(string) outage {
		return outage{until: time.Now().Add(between(3*time.Second, 8*time.Second))}
	}}
	turns := []*goodKind{plain, begins, plain, ends}
	shareOf := func(s *shop) float64 { return maxErrors * float64(slices.Index(shops, s)) / float64(len(shops)-1) }
	for _, s := range shops {
		s.disturb(shareOf(s), outage{})
	}
	wait.Sleep(ctx, warmUp)
	err := inTurns(ctx, shops, n, func(ctx context.Context, s *shop, i int) error {
		kind := turns[i%len(turns)]
		version := s.nextVersion()
		s.disturb(shareOf(s), kind.outage(version))
		wait.Sleep(ctx, kind.lead)
		s.takeFailed()
		deployErr := s.deploy(ctx, version, "")
		r, err := s.result(ctx)
		if err != nil {
			return err
		}
		kind.deploys.Add(1)
		fmt.Fprintf(out, "release %d, %s: %d replaced; %d requests failed; %s\n", i+1, kind.name, r.replaced, s.takeFailed(), r.why)
		if !r.paused {
			return deployErr
		}
		kind.stopped.Add(1)
		return nil
	})
	var stopped int64
	for _, kind := range []*goodKind{plain, begins, ends} {
		table.Add(kind.name, fmt.Sprint(kind.deploys.Load()), fmt.Sprint(kind.stopped.Load()), "", "", "")
		stopped += kind.stopped.Load()
	}
	if err == nil && stopped > 0 {
		return fmt.Errorf("%d of %d good releases were stopped", stopped, n)
	}
	return err
}
