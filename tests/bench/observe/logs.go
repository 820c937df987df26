package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/stack"
)

const (
	pastLines     = 100_000
	followedLines = 250
)

const logsFile = `services:
  past:
    image: %[1]s
    command: [talk, "%[2]d"]
    logging: {driver: json-file, options: {max-size: 100m}}
    deploy: {placement: {constraints: [node.hostname == n2]}}
  clock:
    image: %[1]s
    command: [clock]
    deploy: {placement: {constraints: [node.hostname == n2]}}
`

// reader is a command that prints logs.
type reader struct {
	name        string
	command     []string
	past, clock string // the command's names of the two services
	servers     *meter // of the processes that work for it
}

func reportLogs(ctx context.Context, out *figures.Report, c *stack.Cluster, rounds int) error {
	if err := c.Deploy(ctx, "logs", fmt.Sprintf(logsFile, programs.Image("v1"), pastLines)); err != nil {
		return err
	}
	engine, orch, err := readers(ctx, c)
	if err != nil {
		return err
	}
	err = stack.Await(ctx, "the engine has all lines", func() error {
		_, err := engine.readPast(ctx, false)
		return err
	})
	if err != nil {
		return err
	}
	engine.servers.learnIdle()
	orch.servers.learnIdle()
	table := figures.Table{{"", "`" + engine.name + "`", "`" + orch.name + "`", "ratio"}}
	for _, row := range []struct {
		name    string
		measure func(*reader) (time.Duration, error)
	}{
		{"CPU time for 100,000 lines", func(r *reader) (time.Duration, error) { return r.readPast(ctx, false) }},
		{"the same with `--follow`", func(r *reader) (time.Duration, error) { return r.readPast(ctx, true) }},
		{"delay of a followed line", func(r *reader) (time.Duration, error) { return r.delay(ctx) }},
	} {
		times := map[*reader]figures.Spread{}
		for turn := range 2 * rounds {
			r := []*reader{engine, orch}[turn%2]
			took, err := row.measure(r)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			times[r] = append(times[r], took)
		}
		theirs, ours := times[engine].At(0.5), times[orch].At(0.5)
		table.Add(row.name, figures.Duration(theirs), figures.Duration(ours), figures.Number(ours.Seconds()/theirs.Seconds()))
	}
	out.Block("logs", fmt.Sprintf("Medians of %d interleaved rounds, lines of 110 bytes", rounds), table)
	fmt.Fprintln(out, "Target: a ratio of at most 2 in the first row.")
	return c.Run(ctx, "stack", "rm", "logs")
}

// readers returns the docker command, and orch's at a manager that neither leads nor has the tasks.
func readers(ctx context.Context, c *stack.Cluster) (engine, orch *reader, _ error) {
	pid, err := enginePID()
	if err != nil {
		return nil, nil, err
	}
	engine = &reader{name: "docker logs", command: []string{"docker", "logs"}, servers: &meter{pids: []int{pid}}}
	daemon := rpc.NewLocalClient(c.Node(1).Socket)
	defer daemon.Close()
	list, err := rpc.Do(ctx, daemon, api.CallTasks, &api.TasksRequest{Stack: "logs"})
	if err != nil {
		return nil, nil, err
	}
	containers := map[string]string{}
	for _, t := range list.Tasks {
		containers[t.ServiceName] = t.Status.ContainerID
	}
	orch = &reader{
		name: "orch service logs", command: []string{c.Options().Binary, "--host", c.Node(3).Host(), "service", "logs"},
		past: "logs_past", clock: "logs_clock",
	}
	engine.past, engine.clock = containers[orch.past], containers[orch.clock]
	pids := []int{pid}
	for _, n := range c.Nodes() {
		pids = append(pids, c.Status(n).PID)
	}
	orch.servers = &meter{pids: pids}
	return engine, orch, nil
}

func enginePID() (int, error) {
	text, err := os.ReadFile("/run/docker.pid")
	if err != nil {
		return 0, fmt.Errorf("find the engine's process: %w", err)
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

// run calls each with the first n lines that the command prints, and returns the command's CPU time.
func (r *reader) run(ctx context.Context, n int, each func(line string) error, args ...string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.command[0], slices.Concat(r.command[1:], args)...)
	cmd.Stderr = os.Stderr
	output, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	err = readLines(output, n, each)
	cancel()
	_ = cmd.Wait() // it was killed
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// readLines calls each with n lines, without the names of their tasks.
func readLines(output io.Reader, n int, each func(line string) error) error {
	lines := bufio.NewScanner(output)
	for read := range n {
		if !lines.Scan() {
			return fmt.Errorf("got %d of %d lines", read, n)
		}
		line := lines.Text()
		if _, text, named := strings.Cut(line, " | "); named {
			line = text
		}
		if err := each(line); err != nil {
			return err
		}
	}
	return nil
}

// readPast returns the CPU time of the command and its servers for all lines of the service past.
func (r *reader) readPast(ctx context.Context, follow bool) (time.Duration, error) {
	next := 0
	used := r.servers.start()
	own, err := r.run(ctx, pastLines, func(line string) error {
		if !strings.HasPrefix(line, fmt.Sprintf("%08d ", next)) {
			return fmt.Errorf("line %d is %q", next, line)
		}
		next++
		return nil
	}, fmt.Sprint("--follow=", follow), r.past)
	return own + used(), err
}

// delay returns the median time from a task's write to the command's output.
func (r *reader) delay(ctx context.Context) (time.Duration, error) {
	var delays figures.Spread
	_, err := r.run(ctx, followedLines, func(line string) error {
		written, err := strconv.ParseInt(line, 10, 64)
		delays = append(delays, time.Since(time.Unix(0, written)))
		return err
	}, "--follow", "--tail", "1", r.clock)
	if err != nil {
		return 0, err
	}
	return delays.At(0.5), nil
}
