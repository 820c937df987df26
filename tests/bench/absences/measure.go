package main

import (
	"context"
	"errors"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const (
	databaseNode = "n3"
	placement    = `services:
  db: {deploy: {placement: {constraints: [node.hostname == n3]}}}
  wordpress: {deploy: {placement: {constraints: [node.hostname == n1]}}}
`
	// calm is the time after which a cluster is idle.
	calm = 5 * time.Second
)

// absence is ended by lab.Start of all nodes.
type absence struct {
	name  string
	begin func(context.Context, *stack.Cluster) error
}

var absences = []absence{
	{"a killed daemon", func(ctx context.Context, c *stack.Cluster) error { return c.KillDaemon(ctx, databaseNode) }},
	{"a cut of the node", func(_ context.Context, c *stack.Cluster) error { return c.Cut(databaseNode) }},
	{"a cut of all nodes", func(_ context.Context, c *stack.Cluster) error {
		return errors.Join(c.Cut("n1"), c.Cut("n2"), c.Cut("n3"))
	}},
}

// measureReturns returns the times of each absence, by its name.
func measureReturns(ctx context.Context, c *stack.Cluster, rounds int) (map[string]figures.Spread, error) {
	blog, err := stack.InstallBlog(ctx, c, placement)
	if err != nil {
		return nil, err
	}
	returns := map[string]figures.Spread{}
	for range rounds {
		for _, a := range absences {
			took, err := a.measure(ctx, c, blog)
			if err != nil {
				return nil, err
			}
			returns[a.name] = append(returns[a.name], took)
		}
	}
	return returns, blog.Check(ctx)
}

// measure returns the time from the end of the absence until the blog accepts a comment.
func (a absence) measure(ctx context.Context, c *stack.Cluster, blog *stack.Blog) (time.Duration, error) {
	if err := a.begin(ctx, c); err != nil {
		return 0, err
	}
	wait.Sleep(ctx, 2*api.DefaultLease)
	ended := time.Now()
	for _, n := range c.Nodes() {
		if err := c.Start(ctx, n.Name); err != nil {
			return 0, err
		}
	}
	if err := blog.AwaitComment(ctx); err != nil {
		return 0, err
	}
	took := time.Since(ended)
	if err := c.StartAgain(ctx, databaseNode); err != nil {
		return 0, err
	}
	wait.Sleep(ctx, calm)
	return took, blog.AwaitComment(ctx)
}
