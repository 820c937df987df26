package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// contender is an orchestrator. Each call returns when the request is complete: tasks run,
// are healthy if they have a check, and updates have ended.
type contender interface {
	name() string
	deploy(ctx context.Context, w workload) error
	scale(ctx context.Context, replicas int) error
	remove(ctx context.Context) error
}

// stackName names the deployed stack, and compose is its file.
const stackName = "web"

func compose(w workload) string {
	check, monitor := "disable: true", "0s" // complete when all tasks run, as for Swarm
	if w.checked {
		check, monitor = `test: ["CMD", "/probe", "check"], interval: 1s, timeout: 10s, retries: 5`, "1s"
	}
	return fmt.Sprintf(`version: "3.8"
services:
  web:
    image: %s
    stop_grace_period: 1s
    healthcheck: {%s}
    deploy:
      replicas: %d
      update_config: {order: start-first, parallelism: 1, monitor: %s}
`, programs.Image(w.version), check, w.replicas, monitor)
}

// workload is a service to deploy. Without health checks: one exec per task and second
// would saturate the two CPUs of a small machine with thirty tasks.
type workload struct {
	replicas int
	version  string
	checked  bool
}

// step is one measurement.
type step struct {
	what string
	goal float64 // maximum part of Swarm's time
	took map[string]figures.Spread
}

// compare runs the contenders in turns, so that they meet the same conditions.
func compare(ctx context.Context, out *figures.Report, program []byte, versions []*orch, opt options) error {
	engine, err := versions[0].docker.ServerVersion(ctx, client.ServerVersionOptions{})
	if err != nil {
		return err
	}
	var contenders []contender
	for _, o := range versions {
		contenders = append(contenders, o)
	}
	if opt.swarm {
		s, err := newSwarm(ctx, program)
		if err != nil {
			return err
		}
		defer s.close()
		contenders = append(contenders, s)
	}
	bare := &bareEngine{docker: versions[0].docker}
	defer bare.close()
	contenders = append(contenders, bare)
	deploy := &step{"deploy 12 replicas", 0.6, map[string]figures.Spread{}}
	scale := &step{"scale to 30", 0.65, map[string]figures.Spread{}}
	update := &step{"update 6, start-first, one at a time", 0.55, map[string]figures.Spread{}}
	for range opt.rounds {
		for _, c := range contenders {
			measure := func(s *step, run func() error) error {
				start := time.Now()
				if err := run(); err != nil {
					return fmt.Errorf("%s: %s: %w", c.name(), s.what, err)
				}
				s.took[c.name()] = append(s.took[c.name()], time.Since(start))
				return nil
			}
			if err := measure(deploy, func() error { return c.deploy(ctx, workload{12, "v1", false}) }); err != nil {
				return err
			}
			if err := measure(scale, func() error { return c.scale(ctx, 30) }); err != nil {
				return err
			}
			if err := c.remove(ctx); err != nil {
				return fmt.Errorf("%s: remove: %w", c.name(), err)
			}
			if err := c.deploy(ctx, workload{6, "v1", true}); err != nil {
				return fmt.Errorf("%s: deploy what is updated: %w", c.name(), err)
			}
			if err := measure(update, func() error { return c.deploy(ctx, workload{6, "v2", true}) }); err != nil {
				return err
			}
			if err := c.remove(ctx); err != nil {
				return fmt.Errorf("%s: remove: %w", c.name(), err)
			}
		}
	}
	for _, s := range []*step{deploy, scale, update} {
		for _, c := range contenders {
			fmt.Fprintf(out, "%-48s %-11s %v\n", s.what, c.name(), s.took[c.name()])
		}
		for _, c := range contenders[1:] {
			s.printShare(out, contenders[0], c)
		}
	}
	if opt.swarm {
		method := fmt.Sprintf("Median of %d rounds in turns; Docker Engine %s", opt.rounds, engine.Version)
		publish(out, method, versions[0].name(), deploy, scale, update)
	}
	return nil
}

// publish prints the medians of orch, whose contender has the name ours, of Swarm and of the bare engine.
func publish(out *figures.Report, method, ours string, deploy, scale, update *step) {
	table := figures.Table{{"", "**orch**", "Docker Swarm", bareName}}
	for _, s := range []*step{deploy, scale, update} {
		table.Add(s.what, figures.Duration(s.took[ours].At(0.5)), figures.Duration(s.took[swarmName].At(0.5)), figures.Duration(s.took[bareName].At(0.5)))
	}
	out.Block("deploys", method, table)
	out.Inline("speed", "%.1f and %.1f times as long as with Docker Swarm", deploy.share(ours, swarmName), update.share(ours, swarmName))
	out.Inline("machine", "%s", out.Machine.Short())
}

// share returns the ratio of two contenders' medians.
func (s *step) share(ours, theirs string) float64 {
	return s.took[ours].At(0.5).Seconds() / s.took[theirs].At(0.5).Seconds()
}

func (s *step) printShare(out io.Writer, ours, theirs contender) {
	fmt.Fprintf(out, "%-48s medians: %.2f of the time of %s%s\n", "", s.share(ours.name(), theirs.name()), theirs.name(), s.limitOver(theirs))
}

// limitOver describes the target for orch's time over another contender's.
func (s *step) limitOver(other contender) string {
	const text = " (must be at most %.2f)"
	switch other.name() {
	case bareName:
		return ""
	case swarmName:
		return fmt.Sprintf(text, s.goal)
	}
	return fmt.Sprintf(text, slower)
}
