package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/orch-dev/orch/tests/debian"
	"github.com/orch-dev/orch/tests/moby"
	"github.com/orch-dev/orch/tests/need"
)

// engines are those of `make test-engines`. Engine 20.10 has no other image store.
var engines = [][]string{
	{"-suite", "bookworm"},
	{"-suite", "trixie"},
	{"-suite", "trixie", "-store", storeContainerd},
	{"-suite", "forky"},
	{"-suite", "forky", "-store", storeContainerd},
	{"-suite", "forky", "-store", storeContainerd, "-moby", moby.Newest},
}

// newer is the engine of `make test-system`.
var newer = engines[2]

// newest is Engine 29, with the image store of a new installation.
var newest = engines[len(engines)-1]

// everyEngine is the variable with which `make test-engines` runs the long tests.
const everyEngine = "ORCH_EVERY_ENGINE"

// build compiles this program and fetches an engine. It skips the test if this machine has
// no apt with a mirror of Debian.
func build(t *testing.T, args ...[]string) (program string) {
	t.Helper()
	need.Root(t)
	for _, a := range args {
		opt, err := parseFlags(a)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
		defer cancel()
		if _, err := fetchRoot(ctx, opt); errors.Is(err, debian.ErrNoMirror) || errors.Is(err, exec.ErrNotFound) {
			t.Skipf("this machine cannot get the packages of Debian %s: %v", opt.suite, err)
		} else if err != nil {
			t.Fatalf("get the packages of Debian %s: %v", opt.suite, err)
		}
	}
	command(t, "go", "mod", "download") // the commands compile other packages, and have no network
	program = filepath.Join(t.TempDir(), "engines")
	command(t, "go", "build", "-o", program, ".")
	return program
}

func command(t *testing.T, name string, args ...string) (output string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", filepath.Base(name), strings.Join(args, " "), err, out)
	}
	return string(out)
}

// A newer engine with containerd's image store runs tasks under one shim each, and copies images.
func TestNewerEngine(t *testing.T) {
	program := build(t, newer)
	command(t, program, append(newer, "--", "go", "test", "-count=1", "../../pkg/docker/...",
		"-run", "^(TestCopyImage|TestCopyOnePlatform|TestCopyOfRegistryImage|TestImageWithSeveralDigests|TestTaskSeesItsSpec|TestOneShim|TestImageOutlivesItsTag|TestPulledOutlivesItsTag|"+
			"TestDigestOfLoadedImage|TestSecondTagsAreRemoved|TestUsersDigestKeepsAnImage)$")...)
}

// A lab that ends on the host does not take the directory of the command's labs away.
func TestHostRemovesItsLabs(t *testing.T) {
	program := build(t, newer)
	// The "host" is a mount namespace with an empty /var/lib, because other tests have labs on this machine.
	const host = `mount -t tmpfs lib /var/lib && mkdir ` + labsDir + ` && mkfifo "$0" || exit
		{ timeout 300 cat "$0" && rmdir ` + labsDir + ` && echo >"$0"; } >/dev/null 2>&1 &
		exec "$@" -- sh -ec 'touch ` + labsDir + `/state; echo >"$0"; timeout 300 cat "$0"; ls ` + labsDir + `/state' "$0"`
	command(t, "unshare", append([]string{"--mount", "sh", "-c", host, filepath.Join(t.TempDir(), "turn"), program}, newer...)...)
}

// Engines that are killed leave nothing, not even a running task.
func TestKilled(t *testing.T) {
	program := build(t, newer)
	cache := filepath.Join(t.TempDir(), "cache")
	opt, err := parseFlags(newer)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(cache, 0o700), os.Symlink(filepath.Join(opt.cache, opt.suite), filepath.Join(cache, opt.suite))); err != nil {
		t.Fatal(err)
	}
	_, kill := start(t, program, append([]string{"-cache", cache}, newer...))
	kill(syscall.SIGKILL)
	dirs, err := filepath.Glob(filepath.Join(cache, "run", "*"))
	if err != nil || len(dirs) != 1 {
		t.Fatalf("directories of engines: %v, %v", dirs, err)
	}
	dir, lock, err := newMachine(cache)
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
	if _, err := os.Stat(dirs[0]); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("left behind: %s, %v", dirs[0], err)
	}
	if err := remove(dir); err != nil {
		t.Error(err)
	}
}

