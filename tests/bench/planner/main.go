// Command planner measures the time to plan a million tasks at once, ten more tasks on a
// full cluster, and growing clusters with all planners and the store.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/scheduler"
	"github.com/orch-dev/orch/tests/bench/figures"
)

func main() {
	nodes := flag.Int("nodes", 10_000, "nodes of the cluster")
	tasks := flag.Int("tasks", 1_000_000, "tasks that are placed at once")
	loaded := flag.Int("loaded", 100_000, "tasks that run before ten more are placed")
	loop := flag.Int("loop", 100_000, "tasks of the largest run of the whole loop")
	program := figures.Program{Name: "planner"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	measure := func(out *figures.Report) error { return run(out, *nodes, *tasks, *loaded, *loop) }
	if err := program.Run(context.Background(), os.Stdout, measure); err != nil {
		fmt.Fprintln(os.Stderr, "planner:", err)
		os.Exit(1)
	}
}

// memoryLimit makes the garbage collector work harder above this size. A million tasks,
// before and after planning, take 3 GB.
const memoryLimit = 3500 << 20

func run(out *figures.Report, nodes, tasks, loaded, loop int) error {
	debug.SetMemoryLimit(memoryLimit)
	table := figures.Table{{"what", "time", "details"}}
	for _, n := range []int{nodes, loaded} {
		if err := onLoaded(&table, nodes, n); err != nil {
			return err
		}
	}
	if err := atOnce(&table, nodes, tasks); err != nil {
		return err
	}
	for _, n := range []int{loop / 4, loop / 2, loop} {
		if err := wholeLoop(&table, max(1, nodes/10), n); err != nil {
			return err
		}
	}
	out.Block("times", "One run, unless a row names more", table)
	fmt.Fprintln(out, "Targets: 20 ms for 10 more tasks; 60 s and 4 GB for a million tasks.")
	return nil
}

// atOnce schedules tasks of many services with constraints, preferences and reservations.
func atOnce(table *figures.Table, nodes, tasks int) error {
	const perService = 1000
	snap := cluster(nodes)
	for s := range (tasks + perService - 1) / perService {
		addService(snap, s, min(perService, tasks-s*perService), "")
	}
	start, cpu := time.Now(), cpuTime()
	changes := new(scheduler.Scheduler).Plan(snap, now)
	took := time.Since(start)
	if err := allPlaced(changes, tasks); err != nil {
		return err
	}
	table.Add(fmt.Sprintf("place %s tasks on %s nodes, with constraints and spread", figures.Count(tasks), figures.Count(nodes)),
		figures.Duration(took), fmt.Sprintf("%s of CPU, %.1f GB", figures.Duration(cpuTime()-cpu), peakGB()))
	return nil
}

// onLoaded deploys a service of ten tasks several times on a full cluster. Only the new
// tasks are planned.
func onLoaded(table *figures.Table, nodes, running int) error {
	const perService = 1000
	snap := cluster(nodes)
	for s := range running / perService {
		addService(snap, s, perService, "running")
	}
	ran := snap.With([]api.Change{{Cluster: snap.Cluster}})
	var memory scheduler.Scheduler
	memory.Plan(ran, now)
	deployed := newService(running/perService, 10, running)
	runtime.GC()
	var took, planned figures.Spread
	for range 15 {
		start := time.Now()
		next := ran.With(deployed)
		begun := time.Now()
		changes := memory.Plan(next, now)
		took, planned = append(took, time.Since(start)), append(planned, time.Since(begun))
		if err := allPlaced(changes, 10); err != nil {
			return err
		}
	}
	release()
	table.Add(fmt.Sprintf("place 10 more tasks on %s nodes that run %s", figures.Count(nodes), figures.Count(running)),
		figures.Duration(took.At(0.5)), fmt.Sprintf("median of %d; %s for the new state", len(took), figures.Duration(took.At(0.5)-planned.At(0.5))))
	return nil
}

func allPlaced(changes []api.Change, want int) error {
	placed := 0
	for _, c := range changes {
		if c.Task.Status.State == api.TaskAssigned {
			placed++
		}
	}
	if placed != want {
		return fmt.Errorf("%d of %d tasks were placed", placed, want)
	}
	return nil
}

// cpuTime returns this process's CPU time, including garbage collection.
func cpuTime() time.Duration {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// peakGB returns this process's peak memory.
func peakGB() float64 {
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return float64(usage.Maxrss) / (1 << 20)
}

// release returns the previous run's memory to the system.
func release() { debug.FreeOSMemory() }
