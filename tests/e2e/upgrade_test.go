package e2e

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/need"
	"github.com/orch-dev/orch/tests/released"
)

// releasedVersions has the version numbers of the commits from which clusters are upgraded.
var releasedVersions = map[string]string{
	released.Version01: "0.1", released.Version02: "0.2", released.Version03: "0.3", released.Version04: "0.4", released.Version05: "0.5",
	released.Version06: "0.6",
}

const (
	upgrade     = "upgrade" // the stack
	webPort     = 8080
	counterPort = 8081
	password    = "correct horse battery staple"
)

func TestUpgrade(t *testing.T)         { testUpgrade(t, released.Version01, 4) }
func TestUpgradeFrom02(t *testing.T)   { testUpgrade(t, released.Version02, 3) }
func TestUpgradeFrom03(t *testing.T)   { testUpgrade(t, released.Version03, 3) }
func TestUpgradeFrom04(t *testing.T)   { testUpgrade(t, released.Version04, 3) }
func TestUpgradeFromLast(t *testing.T) { testUpgrade(t, released.Last, 3) }

// testUpgrade upgrades a running cluster from a released version node by node, with a
// restart as a package manager does it. Meanwhile clients connect through all nodes, one of
// them counts in a volume, and a user changes the state. No request may fail, no open connection
// may break, and no task may be replaced. After each node, managers of both versions must accept commands. At the
// end, the cluster must offer the features of this version.
func testUpgrade(t *testing.T, commit string, nodes int) {
	if commit != released.Last && os.Getenv("ORCH_EVERY_RELEASE") == "" {
		t.Skip("run make test-upgrades")
	}
	t.Parallel()
	c, install := newReleased(t, commit, nodes)
	t.Cleanup(c.Setenv("PASSWORD", password))
	t.Cleanup(c.Setenv("STEP", "0"))
	c.deploy(t, upgrade, "v1")
	c.settle(t)
	c.refusesNewerKeys(t, commit)
	c.leaveExtra(t, c.mustServe(t, "upgrade_lone")[0])
	before, jobs := c.untouched(t), c.jobTasks(t)
	open := c.openConnections(t)
	start := time.Now()
	load := crowd{
		"new connections":  c.startAskers(c.names(), webPort, "/whoami", false),
		"kept connections": c.startAskers(c.names(), webPort, "/whoami", true),
	}
	defer load.noFailures(t, start)
	counted, written := repeat(t, "count in a volume", c.count), repeat(t, "change the state", c.write)

	step := func(node, version string) {
		t.Helper()
		began := time.Now()
		c.stopAndStart(t, node, version)
		t.Logf("%s was restarted in %.1f s, with %s; %s leads", node, time.Since(began).Seconds(), version, c.leader(t, "n1"))
		open.mustWork(t, node+" was restarted")
		for _, manager := range c.oneOfEachVersion(t, commit) {
			c.commands(t, manager, fmt.Sprintf("%s restarted, through %s", node, manager))
		}
		if diff := cmp.Diff(before, c.untouched(t)); diff != "" {
			t.Fatalf("containers, once %s was restarted (-before +after):\n%s", node, diff)
		}
	}
	leader := c.leader(t, "n1")
	c.triesAsDeployer(t, leader, commit)
	for _, node := range c.names(leader) {
		install(node)
		step(node, thisVersion)
	}
	if c.leader(t, "n1") == leader { // now upgraded managers forward to the released one
		c.triesAsDeployer(t, leader, commit)
	}
	c.triesRules(t, leader, commit)
	step(leader, commit) // now an upgraded manager leads the last released one
	c.triesRules(t, leader, commit)
	install(leader)
	step(leader, thisVersion)
	count := counted()
	t.Logf("counted to %d, and changed the state %d times", count, written())
	if diff := cmp.Diff(jobs, c.jobTasks(t)); diff != "" {
		t.Errorf("tasks of the job (-before +after):\n%s", diff)
	}

	c.useNewFeatures(t, commit)
	open.mustWork(t, "new features are in use")
	open.close()
	c.updateUpgraded(t, count)
	c.takesOlderCommandLine(t, commit)
}

// updateUpgraded replaces the tasks that the released version has started. They must keep their data.
func (c *cluster) updateUpgraded(t *testing.T, count int) {
	t.Helper()
	c.deploy(t, upgrade, "v2")
	c.hasExtra(t, c.mustServe(t, "upgrade_lone")[0])
	c.knowPassword(t)
	for _, node := range c.names() {
		if id, err := c.outside().whoami(c.addr(node, webPort)); err != nil || id.Version != "v2" {
			t.Errorf("through %s, version %q answers after the update: %v", node, id.Version, err)
		}
	}
	if kept, err := c.counted("n1"); err != nil || kept != count {
		t.Errorf("the volume has the count %d, want %d: %v", kept, count, err)
	}
}

