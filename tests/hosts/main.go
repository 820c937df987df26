// Command hosts installs orch on machines as users have them, and prints a table of what works
// there. Each is a virtual machine with a release of Debian, its systemd, sshd and a firewall that
// is switched on. A fourth machine is the user's laptop. The commands are those of the README and the guides.
//
// The disks are installed once, from the mirror in the machine's apt configuration.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	hosts      []string
	containers bool
	keep       bool
	slowClocks bool
	parts      []string
	chapters   []string
	cache      string
	patience   time.Duration
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == loadCommand {
		load(os.Args[2:])
		return
	}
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
		fmt.Fprintln(os.Stderr, "hosts:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string) (options, error) {
	var opt options
	flags := flag.NewFlagSet("hosts", flag.ContinueOnError)
	hosts := flags.String("hosts", "bookworm-ufw,trixie-ufw,trixie-firewalld", "three `hosts`, each a release of Debian and a firewall; with -docker at the end it has that release's engine, with -ready also the programs for mirrors, and with -newest the newest")
	flags.BoolVar(&opt.containers, "containers", false, "systemd containers instead of virtual machines: much faster, but they share this machine's kernel")
	flags.BoolVar(&opt.slowClocks, "slow-clocks", false, "without KVM, the machines' clocks run several times slower, so that programs meet their timeouts")
	flags.BoolVar(&opt.keep, "keep", false, "run no test: keep the machines up until Ctrl-C, for commands by hand")
	var all, scripts []string
	for _, p := range parts {
		all = append(all, p.name)
	}
	for _, c := range chapters {
		scripts = append(scripts, c.script)
	}
	selected := flags.String("parts", "readme,by-hand,upgrade,failures,mirrors,patch-night", "the `parts` of the test that run, of "+strings.Join(all, ", "))
	told := flags.String("chapters", strings.Join(scripts, ","), "the `chapters` of the part story that run")
	flags.StringVar(&opt.cache, "cache", "", "`directory` for disks (default: orch/hosts in the user's cache directory)")
	flags.DurationVar(&opt.patience, "patience", 20*time.Minute, "`time` for one command, or for a machine to boot")
	if err := flags.Parse(args); err != nil {
		return opt, err
	}
	opt.hosts, opt.parts, opt.chapters = strings.Split(*hosts, ","), strings.Split(*selected, ","), strings.Split(*told, ",")
	var err error
	switch {
	case len(opt.hosts) != 3 && !opt.keep:
		err = fmt.Errorf("-hosts %s: the README's commands are for three", *hosts)
	case slices.ContainsFunc(opt.parts, func(name string) bool { return !slices.Contains(all, name) }):
		err = fmt.Errorf("-parts %s: the parts are %s", *selected, strings.Join(all, ", "))
	case slices.Contains(opt.parts, armPart) && (len(opt.parts) > 1 || opt.containers):
		err = fmt.Errorf("the part %s has an emulated machine of its own: run it without other parts, and without -containers", armPart)
	case slices.ContainsFunc(opt.chapters, func(name string) bool { return !slices.Contains(scripts, name) }):
		err = fmt.Errorf("-chapters %s: the chapters are %s", *told, strings.Join(scripts, ", "))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return opt, err
	}
	if opt.cache == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return opt, err
		}
		opt.cache = filepath.Join(base, "orch", "hosts")
	}
	return opt, nil
}

func run(ctx context.Context, opt options) (err error) {
	sweep()
	s, err := newSite(ctx, opt)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	s.resize(parts[slices.IndexFunc(parts, func(p part) bool { return slices.Contains(opt.parts, p.name) })])
	if err := s.boot(ctx); err != nil {
		return err
	}
	if opt.keep {
		if slices.Contains(opt.parts, "story") {
			if err := s.serveOutside(ctx); err != nil {
				return err
			}
		}
		fmt.Print(s.usage())
		<-ctx.Done()
		return nil
	}
	t := &trial{site: s, cache: opt.cache, chapters: opt.chapters}
	err = t.run(ctx, opt.parts)
	fmt.Print(t.table())
	return err
}

var began = time.Now()

func say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%4.0f s  %s\n", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
}
