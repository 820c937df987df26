// Command engines runs a command with another version of the Docker Engine:
//
//	go run ./tests/engines -suite trixie -store containerd -- go test ./pkg/docker/...
//
// The releases of Debian have these engines: bookworm 20.10, trixie 26, forky 28. Their
// packages come from the mirror in the machine's apt configuration and are downloaded once.
// -moby v2.0.0-beta.24 replaces the release's engine by one that is compiled from its Go
// module: this one is Engine 29.8.
//
// Without a command, engines prints the engine's DOCKER_HOST and keeps the engine until it
// is interrupted or its parent process ends. Programs on this machine can call that engine,
// but its process IDs mean nothing to them, so tests that run tasks have to be the command.
//
// The command's `dockerd` is that engine too, with the same settings. So a test that starts engines gets this version.
//
// The engine and the command have a network, process IDs, /run, /sys/fs/bpf, TMPDIR and
// /var/lib/orch-lab of their own. Everything that they leave there ends with the command,
// also when engines is killed. That network reaches no proxy for Go modules: on a new machine, run
// `go mod download` first.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/tests/moby"
)

// options are the command's flags.
type options struct {
	suite, moby string
	store       string
	settings    string
	log         string
	cache       string
	refresh     bool
	command     []string
}

func main() {
	if len(os.Args) >= 3 && stages[os.Args[1]] != nil {
		if err := stages[os.Args[1]](os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, "engines:", err)
			os.Exit(1)
		}
		return
	}
	opt, err := parseFlags(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "engines:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGTERM), 0, 0, 0); err != nil { // `go run` was killed
		fmt.Fprintln(os.Stderr, "engines:", err)
	}
	err = run(ctx, opt)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() > 0 {
		os.Exit(exit.ExitCode()) // the command has said why
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "engines:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string) (options, error) {
	var opt options
	flags := flag.NewFlagSet("engines", flag.ContinueOnError)
	flags.StringVar(&opt.suite, "suite", "trixie", "Debian `release` with the engine")
	flags.StringVar(&opt.moby, "moby", "", "`version` of the module github.com/moby/moby/v2 to compile the engine from, or newest")
	flags.StringVar(&opt.store, "store", storeGraph, "where the engine keeps images: "+storeGraph+" or "+storeContainerd)
	flags.StringVar(&opt.settings, "config", "{}", "more settings for the engine, in `JSON`, as in /etc/docker/daemon.json")
	flags.StringVar(&opt.log, "log", "", "`file` for the engine's log (default: none is kept)")
	flags.StringVar(&opt.cache, "cache", "", "`directory` for what is downloaded (default: orch/engines in the user's cache directory)")
	flags.BoolVar(&opt.refresh, "refresh", false, "look for newer packages than those that are there")
	if err := flags.Parse(args); err != nil {
		return opt, err
	}
	opt.command = flags.Args()
	if opt.moby == "newest" {
		opt.moby = moby.Newest
	}
	if opt.store != storeGraph && opt.store != storeContainerd {
		return opt, fmt.Errorf("-store is %s or %s", storeGraph, storeContainerd)
	}
	if opt.cache == "" {
		base, err := os.UserCacheDir()
		if err != nil {
			return opt, err
		}
		opt.cache = filepath.Join(base, "orch", "engines")
	}
	var err error
	if opt.log != "" {
		opt.log, err = filepath.Abs(opt.log)
	}
	return opt, err
}

// run prepares an engine's programs and runs the command with that engine.
func run(ctx context.Context, opt options) error {
	if os.Getuid() != 0 {
		return errors.New("the engine needs root")
	}
	m := machine{Command: opt.command, Log: opt.log}
	var err error
	if m.Root, err = fetchRoot(ctx, opt); err != nil {
		return fmt.Errorf("the packages of Debian %s: %w", opt.suite, err)
	}
	if opt.moby != "" {
		if m.Dockerd, err = moby.Dockerd(ctx, opt.moby); err != nil {
			return fmt.Errorf("the engine of %s: %w", opt.moby, err)
		}
	}
	if m.Settings, err = settings(opt); err != nil {
		return err
	}
	return m.run(ctx, opt.cache)
}

// settings returns the engine's configuration file.
func settings(opt options) ([]byte, error) {
	all := make(map[string]any)
	if err := json.Unmarshal([]byte(opt.settings), &all); err != nil {
		return nil, fmt.Errorf("-config: %w", err)
	}
	features, _ := all["features"].(map[string]any)
	if features == nil {
		features = make(map[string]any)
		all["features"] = features
	}
	features["containerd-snapshotter"] = opt.store == storeContainerd
	return json.Marshal(all)
}

// locked runs do while no other process is in the same directory.
func locked(dir string, do func() error) error {
	lock, err := lockFile(dir, unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer lock.Close()
	return do()
}

// lockFile locks a directory until the file is closed, which also happens when the process
// is killed.
func lockFile(dir string, how int) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