// useNewFeatures deploys what a released version lacks. Most nodes have reported their features to a
// released leader, which dropped what it did not know.
func (c *cluster) useNewFeatures(t *testing.T, commit string) {
	t.Helper()
	await(t, patience, "the state has the features of all nodes", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		for _, n := range nodes {
			if !slices.Equal(n.Info.Features, api.NodeInfo{}.WithProtocol().Features) {
				err = fmt.Errorf("%s has the features %v", n.Hostname, n.Info.Features)
			}
		}
		return err
	})
	file, err := filepath.Abs(composeFile("upgraded"))
	if err != nil {
		t.Fatal(err)
	}
	// A lab of a later release has format 3 from its start: it sets --http-authority.
	for _, warns := range []bool{commit == released.Version01, false} {
		out, err := c.Exec(t.Context(), "n1", "sh", "-c", `"$0" deploy -c "$1" upgraded 2>&1`, c.orch, file)
		if err != nil || strings.Contains(string(out), "older than 0.2 can no longer read the state") != warns {
			t.Fatalf("deploy a host name, want a warning about the format: %v; error: %v\n%s", warns, err, out)
		}
	}
	for _, node := range c.names() {
		if err := c.visit(c.addr(node, 80)).post(); err != nil {
			t.Errorf("the host name, through %s: %v", node, err)
		}
	}
	says(t, c.run(t, "n1", "exec", "upgraded_side", "/probe", "job"), []string{"the work is done"})
	says(t, c.run(t, "n1", "net", "block", "192.0.2.1"), []string{"Blocked"})
}

// newReleased starts a lab with the released version. install gives a node this version,
// which runs from the node's next start.
func newReleased(t *testing.T, commit string, nodes int) (c *cluster, install func(node string)) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "orch")
	buildReleased(t, commit, program)
	c, replace := newUpgradable(t, lab.Options{Datapath: lab.DatapathTC, Nodes: nodes, Managers: 3, Binary: program})
	// A busy machine may start a daemon or write to its disk slowly. This test is not about that.
	c.run(t, "n1", "cluster", "update", "--lease", "30s", "--election-timeout", "1s")
	return c, func(node string) { replace(node, orchProgram) }
}

// newUpgradable starts a lab. install gives a node another program, which runs from the node's next start.
func newUpgradable(t *testing.T, options lab.Options) (c *cluster, install func(node, program string)) {
	t.Helper()
	install = makeUpgradable(t, &options)
	return newCluster(t, options), install
}

