package main

import (
	"fmt"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/orchestrator"
	"github.com/orch-dev/orch/pkg/plan/reconcile"
	"github.com/orch-dev/orch/pkg/storage/volumes"
	"github.com/orch-dev/orch/tests/bench/figures"
)

// wholeLoop deploys services and runs the leader's planners with the store until nothing is
// left to plan.
func wholeLoop(table *figures.Table, nodes, tasks int) error {
	const perService = 250
	state := store.New()
	index := api.Index(0)
	apply := func(entry []byte) error {
		index++
		if answer := state.Apply(index, entry); answer != nil {
			return fmt.Errorf("apply entry %d: %v", index, answer)
		}
		return nil
	}
	first, err := store.Encode(deployed(nodes, tasks, perService))
	if err == nil {
		err = apply(first)
	}
	if err != nil {
		return err
	}
	ids := 0
	newID := func() api.TaskID {
		ids++
		return api.TaskID(fmt.Sprintf("task%021d", ids))
	}
	start := time.Now()
	var plans int
	planner := reconcile.Planner{Steps: feature.List{volumes.New(volumes.Config{}), frontdoor.New(frontdoor.Config{})}.Steps()}
	for {
		plan := planner.Plan(orchestrator.Input{Snapshot: state.Snapshot(), Now: now, NewID: newID})
		if len(plan.Changes) == 0 {
			break
		}
		plans++
		for rest := plan.Changes; len(rest) > 0; {
			entry, n, err := store.EncodeUpTo(rest, 1<<20)
			if err == nil {
				err = apply(entry)
			}
			if err != nil {
				return err
			}
			rest = rest[n:]
		}
	}
	took := time.Since(start)
	placed := 0
	for _, t := range state.Snapshot().Tasks {
		if t.NodeID != "" {
			placed++
		}
	}
	if placed != tasks {
		return fmt.Errorf("%d of %d tasks were placed", placed, tasks)
	}
	table.Add(fmt.Sprintf("all planners and the store: %s tasks on %s nodes", figures.Count(tasks), figures.Count(nodes)),
		figures.Duration(took), fmt.Sprintf("%d plans, %d entries", plans, index))
	release()
	return nil
}

// deployed returns the changes of a deploy of many services.
func deployed(nodes, tasks, perService int) []api.Change {
	snap := cluster(nodes)
	changes := []api.Change{{Cluster: snap.Cluster}}
	for _, n := range api.Sorted(snap.Nodes) {
		changes = append(changes, api.Change{Node: n})
	}
	for _, n := range snap.Networks {
		changes = append(changes, api.Change{Network: n})
	}
	for s := range tasks / perService {
		changes = append(changes, api.Change{Service: service(s, perService)})
	}
	return changes
}
