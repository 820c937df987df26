package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
)

const (
	manager   = "n1"
	stackName = "many"
	firstPort = 9000
	// cutTime is how long the manager is away.
	cutTime = 10 * time.Second
	// patience is the limit of a command.
	patience = 15 * time.Minute
	// aftermath is how long the cluster is watched after the trouble.
	aftermath = 2 * api.DefaultLease
)

// trouble is a lab, and what happens to it.
type trouble struct {
	name                      string
	nodes, services, replicas int
	hostNames                 bool
	cut                       bool // after the deploy
}

func casesOf(opt options) (cases []trouble) {
	if opt.hiccup {
		name := "the only manager of five nodes is cut off for " + figures.Duration(cutTime)
		cases = append(cases, trouble{name: name, nodes: 5, services: 15, replicas: 1, cut: true})
	}
	if opt.nodes > 0 {
		cases = append(cases, deployOf(10, 3), deployOf(opt.services, opt.nodes))
	}
	return cases
}

func deployOf(services, nodes int) trouble {
	name := fmt.Sprintf("%d services with two replicas and a host name on %d nodes", services, nodes)
	return trouble{name: name, nodes: nodes, services: services, replicas: 2, hostNames: true}
}

func (c trouble) compose() []byte {
	text := []byte("services:\n")
	for i := range c.services {
		text = fmt.Appendf(text, "  s%d:\n    image: %s\n    ports: [\"%d:8080\"]\n", i, programs.Image("v1"), firstPort+i)
		text = fmt.Appendf(text, "    deploy: {replicas: %d}\n", c.replicas)
		if c.hostNames {
			text = fmt.Appendf(text, "    x-orch: {http: {host: s%d.example.com, port: 8080}}\n", i)
		}
	}
	return text
}

// result is what a trouble has cost.
type result struct {
	took                  time.Duration
	down, replaced, tasks int
	deploy, remove        cost
}

func (r result) row() []string {
	return []string{figures.Duration(r.took), strconv.Itoa(r.down), fmt.Sprintf("%d of %d", r.replaced, r.tasks)}
}

// cost is what a command has taken.
type cost struct {
	took time.Duration
	// leader and workers are the CPU times of the daemons and their name servers.
	leader, workers time.Duration
}

func (c cost) row() []string {
	return []string{figures.Duration(c.took), figures.Duration(c.leader + c.workers), figures.Duration(c.leader)}
}

// costOf runs a command on the manager.
func costOf(ctx context.Context, l *lab.Lab, args ...string) (cost, error) {
	before, err := usedSoFar(l)
	if err != nil {
		return cost{}, err
	}
	began := time.Now()
	if _, err := l.Orch(ctx, manager, append(args, "--timeout", patience.String())...); err != nil {
		return cost{}, err
	}
	took := time.Since(began)
	after, err := usedSoFar(l)
	return cost{took: took, leader: after.leader - before.leader, workers: after.workers - before.workers}, err
}

// usedSoFar returns the CPU times since the lab's start.
func usedSoFar(l *lab.Lab) (used cost, _ error) {
	for _, n := range l.Nodes() {
		usage, err := figures.ReadUsage(n.NetNS)
		if err != nil {
			return used, err
		}
		if n.Manager {
			used.leader += usage.CPU
		} else {
			used.workers += usage.CPU
		}
	}
	return used, nil
}

// bench has the program to measure, and a directory for files.
type bench struct{ dir, program string }

func (b bench) measure(ctx context.Context, c trouble) (r result, err error) {
	l, err := lab.Up(ctx, lab.Options{Name: fmt.Sprint("bench-overload-", os.Getpid()), Binary: b.program, Nodes: c.nodes, Managers: 1})
	if err != nil {
		return r, err
	}
	defer func() { _ = l.Down(context.WithoutCancel(ctx)) }()
	file := filepath.Join(b.dir, "compose.yaml")
	if err := os.WriteFile(file, c.compose(), 0o600); err != nil {
		return r, err
	}
	began := time.Now()
	if r.deploy, err = costOf(ctx, l, "deploy", "--resolve-image", "never", "-c", file, stackName); err != nil {
		return r, err
	}
	r.took, r.tasks = r.deploy.took, c.services*c.replicas
	if c.cut {
		if r.took, err = cutManager(ctx, l); err != nil {
			return r, err
		}
	}
	wait.Sleep(ctx, aftermath)
	if r.down, err = countDown(ctx, l, began); err != nil {
		return r, err
	}
	if r.replaced, err = countReplaced(ctx, l); err != nil {
		return r, err
	}
	r.remove, err = costOf(ctx, l, "stack", "rm", "--yes", stackName)
	return r, err
}

// cutManager returns the time from the cut until all nodes are ready again.
func cutManager(ctx context.Context, l *lab.Lab) (time.Duration, error) {
	began := time.Now()
	if err := l.Cut(manager); err != nil {
		return 0, err
	}
	wait.Sleep(ctx, cutTime)
	if err := l.Heal(manager); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	wait.Poll(ctx, 100*time.Millisecond, func() bool {
		down, err := l.Orch(ctx, manager, "node", "ls", "--quiet", "--filter", "state=down")
		return err == nil && len(down) == 0
	})
	return time.Since(began), ctx.Err()
}

// countDown returns how many nodes were called down since a time.
func countDown(ctx context.Context, l *lab.Lab, since time.Time) (int, error) {
	names, err := l.Orch(ctx, manager, "events", "--since", since.Format(time.RFC3339Nano), "--until", time.Now().Format(time.RFC3339Nano),
		"--filter", "type=node", "--filter", "event=down", "--format", "{{.name}}")
	sorted := slices.Sorted(strings.FieldsSeq(string(names)))
	return len(slices.Compact(sorted)), err
}

// countReplaced returns how many of the stack's slots no longer have their first task.
func countReplaced(ctx context.Context, l *lab.Lab) (replaced int, err error) {
	client := rpc.NewLocalClient(l.Node(1).Socket)
	defer client.Close()
	list, err := rpc.Do(ctx, client, api.CallTasks, &api.TasksRequest{Stack: stackName})
	if err != nil {
		return 0, err
	}
	for _, t := range list.Tasks {
		if t.Desired == api.DesiredRun && t.History[0].What != "created" { // a successor's history begins with its reason
			replaced++
		}
	}
	return replaced, nil
}
