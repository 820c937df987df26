package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/bench/programs"
	"github.com/orch-dev/orch/tests/bench/thread"
	"github.com/orch-dev/orch/tests/released"
)

// The part "thread" sees differences of a few percent, by the method of the package thread. It compares small
// requests with the last release, and connections and streams with other networks. The README's ratio is from here.

func runOneThread(ctx context.Context, opt options) error {
	program := figures.Program{Name: "thread", Write: opt.write, Partial: !opt.complete() || opt.against != nil}
	return program.Run(ctx, os.Stdout, func(out *figures.Report) error { return measureOneThread(ctx, out, opt) })
}

func measureOneThread(ctx context.Context, out *figures.Report, opt options) (err error) {
	if err := errors.Join(checkMachine(), removeAbandoned()); err != nil {
		return err
	}
	files, err := comparedObjects(ctx, opt)
	if err != nil {
		return err
	}
	all := &rivals{}
	defer func() { err = errors.Join(err, all.close()) }()
	fmt.Fprintln(os.Stderr, "building the fabrics")
	if err := all.build(ctx, files, opt.bare); err != nil {
		return err
	}
	// The thread moves between namespaces, and inNetns cleans up after it.
	return inNetns(all.today.netns(clientHost), func() error {
		if err := compareRequests(ctx, out, all, opt); err != nil {
			return err
		}
		if err := compareNetworks(ctx, out, all, opt); err != nil {
			return err
		}
		return compareDownloads(ctx, out, all, opt)
	})
}

// comparedObjects returns the files of the eBPF programs that today's are compared with.
func comparedObjects(ctx context.Context, opt options) ([]string, error) {
	if opt.against != nil {
		return opt.against, nil
	}
	root, err := programs.Root(ctx)
	return []string{filepath.Join(root, "pkg/net/dataplane/testdata/released-"+released.Last+".o")}, err
}

// objectName returns the commit of a release's object, or else the file's name.
func objectName(file string) string {
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(file), "released-"), ".o")
}

// route is a way to the workload on n2.
type route struct {
	name string
	host string
	from netip.Addr
	to   netip.AddrPort
}

var (
	clientRoute = route{"client to a published port", clientHost, clientAddr, published}
	taskRoute   = route{"task to task", workloadHost(1), workloadAddr(1), workload}
	routes      = []route{
		clientRoute,
		taskRoute,
		{"task to a virtual IP", workloadHost(1), workloadAddr(1), netip.AddrPortFrom(virtualIP, workloadPort)},
	}
)

