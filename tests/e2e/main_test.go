package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/buildcache"
	"github.com/orch-dev/orch/tests/need"
)

// Shared by all tests.
var (
	docker       *engine
	orchProgram  string
	probeProgram string
)

// Versions of orch, of equal length: see buildNext.
const (
	thisVersion = "e2e-this"
	nextVersion = "e2e-next"
)

func TestMain(m *testing.M) {
	os.Exit(runTests(m))
}

func runTests(m *testing.M) int {
	need.ForPackage("root", os.Geteuid() == 0)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute) // a busy machine may have to compile everything
	defer cancel()
	var err error
	docker, err = openEngine(ctx)
	need.ForPackage(fmt.Sprintf("a Docker Engine, which `make engine` starts (%v)", err), err == nil)
	defer docker.Close()
	defer func() {
		if err := sweep(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "remove what the tests made:", err)
		}
	}()
	if err := prepare(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "prepare the tests:", err)
		return 1
	}
	removeBuilds, err := buildcache.Mark(ctx, docker.Client)
	if err != nil {
		fmt.Fprintln(os.Stderr, "prepare the tests:", err)
		return 1
	}
	status := m.Run()
	if err := removeBuilds(); err != nil {
		fmt.Fprintln(os.Stderr, "remove what the tests built:", err)
		return 1
	}
	return status
}

// sweep removes everything that this process created, and what killed runs left behind.
func sweep(ctx context.Context) error {
	labs, err := lab.Names(ctx)
	if err != nil {
		return err
	}
	for _, name := range labs {
		if ours := strings.HasPrefix(name, "e2e-"); ours && over(lastWord(name)) {
			if err := lab.Down(ctx, name); err != nil {
				return err
			}
		}
	}
	dirs, err := filepath.Glob(workDir("*"))
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if over(lastWord(dir)) {
			if err := os.RemoveAll(dir); err != nil {
				return err
			}
		}
	}
	return docker.sweep(ctx)
}

// workDir returns the directory in which a test process builds its programs.
func workDir(pid string) string { return filepath.Join(os.TempDir(), "orch-e2e-"+pid) }

// prepare builds the program and the images.
func prepare(ctx context.Context) error {
	if err := sweep(ctx); err != nil {
		return fmt.Errorf("remove what killed runs left: %w", err)
	}
	dir := workDir(strconv.Itoa(os.Getpid()))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	orchProgram = filepath.Join(dir, "orch")
	probeProgram = filepath.Join(dir, "probe")
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return build(ctx, "github.com/orch-dev/orch/cmd/orch", orchProgram, "-ldflags", "-s -w -X main.version="+thisVersion)
	})
	group.Go(func() error {
		if err := build(ctx, "./probe", probeProgram); err != nil {
			return err
		}
		for _, version := range []string{"v1", "v2", "sick"} {
			if err := docker.importProbe(ctx, version, version); err != nil {
				return err
			}
		}
		return nil
	})
	group.Go(func() error { return buildExample(ctx) })
	return group.Wait()
}

// step is a part of a cluster's life. It restores the cluster's state, and names the stacks
// that it needs, so that it can run alone.
type step struct {
	name   string
	stacks []string
	run    func(*testing.T, *cluster)
}

// TestTraffic runs the same steps on two labs side by side, one for each way to attach the programs.
func TestTraffic(t *testing.T) {
	t.Parallel()
	for _, datapath := range []lab.Datapath{lab.DatapathTC, lab.DatapathXDP} {
		t.Run(string(datapath), func(t *testing.T) {
			t.Parallel()
			goThrough(t, lab.Options{Datapath: datapath, Segmenting: true}, traffic)
		})
	}
}

// TestManagers has everything that does not depend on how the programs are attached.
func TestManagers(t *testing.T) {
	t.Parallel()
	goThrough(t, lab.Options{Datapath: lab.DatapathTC}, managing)
}

var traffic = []step{
	{"bad input is refused", nil, testBadInput},
	{"deploy", nil, testDeploy},
	{"deploy again", []string{blog}, testDeployAgain},
	{"published port", []string{blog}, testPublishedPort},
	{"logs", []string{blog}, testLogs},
	{"conflicts", []string{blog}, testConflicts},
	{"names", []string{probes, other}, testNames},
	{"task to task", []string{probes}, testTaskToTask},
	{"isolation", []string{probes, other}, testIsolation},
	{"outside", []string{probes}, testOutside},
	{"UDP", []string{probes}, testUDP},
	{"IPv6", []string{probes, other}, testIPv6},
	{"large transfers", []string{probes}, testTransfers},
	{"merged streams", []string{probes}, testMergedStreams},
	{"metrics", []string{blog, probes}, testMetrics},
	{"explain", []string{blog}, testExplain},
	{"doctor", nil, testDoctor},
	{"direct return", nil, testDirectReturn},
	{"secrets", []string{blog}, testSecrets},
	{"scale", []string{blog}, testScale},
	{"ports of nodes", nil, testHostPort},
	{"rolling update", []string{probes}, testUpdate},
	{"volume", []string{probes}, testVolume},
	{"killed container", []string{blog}, testKilledContainer},
	{"killed daemon", []string{blog, probes}, testKilledDaemon},
	{"cut wire", []string{blog, probes}, testCutWire},
	{"killed node", []string{blog, probes}, testKilledNode},
	{"killed leader", []string{blog, probes}, testKilledLeader},
	{"remove", []string{blog, probes, other}, testRemove},
}

var managing = []step{
	{"usage", nil, testUsage},
	{"secrets and configs", nil, testFiles},
	{"services without a file", []string{blog}, testOwnService},
	{"firewalls", []string{blog}, testFirewalls}, // while two nodes have no volume
	{"another machine", []string{blog}, testContext},
	{"authority replaced", []string{blog, probes}, testRotation},
	{"access to tasks", []string{probes}, testAttach},
	{"settings", []string{blog}, testSettings},
	{"placement", nil, testPlacement},
	{"roles", []string{probes}, testRoles},
	{"leave", []string{probes}, testLeave},
	{"vanished volume", []string{probes}, testVanishedVolume},
	{"leave with a volume", []string{probes}, testLeaveWithVolume},
	// After this step nobody can sign certificates.
	{"authority outside", []string{blog}, testAuthorityOutside},
}

// goThrough runs the steps, harmless ones first.
func goThrough(t *testing.T, options lab.Options, steps []step) {
	c := newCluster(t, options)
	deployed := map[string]bool{}
	for _, step := range steps {
		unsettled := false
		t.Run(step.name, func(t *testing.T) {
			unsettled = true
			for _, stack := range step.stacks {
				if !deployed[stack] {
					c.deploy(t, stack, "v1")
					deployed[stack] = true
				}
			}
			c.settle(t)
			unsettled = false
			start := time.Now()
			step.run(t, c)
			t.Logf("took %.1f s", time.Since(start).Seconds())
		})
		if unsettled {
			t.Fatalf("the cluster is not as it should be before %q: the rest would tell nothing", step.name)
		}
	}
}