// start starts an engine and returns its DOCKER_HOST.
func start(t *testing.T, program string, args []string) (host string, kill func(syscall.Signal)) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := false
	kill = func(s syscall.Signal) {
		if !ended {
			ended = true
			_ = cmd.Process.Signal(s)
			_ = cmd.Wait()
		}
	}
	t.Cleanup(func() { kill(syscall.SIGTERM) })
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		t.Fatalf("engines %s did not start", strings.Join(args, " "))
	}
	return strings.TrimPrefix(lines.Text(), "DOCKER_HOST="), kill
}

// The package's tests and the demo run on every engine, and images get from each to each.
func TestEveryEngine(t *testing.T) {
	if os.Getenv(everyEngine) == "" {
		t.Skip("run make test-engines")
	}
	program := build(t, engines...)
	hosts := make([]string, len(engines))
	t.Run("copies", func(t *testing.T) {
		for i, e := range engines {
			hosts[i], _ = start(t, program, e)
		}
		t.Setenv("DOCKER_HOST", hosts[0])
		t.Setenv("ORCH_TEST_ENGINES", strings.Join(hosts, ","))
		command(t, "go", "test", "-count=1", "../../pkg/docker/...", "-run", "^TestCopyBetweenEngines$")
	})
	for _, e := range engines {
		name := strings.Join(e, " ")
		t.Run(fmt.Sprintf("docker %s", name), func(t *testing.T) {
			command(t, program, append(e, "--", "go", "test", "-count=1", "-p", "1", "-timeout", "30m", "../../pkg/docker/...")...)
		})
		t.Run(fmt.Sprintf("demo %s", name), func(t *testing.T) {
			command(t, program, append(e, "--", "../../examples/blog/demo.sh")...)
		})
	}
}

// These labs show more on the newest engine: older ones neither wait for a blocked Docker Hub, nor have subpaths.
func TestLabsOnNewest(t *testing.T) {
	if os.Getenv(everyEngine) == "" {
		t.Skip("run make test-engines")
	}
	tests := []string{"TestExpiredToken", "TestRegistryLookups", "TestRegistryMirror", "TestNestedDirs"}
	out := command(t, build(t, newest), append(newest, "--", "go", "test", "-count=1", "-v", "../e2e", "-run", strings.Join(tests, "|"))...)
	for _, test := range tests {
		if !strings.Contains(out, "--- PASS: "+test+" ") {
			t.Errorf("%s has not passed:\n%s", test, out)
		}
	}
}

// orch migrate and the Swarm judge pass if the Swarm and orch's nodes run on the newest engine.
func TestNewestSwarm(t *testing.T) {
	if os.Getenv(everyEngine) == "" {
		t.Skip("run make test-engines")
	}
	program := build(t, newest)
	for _, test := range []string{"TestSwarmJudge", "TestMigrate"} {
		t.Run(test, func(t *testing.T) {
			out := command(t, program, append(newest, "--", "go", "test", "-count=1", "-v", "-timeout", "30m", "../e2e", "-run", "^"+test+"$")...)
			const engine = "started Engine 29 with API 1.56 and the storage driver overlayfs" // containerd's store
			if strings.Count(out, engine) != 2 || !strings.Contains(out, "--- PASS: "+test+" ") {
				t.Errorf("want a pass, and twice %q:\n%s", engine, out)
			}
		})
	}
}

// A node works beside the rules of the newest engine's nftables backend.
func TestNFTablesBackend(t *testing.T) {
	if os.Getenv(everyEngine) == "" {
		t.Skip("run make test-engines")
	}
	const test = "TestEngineWithNFTables"
	out := command(t, build(t, newest), append(newest, "--", "go", "test", "-count=1", "-v", "-timeout", "30m", "../e2e", "-run", "^"+test+"$")...)
	if !strings.Contains(out, "--- PASS: "+test+" ") {
		t.Errorf("want a pass:\n%s", out)
	}
}