// interleave measures the same work in each fabric.
func interleave(ctx context.Context, rounds, steps int, among []*rival, work func(*rival) (thread.Work, error)) (costs []thread.Series, err error) {
	works := make([]thread.Work, len(among))
	for i, r := range among {
		if works[i], err = work(r); err != nil {
			return nil, fmt.Errorf("%s: %w", r.name, err)
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return thread.Interleave(rounds, steps, works)
}

func ratio(cost, base thread.Series, decimals int) string {
	return fmt.Sprintf("%.*f", decimals, cost.Over(base).Median())
}

// compareRequests measures small requests with today's programs and with earlier ones. No page has its table.
func compareRequests(ctx context.Context, out *figures.Report, all *rivals, opt options) error {
	among := append([]*rival{all.today, all.again}, all.earlier...)
	head := []string{"today's programs", "µs"}
	for _, r := range all.earlier {
		head = append(head, "against "+r.name)
	}
	table := figures.Table{append(head, "against themselves")}
	for _, kind := range []struct {
		name  string
		work  func(thread.Caller) (thread.Work, error)
		steps int
	}{
		{"request", thread.Caller.Requests, thread.RequestSteps},
		{"new connection", thread.Caller.Connections, thread.ConnectionSteps},
	} {
		for _, way := range routes {
			name := kind.name + ", " + way.name
			if !opt.only.MatchString(name) {
				continue
			}
			costs, err := interleave(ctx, opt.shortRounds, kind.steps, among, func(r *rival) (thread.Work, error) { return kind.work(r.caller(way)) })
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			cells := []string{name, fmt.Sprintf("%.1f", costs[0].Median()/1000)}
			for _, earlier := range costs[2:] {
				cells = append(cells, ratio(costs[0], earlier, 3))
			}
			table.Add(append(cells, ratio(costs[0], costs[1], 3))...)
		}
	}
	out.Print(fmt.Sprintf("Median of %s interleaved rounds", figures.Count(opt.shortRounds)), table)
	fmt.Fprintf(out, "Target: at most 1.05 against %s.\n", released.Last)
	return nil
}

// A pairing is some work with orch, and the networks that it is compared with.
type pairing struct {
	name   string
	steps  int
	work   func(*rival) (thread.Work, error)
	others []*rival
}

// compareNetworks measures orch in pairs with other networks.
func compareNetworks(ctx context.Context, out *figures.Report, all *rivals, opt options) error {
	connect := func(r *rival) (thread.Work, error) {
		way := clientRoute
		if r == all.routing { // it publishes no port
			way.to = workload
		}
		return r.caller(way).Connections()
	}
	request := func(r *rival) (thread.Work, error) { return r.caller(taskRoute).Requests() }
	stream := func(way route, send direction) func(*rival) (thread.Work, error) {
		return func(r *rival) (thread.Work, error) { return r.stream(way, send) }
	}
	ingresses, overlays := []*rival{all.swarm, all.routing}, []*rival{all.vxlan, all.least, all.routing}
	connection := &pairing{"new connection to a published port", thread.ConnectionSteps, connect, ingresses}
	upload := &pairing{"upload to a published port", streamSteps, stream(clientRoute, thread.Connection.Upload), []*rival{all.swarm}}
	taskRequest := &pairing{"request between tasks", thread.RequestSteps, request, overlays}
	taskStream := &pairing{"stream between tasks", streamSteps, stream(taskRoute, thread.Connection.Download), overlays}

	var connectionShare string // of Swarm's time
	table := figures.Table{{"", "compared with", "orch's time over that", "orch against itself"}}
	for _, p := range []*pairing{connection, upload, taskRequest, taskStream} {
		if !opt.only.MatchString(p.name) {
			continue
		}
		costs, err := interleave(ctx, opt.shortRounds, p.steps, append([]*rival{all.today, all.again}, p.others...), p.work)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		for i, other := range p.others {
			share := ratio(costs[0], costs[2+i], 2)
			table.Add(p.name, other.name, share, ratio(costs[0], costs[1], 2))
			if p == connection && other == all.swarm {
				connectionShare = share
			}
		}
	}
	out.Block("networks", fmt.Sprintf("Median of %s interleaved rounds, one thread", figures.Count(opt.shortRounds)), table)
	fmt.Fprintln(out, "Target: a stream at most 0.85 of the kernel's VXLAN.")
	if opt.complete() {
		out.Inline("connection", "%s times as much as with Swarm's load balancer", connectionShare)
	}
	return nil
}

// compareDownloads measures a download through a published port, with orch and with Swarm's mesh. It changes the
// fabrics' cards.
func compareDownloads(ctx context.Context, out *figures.Report, all *rivals, opt options) error {
	rounds := max(1, opt.shortRounds/2)
	among := []*rival{all.swarm, all.olderKernel, all.today, all.again}
	table := figures.Table{{"a download, against Swarm's mesh", "orch before Linux 7.3", "orch since 7.3", "Swarm, ms per GB", "orch against itself"}}
	for _, row := range []struct {
		cards  string
		change func(*rival) error // adds to the changes of the rows above
	}{
		{"cards with tunnel offload", func(*rival) error { return nil }},
		{"cards without it, as in clouds", (*rival).withoutTunnelOffload},
		{"the same, and plain TCP is segmented at no cost", (*rival).withFreeSegmentation},
	} {
		for _, r := range among {
			if err := row.change(r); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
		if !opt.only.MatchString("download, " + row.cards) {
			continue
		}
		costs, err := interleave(ctx, rounds, streamSteps, among, func(r *rival) (thread.Work, error) {
			return r.stream(clientRoute, thread.Connection.Download)
		})
		if err != nil {
			return fmt.Errorf("download, %s: %w", row.cards, err)
		}
		older, newer := ratio(costs[1], costs[0], 2), ratio(costs[2], costs[0], 2)
		table.Add(row.cards, older, newer, figures.Number(costs[0].Median()/chunk*1000), ratio(costs[2], costs[3], 2))
	}
	out.Block("downloads", fmt.Sprintf("Median of %s interleaved rounds, one thread", figures.Count(rounds)), table)
	fmt.Fprintln(out, "Target: 0.85 before Linux 7.3, on cards without tunnel offload.")
	return nil
}
