package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// options say which tests of a tier run, and how. They come from the flags and the environment.
type options struct {
	flags          []string       // for `go test`, without -skip
	run            *regexp.Regexp // matches at least the top-level tests that -run selects
	skip           string         // the pattern of -skip
	only           []string       // ONLY: directories; empty for all
	core           bool           // CORE
	shard, shards  int            // SHARD, counted from 1
	packages, labs int            // PACKAGES, or 0 for the tier's default; LABS
}

func parseOptions(flags []string) (options, error) {
	opt := options{shard: 1, shards: 1}
	opt.skip, opt.flags = cutFlag(flags, "skip")
	run, _ := cutFlag(flags, "run")
	opt.run = topLevel(run)
	for _, dir := range strings.Fields(os.Getenv("ONLY")) {
		if _, err := os.Stat(dir); err != nil {
			return opt, fmt.Errorf("ONLY: give directories of packages: %w", err)
		}
		opt.only = append(opt.only, "./"+path.Clean(dir))
	}
	if shard := os.Getenv("SHARD"); shard != "" {
		if _, err := fmt.Sscanf(shard+"\n", "%d/%d\n", &opt.shard, &opt.shards); err != nil || opt.shard < 1 || opt.shard > opt.shards {
			return opt, fmt.Errorf("SHARD=%s: want I/N with I from 1 to N, such as 2/4", shard)
		}
	}
	switch text := os.Getenv("CORE"); text {
	case "1":
		opt.core = true
	case "", "0":
	default:
		return opt, fmt.Errorf("CORE=%s: want 1 for the tests of .ci/run, or 0 for all", text)
	}
	var errPackages, errLabs error
	opt.packages, errPackages = setting("PACKAGES", 0)
	opt.labs, errLabs = setting("LABS", defaultLabs())
	return opt, errors.Join(errPackages, errLabs)
}

// selects reports whether -run and CORE leave a test of a package.
func (opt options) selects(dir string, t test) bool {
	if opt.core && !inCore(dir, t) {
		return false
	}
	return opt.run.MatchString(t.name)
}

// defaultLabs gives each lab about a core, which it nearly fills. More labs end little sooner, and their containers
// lack CPU time.
func defaultLabs() int { return min(max(runtime.NumCPU(), 2), 4) }

// setting returns the positive number in an environment variable.
func setting(variable string, unset int) (int, error) {
	text := os.Getenv(variable)
	if text == "" {
		return unset, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%s=%s: want a positive number", variable, text)
	}
	return n, nil
}

// cutFlag returns the last value of a flag of `go test`, and the other arguments.
func cutFlag(args []string, name string) (value string, rest []string) {
	spellings := []string{"-" + name, "--" + name, "-test." + name}
	for i := 0; i < len(args); i++ {
		flag, text, joined := strings.Cut(args[i], "=")
		switch found := slices.Contains(spellings, flag); {
		case found && joined:
			value = text
		case found && i+1 < len(args):
			i++
			value = args[i]
		default:
			rest = append(rest, args[i])
		}
	}
	return value, rest
}

// topLevel returns the part of a -run pattern that is for top-level tests. In doubt it matches all: `go test` decides.
func topLevel(pattern string) *regexp.Regexp {
	top, below, _ := strings.Cut(pattern, "/")
	if re, err := regexp.Compile(top); err == nil && !strings.Contains(below, "|") {
		return re
	}
	return regexp.MustCompile("")
}
