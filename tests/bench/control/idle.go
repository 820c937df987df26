package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// calm is the time after which a new cluster is idle.
const calm = 10 * time.Second

// idle measures nodes without load.
func (c *cluster) idle(ctx context.Context, out *figures.Report, opt options) error {
	if err := c.settled(ctx); err != nil {
		return err
	}
	pause(ctx, calm)
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	roles := []struct {
		name          string
		node          *lab.Node
		before, after figures.Usage
	}{{name: "leader", node: leader}, {name: "other manager", node: c.other(leader)}, {name: "worker", node: c.Node(4)}}
	for i, r := range roles {
		if roles[i].before, err = figures.ReadUsage(r.node.NetNS); err != nil {
			return err
		}
	}
	nodes := []*lab.Node{roles[0].node, roles[1].node, roles[2].node}
	usual, err := c.traffic(ctx, nodes, opt.seconds)
	if err != nil {
		return err
	}
	for i, r := range roles {
		if roles[i].after, err = figures.ReadUsage(r.node.NetNS); err != nil {
			return err
		}
	}
	table := figures.Table{{"idle", "resident memory", "of it the program's file", "% of a core"}}
	for _, r := range roles {
		share := (r.after.CPU - r.before.CPU).Seconds() / opt.seconds.Seconds()
		table.Add(r.name, r.after.Memory(), figures.Megabytes(r.after.File), fmt.Sprintf("%.1f", 100*share))
	}
	manager, worker := roles[0].after, roles[2].after
	out.Block("idle", fmt.Sprintf("All processes of a node (%s), for %s", strings.Join(manager.Commands, ", "), figures.Duration(opt.seconds)), table)
	out.Inline("memory", "%s on a manager, %s on a worker", manager.Memory(), worker.Memory())
	return c.idleTraffic(ctx, out, usual, opt)
}
