// Command bench measures the cost of a request from a client through a node to a workload
// on another node, and between workloads: with plain routing, with common alternatives, and
// with orch.
//
// All contenders run interleaved in one run, each on its own copy of the same fabric of
// network namespaces. The figure is the whole machine's CPU time per request. It hardly
// changes on a shared machine, unlike requests per second. A second part, in one_thread.go, sees smaller
// differences. docs/maintainers/benchmarks.md explains the output.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// options are the command's flags.
type options struct {
	rounds      int
	seconds     int
	connections int
	streamBytes int64
	open        int
	bare        bool
	only        *regexp.Regexp
	jsonFile    string
	write       string
	part        string // empty: both
	shortRounds int
	against     []string // files with eBPF programs; nil: those of the last release
}

// The parts of the command, by what they measure.
const (
	machinePart = "machine"
	threadPart  = "thread"
)

// complete reports whether the run measures what the manual describes.
func (o options) complete() bool { return o.only.String() == "" && !o.bare }

func main() {
	runPart()
	opt, err := parseFlags(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		os.Exit(2) // the flag package has printed the reason
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if opt.part != threadPart {
		program := figures.Program{Name: "bench", Write: opt.write, Partial: !opt.complete()}
		err = program.Run(ctx, os.Stdout, func(out *figures.Report) error { return run(ctx, out, opt) })
	}
	if opt.part != machinePart && ctx.Err() == nil {
		err = errors.Join(err, runOneThread(ctx, opt))
	}
	if ctx.Err() != nil && err != nil {
		err = fmt.Errorf("interrupted: %w", err)
	}
	stop()
	exit(err)
}

// runPart does not return if fabric.startPart has started this process.
func runPart() {
	switch {
	case len(os.Args) != 3:
	case os.Args[1] == nodeCommand:
		exit(runNode(os.Args[2], os.Stdin, os.Stdout))
	case os.Args[1] == crowdCommand:
		exit(runCrowd(os.Args[2], os.Stdin, os.Stdout))
	}
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func parseFlags(args []string) (options, error) {
	opt := options{only: regexp.MustCompile("")}
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	fs.IntVar(&opt.rounds, "rounds", 4, "interleaved rounds")
	fs.IntVar(&opt.seconds, "seconds", 1, "seconds of requests per measurement")
	fs.IntVar(&opt.connections, "connections", 32, "connections of the client")
	fs.Int64Var(&opt.streamBytes, "bytes", 1e9, "bytes of one TCP stream")
	fs.IntVar(&opt.open, "open", 100_000, "idle connections in the full cluster")
	fs.BoolVar(&opt.bare, "bare", false, "nodes without the rules that a Docker Engine makes")
	fs.StringVar(&opt.jsonFile, "json", "", "write every sample to this `file` too")
	fs.StringVar(&opt.part, "part", "", "run one part only: machine or thread")
	fs.IntVar(&opt.shortRounds, "short-rounds", 600, "interleaved rounds of the part thread")
	fs.Func("against", "in the part thread, compare with the eBPF programs in this `file` instead of the last release (repeatable)", func(s string) error {
		opt.against = append(opt.against, s)
		return nil
	})
	figures.WriteFlag(fs, &opt.write)
	fs.Func("only", "measure only paths matching this `regexp`, and the plain ones they are compared with", func(s string) (err error) {
		opt.only, err = regexp.Compile(s)
		return err
	})
	if err := fs.Parse(args); err != nil {
		return opt, err
	}
	if opt.part != "" && opt.part != machinePart && opt.part != threadPart {
		fmt.Fprintln(fs.Output(), "bench: -part is machine or thread")
		return opt, errors.New("usage")
	}
	smallest := min(opt.rounds, opt.shortRounds, opt.seconds, opt.connections, opt.open, int(opt.streamBytes))
	if fs.NArg() > 0 || smallest < 1 {
		fmt.Fprintln(fs.Output(), "bench: takes only flags, and every number must be positive")
		fs.Usage()
		return opt, errors.New("usage")
	}
	return opt, nil
}

// run creates the fabrics, measures, prints, and removes everything, also when ctx is
// cancelled.
func run(ctx context.Context, out *figures.Report, opt options) (err error) {
	if err := checkMachine(); err != nil {
		return err
	}
	if err := removeAbandoned(); err != nil {
		return err
	}
	haproxy, err := figures.Version(ctx, "haproxy", "-v")
	if err != nil {
		return err
	}
	tables := selectPaths(allTables(opt.open), opt.only)

	fabrics := &fabricSet{bare: opt.bare, byNetwork: map[string]*fabric{}}
	defer func() { err = errors.Join(err, fabrics.close()) }()
	fmt.Fprintln(os.Stderr, "building the fabrics")
	for _, t := range tables {
		for _, p := range t.paths {
			if err := fabrics.prepare(ctx, p); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}

	result := newResult(out.Machine, opt, tables)
	for round := range opt.rounds {
		for ti, t := range tables {
			for mi, m := range t.measures {
				for pi, p := range t.paths {
					s, err := m.take(ctx, fabrics.byNetwork[p.network.name], p, opt)
					if err != nil {
						return fmt.Errorf("%s, %s: %w", p.name, m.name, err)
					}
					result.add(ti, pi, mi, s)
					fmt.Fprintf(os.Stderr, "round %d/%d  %s, %s: %s\n", round+1, opt.rounds, p.name, m.name, s.describe(m))
				}
			}
		}
	}
	result.finish()
	result.publish(out, haproxy, opt.complete())
	result.printTargets(out)
	if opt.jsonFile != "" {
		return result.writeJSON(opt.jsonFile)
	}
	return nil
}

// checkMachine returns an error that names missing programs.
func checkMachine() error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces need root: run it as root")
	}
	packages := map[string]string{
		"ip": "iproute2", "bridge": "iproute2", "iptables": "iptables", "haproxy": "haproxy",
		"nginx": "nginx-light", "wrk": "wrk", "iperf3": "iperf3",
	}
	var missing []string
	for _, program := range []string{"ip", "bridge", "iptables", "haproxy", "nginx", "wrk", "iperf3"} {
		if _, err := exec.LookPath(program); err != nil {
			missing = append(missing, fmt.Sprintf("%s (package %s)", program, packages[program]))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("install what the comparison runs on: %s", strings.Join(missing, ", "))
	}
	return nil
}

// readyLimit is the time in which a part of the fabric must answer.
const readyLimit = 15 * time.Second
