// Command datapath measures the data plane alone: the ingress program's cost per packet,
// its throughput, and the time to load frontends into the kernel. Each figure is printed
// with its baseline. The command needs root and leaves nothing behind:
// devices and pins are in its own namespaces. docs/maintainers/benchmarks.md explains the output.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"

	"github.com/orch-dev/orch/tests/bench/figures"
)

// options are the command's flags.
type options struct {
	rounds            int
	packets           int
	frontends, fanout int // size of the full sync
	many, few         int // numbers of frontends for first packets
	only              *regexp.Regexp
}

// part is one measurement.
type part struct {
	name    string
	measure func(*results, options) error
}

var parts = []part{{"ingress", ingress}, {"first", firstPacket}, {"sync", sync}, {"maglev", maglev}, {"memory", memory}}

func main() {
	opt := options{only: regexp.MustCompile("")}
	flag.IntVar(&opt.rounds, "rounds", 7, "interleaved rounds")
	flag.IntVar(&opt.packets, "packets", 500_000, "packets of one measurement")
	flag.IntVar(&opt.frontends, "frontends", 10_000, "frontends of the full sync")
	flag.IntVar(&opt.fanout, "backends", 10, "backends of each")
	flag.IntVar(&opt.many, "many", 30_000, "frontends that the first packet of a flow is measured with ...")
	flag.IntVar(&opt.few, "few", 10, "... and those that it is compared with")
	flag.Func("only", "measure only the parts matching this `regexp`: ingress, first, sync, maglev, memory", func(s string) (err error) {
		opt.only, err = regexp.Compile(s)
		return err
	})
	program := figures.Program{Name: "datapath"}
	figures.WriteFlag(flag.CommandLine, &program.Write)
	flag.Parse()
	program.Partial = opt.only.String() != ""
	// The thread enters its own namespaces, which end with the process.
	runtime.LockOSThread()
	measure := func(out *figures.Report) error { return run(out, opt) }
	if err := program.Run(context.Background(), os.Stdout, measure); err != nil {
		fmt.Fprintln(os.Stderr, "datapath:", err)
		os.Exit(1)
	}
}

func run(out *figures.Report, opt options) error {
	if err := enterNamespaces(); err != nil {
		return err
	}
	measured := &results{out, figures.Table{{"what", "figure", "details"}}}
	for _, p := range parts {
		if !opt.only.MatchString(p.name) {
			continue
		}
		if err := p.measure(measured, opt); err != nil {
			return err
		}
	}
	out.Block("costs", fmt.Sprintf("Median of %d interleaved rounds of %s packets", opt.rounds, figures.Count(opt.packets)), measured.table)
	return nil
}