// makeUpgradable gives each node a program file of its own, which install replaces.
func makeUpgradable(t *testing.T, options *lab.Options) (install func(node, program string)) {
	t.Helper()
	dir := t.TempDir()
	install = func(node, program string) {
		path := filepath.Join(dir, node, "orch")
		if err := os.Link(program, path+".new"); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	options.Binaries = map[string]string{}
	for i := range options.Nodes {
		node := "n" + strconv.Itoa(i+1)
		options.Binaries[node] = filepath.Join(dir, node, "orch")
		if err := os.Mkdir(filepath.Join(dir, node), 0o700); err != nil {
			t.Fatal(err)
		}
		install(node, options.Binary)
	}
	return install
}

// buildReleased builds the released program from the repository's history.
func buildReleased(t *testing.T, commit, output string) {
	t.Helper()
	need.Installed(t, "the released commit "+commit+", which `git fetch --unshallow` gets", released.InHistory(t.Context(), commit))
	if err := released.Build(t.Context(), commit, "./cmd/orch", output); err != nil {
		t.Fatal(err)
	}
}

// repeat calls do with 1, 2, 3 and so on. end stops that and returns the last number. An
// error also stops it and fails the test.
func repeat(t *testing.T, what string, do func(n int) error) (end func() int) {
	var ended atomic.Bool
	var loop sync.WaitGroup
	var last int
	var err error
	loop.Go(func() {
		for err == nil && !ended.Load() {
			if err = do(last + 1); err == nil {
				last++
			}
			time.Sleep(longestPoll) // do may start a command
		}
	})
	end = sync.OnceValue(func() int {
		ended.Store(true)
		loop.Wait()
		if err != nil {
			t.Errorf("%s, after %d times: %v", what, last, err)
		}
		return last
	})
	t.Cleanup(func() { end() })
	return end
}

// count writes n to the volume, which must contain n-1. Each call uses the next node.
func (c *cluster) count(n int) error {
	nodes := c.names()
	node := nodes[n%len(nodes)]
	if n > 1 {
		if kept, err := c.counted(node); err != nil {
			return err
		} else if kept != n-1 {
			return fmt.Errorf("the volume has the count %d, want %d", kept, n-1)
		}
	}
	resp, err := c.outside().http(requestTime).PostForm("http://"+c.addr(node, counterPort)+"/note", url.Values{"text": {strconv.Itoa(n)}})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// counted reads the number in the volume through a node.
func (c *cluster) counted(node string) (int, error) {
	return get[int](c.outside().http(requestTime), "http://"+c.addr(node, counterPort)+"/note")
}

// write stores n as a label through one manager and reads it through the next.
func (c *cluster) write(n int) error {
	if _, err := c.byAny(n, "node", "update", "n1", "--label-add", "writes="+strconv.Itoa(n)); err != nil {
		return err
	}
	out, err := c.byAny(n+1, "node", "inspect", "n1")
	if err == nil && !strings.Contains(string(out), fmt.Sprintf(`"writes": "%d"`, n)) {
		err = fmt.Errorf("the label that was just written is missing:\n%s", out)
	}
	return err
}

// byAny runs an orch command on manager n, or on the next one if that fails, as during a
// restart.
func (c *cluster) byAny(n int, args ...string) (out []byte, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	managers := c.managers()
	for ctx.Err() == nil {
		if out, err = c.Orch(ctx, managers[n%len(managers)], args...); err == nil {
			return out, nil
		}
		n++
	}
	return nil, err
}

// restart restarts a node's daemon gracefully.
func (c *cluster) restart(t *testing.T, node string) {
	t.Helper()
	if err := c.StopDaemon(t.Context(), node); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context(), node); err != nil {
		t.Fatal(err)
	}
}

// stopAndStart restarts a node's daemon gracefully and waits until the cluster has settled.
func (c *cluster) stopAndStart(t *testing.T, node, version string) {
	t.Helper()
	c.restart(t, node)
	await(t, patience, node+" is back", func() error {
		nodes, err := c.nodes(t.Context(), "n1")
		for _, n := range nodes {
			if n.Hostname == node && n.Info.OrchVersion != version {
				err = fmt.Errorf("it runs %q", n.Info.OrchVersion)
			}
		}
		return err
	})
	c.settle(t)
}

// oneOfEachVersion returns an upgraded manager, then a released one, if there are both. So the
// released version stores again what the upgraded one has stored.
func (c *cluster) oneOfEachVersion(t *testing.T, commit string) []string {
	t.Helper()
	nodes, err := c.nodes(t.Context(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	var upgraded, old []string
	for _, n := range nodes {
		switch {
		case n.Role != api.RoleManager:
		case n.Info.OrchVersion == commit:
			old = []string{n.Hostname}
		default:
			upgraded = []string{n.Hostname}
		}
	}
	return slices.Concat(upgraded, old)
}

// commands deploys a change of one service through a manager, and scales another up and
// down.
func (c *cluster) commands(t *testing.T, manager, step string) {
	t.Helper()
	t.Cleanup(c.Setenv("STEP", step))
	// A leader of version 0.2 would ask a registry for the probe's image.
	c.run(t, manager, "deploy", "--resolve-image", "changed", "-c", composeFile(upgrade), upgrade)
	for _, task := range c.mustServe(t, "upgrade_step") {
		env, err := get[[]string](c.inside(t, task).http(requestTime), "http://127.0.0.1:8080/environment")
		if err != nil || !slices.Contains(env, "STEP="+step) {
			t.Errorf("%s: the environment after the deploy is %q: %v", step, env, err)
		}
	}
	c.run(t, manager, "service", "scale", "upgrade_web=4")
	if tasks := c.mustServe(t, "upgrade_web"); len(tasks) != 4 {
		t.Errorf("%s: %d tasks serve after a scale to 4", step, len(tasks))
	}
	c.knowPassword(t)
	c.run(t, manager, "service", "scale", "upgrade_web=3")
}

// knowPassword checks the secret in every task that uses it.
func (c *cluster) knowPassword(t *testing.T) {
	t.Helper()
	for _, task := range c.mustServe(t, "upgrade_web") {
		if got, err := os.ReadFile(inside(t, c, task, "/run/secrets/password")); err != nil || string(got) != password {
			t.Errorf("%s finds the password %q: %v", task.Name(), got, err)
		}
	}
}

// untouched returns the containers that no command replaces, by task name.
func (c *cluster) untouched(t *testing.T) map[string]string {
	t.Helper()
	ids := map[string]string{}
	for _, service := range []string{"upgrade_web", "upgrade_counter", "upgrade_lone"} {
		for _, task := range c.mustServe(t, service) {
			ids[task.Name()] = task.Status.ContainerID
		}
	}
	return ids
}

// jobTasks returns the job's tasks with their states. It checks that their output is kept.
func (c *cluster) jobTasks(t *testing.T) map[api.TaskID]api.TaskState {
	t.Helper()
	const job = "upgrade_job"
	c.saidWhenGone(t, job, 2, " | the work is done\n")
	tasks, err := list[api.TaskEntry](t.Context(), c, "n1", "service", "ps", job)
	if err != nil {
		t.Fatal(err)
	}
	states := map[api.TaskID]api.TaskState{}
	for _, task := range tasks {
		states[task.ID] = task.Status.State
	}
	return states
}
