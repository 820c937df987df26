// Command kernels boots kernels of Debian releases in virtual machines, runs the data
// plane's tests in each, and prints a table of the results. It fails if a result differs
// from the documented one.
//
// The kernels come from the mirror in the machine's apt configuration and are downloaded
// once.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/tests/debian"
)

// options are the command's flags.
type options struct {
	suites  []string
	tests   string
	cache   string
	beside  int
	limit   time.Duration
	refresh bool
	verbose bool
}

func main() {
	opt, err := parseFlags(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		os.Exit(2) // the flag package has printed the reason
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opt); err != nil {
		fmt.Fprintln(os.Stderr, "kernels:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string) (options, error) {
	var opt options
	flags := flag.NewFlagSet("kernels", flag.ContinueOnError)
	suites := flags.String("suites", defaultMachines, "Debian `releases` whose kernels are booted; with the suffix -128 on many CPUs, with -nobtf in a build without BTF, with -arm64 on that architecture, and with -arm64-16k also with pages of 16 KB")
	flags.StringVar(&opt.tests, "tests", "", "`pattern` of the tests of pkg/net/dataplane, as for go test -run (default: the machine's own)")
	short := flags.Bool("short", false, "only some of the tests, with the programs attached in one way")
	flags.StringVar(&opt.cache, "cache", "", "`directory` for what is downloaded (default: orch/kernels in the user's cache directory)")
	flags.IntVar(&opt.beside, "j", runtime.NumCPU(), "`machines` at a time")
	flags.DurationVar(&opt.limit, "limit", 90*time.Minute, "time for one machine")
	flags.BoolVar(&opt.refresh, "refresh", false, "look for newer kernels than those that are there")
	flags.BoolVar(&opt.verbose, "v", false, "print what the machines print")
	if err := flags.Parse(args); err != nil {
		return opt, err
	}
	opt.suites = strings.Split(*suites, ",")
	if *short {
		opt.tests = shortTests
	}
	if opt.cache == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return opt, err
		}
		opt.cache = filepath.Join(base, "orch", "kernels")
	}
	return opt, nil
}

func run(ctx context.Context, opt options) error {
	work, err := os.MkdirTemp("", "orch-kernels-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	start := time.Now()
	all, err := machines(opt.suites, opt.tests)
	if err != nil {
		return err
	}
	if err := fetchKernels(ctx, opt, all); err != nil {
		return err
	}
	guests := make(map[debian.Arch]guest)
	for _, m := range all {
		if arch := m.flavour.Arch; guests[arch] == nil {
			if guests[arch], err = buildGuest(ctx, opt.cache, work, arch); err != nil {
				return err
			}
		}
	}
	results := make([]result, len(all))
	var group errgroup.Group
	group.SetLimit(opt.beside)
	for i, m := range all {
		group.Go(func() error {
			image := filepath.Join(work, fmt.Sprint(i, ".cpio"))
			if err := writeInitramfs(image, guests[m.flavour.Arch], m); err != nil {
				return fmt.Errorf("initramfs of %s: %w", m, err)
			}
			began := time.Now()
			results[i] = boot(ctx, opt, m, image)
			fmt.Fprintf(os.Stderr, "%s (%s): %s in %.0f s\n", m, m.suite, results[i].summary(), time.Since(began).Seconds())
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	fmt.Print(table(results))
	fmt.Fprintf(os.Stderr, "%d machines in %.0f s\n", len(results), time.Since(start).Seconds())
	return unexpected(results)
}
