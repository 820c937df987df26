package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

// slowStarts are the times after which programs are healthy. Each group is deployed together: more checks at a time
// would measure the machine's CPUs.
var slowStarts = [][]time.Duration{
	{3 * time.Second, 6 * time.Second, 9 * time.Second, 12 * time.Second},
	{4 * time.Second, 7 * time.Second, 10 * time.Second, 13 * time.Second},
	{5 * time.Second, 8 * time.Second, 11 * time.Second, 14 * time.Second},
}

// starters measures how late each version notices that a program has become healthy. The programs listen at once.
func starters(ctx context.Context, out io.Writer, table *figures.Table, versions []*orch) error {
	for _, o := range versions {
		var late figures.Spread
		for _, group := range slowStarts {
			more, err := o.noticeLate(ctx, group)
			if err != nil {
				return fmt.Errorf("%s: slow starters: %w", o.name(), err)
			}
			late = append(late, more...)
		}
		fmt.Fprintf(out, "%-48s %-7s %v; mean %s (must be at most 0.7 s)\n", "healthy after 3 to 14 s -> noticed", o.name(), late, figures.Duration(late.Mean()))
		if o == versions[0] {
			table.Add(late.Row("healthy after 3 to 14 s: noticed")...)
		}
	}
	return nil
}

// noticeLate deploys a service for each start. It returns the times from a program's health until its task is ready.
func (o *orch) noticeLate(ctx context.Context, starts []time.Duration) (late figures.Spread, err error) {
	const service = `  after%[1]v:
    image: %[2]s
    environment: {WARM_TIME: %[1]v}
    healthcheck: {test: [CMD, /probe, check]}
    deploy: {update_config: {monitor: 0s}}
`
	file := "services:\n"
	for _, start := range starts {
		file += fmt.Sprintf(service, start, programs.Image("v1"))
	}
	if err := o.deployFile(ctx, file); err != nil {
		return nil, err
	}
	tasks, err := o.serving(ctx, "n1")
	if err != nil {
		return nil, err
	}
	if len(tasks) != len(starts) {
		return nil, fmt.Errorf("%d tasks serve, not %d", len(tasks), len(starts))
	}
	for _, task := range tasks {
		start, err := time.ParseDuration(strings.TrimPrefix(task.ServiceName, stackName+"_after"))
		if err != nil {
			return nil, err
		}
		began, err := o.startOf(ctx, task.Status.ContainerID)
		if err != nil {
			return nil, err
		}
		late = append(late, task.ReadySince.Sub(began.Add(start)))
	}
	return late, o.remove(ctx)
}

// startOf returns when the engine has started a container.
func (o *orch) startOf(ctx context.Context, id string) (time.Time, error) {
	res, err := o.docker.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339Nano, res.Container.State.StartedAt)
}
