package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/hollow/rig"
)

const (
	// agedUpdates fill each slot's list of ended tasks.
	agedUpdates = 5
	// liveRounds is the number of samples of the live cluster.
	liveRounds = 3
)

var (
	singleSteps = []rig.Step{rig.ReplaceTask, rig.AcceptUpdate}
	liveSteps   = []rig.Step{rig.UpdateStack, rig.LoseManager, rig.LoseNode}
	// parts has the values of -only.
	parts = map[string]rig.Step{
		"node": rig.ReplaceTask, "leader": rig.AcceptUpdate,
		"update": rig.UpdateStack, "lost-node": rig.LoseNode, "lost-manager": rig.LoseManager,
	}
)

type bench struct {
	options
	out *figures.Report
	dir string
}

// subject is a cluster with its samples.
type subject struct {
	rig.Config
	cluster *rig.Cluster
	samples map[rig.Step][]rig.Sample
}

func sized(nodes, tasks int) *subject {
	return &subject{Config: rig.Config{Nodes: nodes, Tasks: tasks}}
}

func (s *subject) String() string {
	name := fmt.Sprintf("%s nodes, %s tasks", figures.Count(s.Nodes), figures.Count(s.Tasks))
	if s.Updates > 0 {
		name += ", aged"
	}
	return name
}

// with starts clusters, calls measure, and then verifies and ends them.
func (b *bench) with(ctx context.Context, subjects []*subject, measure func() error) error {
	for _, s := range subjects {
		if err := b.start(ctx, s); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
		defer s.cluster.Close()
	}
	if err := measure(); err != nil {
		return err
	}
	return interleave(subjects, 1, rig.Verify)
}

func (b *bench) start(ctx context.Context, s *subject) (err error) {
	if s.Dir, err = os.MkdirTemp(b.dir, ""); err != nil {
		return err
	}
	began := time.Now()
	if s.cluster, err = rig.Start(ctx, s.Config); err != nil {
		return err
	}
	s.samples = make(map[rig.Step][]rig.Sample)
	fmt.Fprintf(b.out, "%v: set up in %s\n", s, figures.Duration(time.Since(began)))
	return nil
}

// interleave lets the clusters take turns, so that a slow phase of the machine hits all alike.
func interleave(subjects []*subject, rounds int, steps ...rig.Step) error {
	for range rounds {
		for _, step := range steps {
			for _, s := range subjects {
				sample, err := s.cluster.Do(step)
				if err != nil {
					return fmt.Errorf("%v: %w", s, err)
				}
				s.samples[step] = append(s.samples[step], sample)
			}
		}
	}
	return nil
}

// steps compares single steps in clusters of several sizes.
func (b *bench) steps(ctx context.Context) error {
	c := comparison{small: sized(30, 300), large: sized(100, 3000), aged: sized(100, 3000)}
	c.aged.Updates = agedUpdates
	together := []*subject{c.small, c.large, c.aged}
	if err := b.with(ctx, together, func() error { return interleave(together, b.rounds, singleSteps...) }); err != nil {
		return err
	}
	c.report(b.out, b.rounds)
	return nil
}

// live measures a cluster with its real timers.
func (b *bench) live(ctx context.Context) error {
	s := sized(100, 3000)
	s.Live = true
	alone := []*subject{s}
	err := b.with(ctx, alone, func() error {
		for _, step := range liveSteps { // lost nodes last: they do not return
			if err := interleave(alone, liveRounds, step); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	b.out.Block("live", fmt.Sprintf("Median of %d rounds with %v", liveRounds, s), liveTable(s))
	return nil
}

// single measures the one cluster that the flags describe.
func (b *bench) single(ctx context.Context) error {
	s := &subject{}
	if _, err := fmt.Sscanf(b.size, "%dx%d", &s.Nodes, &s.Tasks); err != nil {
		return fmt.Errorf("-size %s: write the nodes and the tasks, like 100x3000", b.size)
	}
	if b.aged {
		s.Updates = agedUpdates
	}
	names := strings.Split(b.only, ",")
	s.Live = slices.Contains(liveSteps, parts[names[0]])
	for _, name := range names {
		if step, known := parts[name]; !known || slices.Contains(liveSteps, step) != s.Live {
			return fmt.Errorf("-only %s: choose from node and leader, or from update, lost-node and lost-manager", b.only)
		}
	}
	err := b.with(ctx, []*subject{s}, func() error {
		for _, name := range names {
			if err := b.measurePart(s, name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	table := stepsTable(s)
	if s.Live {
		table = liveTable(s)
	}
	fmt.Fprintf(b.out, "\n%v", table)
	return nil
}

// measurePart takes the samples of one part, with a profile if the flags ask for it.
func (b *bench) measurePart(s *subject, name string) error {
	if b.profile != "" {
		if err := s.cluster.Profile(b.profile + "-" + name); err != nil {
			return err
		}
	}
	if err := interleave([]*subject{s}, b.rounds, parts[name]); err != nil {
		return err
	}
	return s.cluster.Profile("")
}
