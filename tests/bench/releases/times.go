package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/bench/figures"
)

const ignoreErrors = "fail_on_errors: false"

// timedKinds are the cells of the table, row by row.
var timedKinds = []struct {
	hasClients bool
	extension  string
}{{false, ""}, {false, ignoreErrors}, {true, ""}, {true, ignoreErrors}}

// measureTimes deploys all kinds at the same time, so that each meets the same load.
func measureTimes(ctx context.Context, out *figures.Report, shops []*shop, rounds int) error {
	for i, kind := range timedKinds {
		if kind.hasClients {
			defer shops[i].visit(ctx)()
		}
	}
	wait.Sleep(ctx, warmUp)
	times := make([]figures.Spread, len(timedKinds))
	for range rounds {
		var group errgroup.Group
		for i, kind := range timedKinds {
			group.Go(func() error {
				began := time.Now()
				err := shops[i].deploy(ctx, shops[i].nextVersion(), kind.extension)
				times[i] = append(times[i], time.Since(began))
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	median := func(kind int) string { return figures.Duration(times[kind].At(0.5)) }
	out.Block("times", fmt.Sprintf("Medians of %d deploys, with the 5 s of `monitor`; all four at the same time", rounds), figures.Table{
		{"a good release takes", "by default", "with `" + ignoreErrors + "`"},
		{"without clients", median(0), median(1)},
		{fmt.Sprintf("with %d requests a second", rate), median(2), median(3)},
	})
	return nil
}
