package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const changeSize = 64 * mib

// The extents of the volume's file that change while a node is away, and just before a power cut.
var (
	missedExtent = extent{0, changeSize}
	recentExtent = extent{changeSize, changeSize}
)

// join is one measured join.
type join struct {
	took time.Duration
	sent int64 // bytes
}

// events lead to joins. Each change of the primary checks what the join before it has copied.
var events = []struct {
	name, target string
	changes      bool
	cause        func(*site, context.Context) (join, error)
}{
	{"a clean restart", cleanTarget, false, (*site).restart},
	{"an absence of the second copy", changeTarget, true, (*site).absence},
	{"a power cut of the primary", changeTarget, true, (*site).powerCut},
	{"a switch", cleanTarget, false, (*site).switchOver},
}

const (
	cleanTarget  = "3 s; 8 MiB"
	changeTarget = "10 s; 1.25 times"
)

func reportJoins(ctx context.Context, out *figures.Report, dir string, s settings) error {
	engine, err := client.New(client.FromEnv)
	if err != nil {
		return err
	}
	defer engine.Close()
	probe, err := programs.BuildProbe(ctx, dir)
	if err != nil {
		return err
	}
	defer programs.RemoveImages(engine)
	if err := programs.ImportImages(ctx, engine, probe); err != nil {
		return err
	}
	table := figures.Table{{"after", "data", "current within", "sent", "at most"}}
	for _, size := range s.sizes {
		var joins [][]join
		err := stack.OnLab(ctx, filepath.Join(dir, thisProgram), func(ctx context.Context, c *stack.Cluster) (err error) {
			joins, err = (&site{Cluster: c, engine: engine, data: size}).measure(ctx, s.joins)
			return err
		})
		if err != nil {
			return err
		}
		for i, e := range events {
			took, sent := summarize(joins[i], e.changes)
			table.Add(e.name, figures.Number(float64(size)/1e9)+" GB", took, sent, e.target)
		}
	}
	out.Block("joins", fmt.Sprintf("Median times and the most bytes of %d joins; both copies on one disk", s.joins), printWithTargets(out, table))
	return nil
}

func summarize(joins []join, changes bool) (took, sent string) {
	var times figures.Spread
	var most float64
	for _, j := range joins {
		times = append(times, j.took)
		most = max(most, float64(j.sent))
	}
	took = figures.Duration(times.At(0.5)) + ", longest " + figures.Duration(times.At(1))
	if changes {
		return took, fmt.Sprintf("%.2f times the change", most/changeSize)
	}
	return took, figures.Number(most/mib) + " MiB"
}

// measure fills the volume, and returns the joins of each event.
func (s *site) measure(ctx context.Context, rounds int) ([][]join, error) {
	if err := s.deploy(ctx); err != nil {
		return nil, err
	}
	if err := s.awaitRest(ctx); err != nil {
		return nil, err
	}
	if err := s.write(ctx, extent{0, s.data}); err != nil {
		return nil, err
	}
	joins := make([][]join, len(events))
	for i := range rounds * len(events) {
		kind := i % len(events)
		j, err := events[kind].cause(s, ctx)
		if err == nil {
			err = s.awaitRest(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", events[kind].name, err)
		}
		joins[kind] = append(joins[kind], j)
		fmt.Fprintf(os.Stderr, "%s: %s, %s bytes\n", events[kind].name, figures.Duration(j.took), figures.Count(int(j.sent)))
	}
	return joins, nil
}

// restart has the primary mount the volume anew, which a change of `flush` does.
func (s *site) restart(ctx context.Context) (join, error) {
	s.flushesAlways = !s.flushesAlways
	return s.time(ctx, s.deploy, s.mountOn(s.primary))
}

func (s *site) switchOver(ctx context.Context) (join, error) {
	target := s.second
	move := func(ctx context.Context) error { return s.Run(ctx, "volume", "move", volumeName, "--node", target) }
	j, err := s.time(ctx, move, s.mountOn(target))
	if err != nil {
		return j, err
	}
	return j, s.check(ctx, target)
}

func (s *site) absence(ctx context.Context) (join, error) {
	if err := s.Kill(ctx, s.second); err != nil {
		return join{}, err
	}
	return s.changeAndReturn(ctx, s.second)
}

// powerCut leaves marks on both copies: the lost one has those of its last writes.
func (s *site) powerCut(ctx context.Context) (join, error) {
	lost, survivor := s.primary, s.second
	if err := s.write(ctx, recentExtent); err != nil {
		return join{}, err
	}
	hasMounted := s.mountOn(survivor)
	if err := s.Kill(ctx, lost); err != nil {
		return join{}, err
	}
	if err := await(ctx, "the second copy takes over", hasMounted); err != nil {
		return join{}, err
	}
	s.primary, s.second = survivor, lost
	if err := s.check(ctx, survivor); err != nil {
		return join{}, err
	}
	return s.changeAndReturn(ctx, lost)
}

// changeAndReturn changes the file while a node is off, and then starts that node.
func (s *site) changeAndReturn(ctx context.Context, node string) (join, error) {
	if err := s.write(ctx, missedExtent); err != nil {
		return join{}, err
	}
	start := func(ctx context.Context) error { return s.StartAgain(ctx, node) }
	return s.time(ctx, start, s.invitationOf(node))
}

// time returns the join that an action causes. Its time runs from the moment at which hasBegun holds. Its bytes count
// from the start of the action.
func (s *site) time(ctx context.Context, action func(context.Context) error, hasBegun func() bool) (j join, _ error) {
	before, err := s.sent()
	if err != nil {
		return j, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return action(ctx) })
	group.Go(func() error {
		if err := await(ctx, "the join begins", hasBegun); err != nil {
			return err
		}
		began := time.Now()
		isCurrent := func() bool { return slices.ContainsFunc(copyNodes, s.isMirrored) && s.isCurrent(ctx) }
		if err := await(ctx, "both copies are current", isCurrent); err != nil {
			return err
		}
		j.took = time.Since(began)
		after, err := s.sent()
		j.sent = after - before
		return err
	})
	err = group.Wait()
	return j, err
}
