package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/tests/released"
)

// TestUpgradeFromLast upgrades a running cluster from the last release, and then takes it back there. After each
// direction, the new version replaces the tasks of the former one.
func TestUpgradeFromLast(t *testing.T) {
	t.Parallel()
	u := newUpgrading(t, released.Last, 3)

	counts := u.changeVersion(t, released.Last, thisVersion)
	// Most nodes have reported to the released leader, which has dropped their protocol.
	await(t, patience, "the leader knows that all nodes are upgraded", func() error {
		all, err := query(t.Context(), u.cluster, "n1", api.CallLeader, &api.Empty{})
		if err == nil && all.Lowest != api.ThisProtocol {
			err = fmt.Errorf("%v are behind", all.Behind)
		}
		return err
	})
	u.update(t, "v2", counts)

	counts = u.changeVersion(t, thisVersion, released.Last)
	u.update(t, "v1", counts)
}

// changeVersion gives one node after the other a version, with a restart as a package manager does it. Meanwhile
// clients connect through all nodes, by port and by host name. One client counts in a volume, and one in a mirror. A
// user changes the state. No request may fail, no open connection may break, no task may be replaced, and the mirror
// may not fail over. After each node, each version's command line must work with managers of the other version.
func (u *upgrading) changeVersion(t *testing.T, from, to string) (counts map[counterAt]int) {
	t.Helper()
	before, open := u.untouched(t), u.openConnections(t)
	defer open.close()
	start := time.Now()
	load := crowd{
		"new connections":           u.startAskers(u.names(), webPort, "/whoami", false),
		"kept connections":          u.startAskers(u.names(), webPort, "/whoami", true),
		"by name, new connections":  u.startVisitors(t, 1, 10*askEach, byTCP([]string{upgradeHost}, false, false)),
		"by name, kept connections": u.startVisitors(t, 1, askEach, byTCP([]string{upgradeHost}, true, true)),
	}
	defer load.noFailures(t, start)
	counted := repeat(t, "count in a volume", func(n int) error { return u.count(counterPort, n) })
	mirrored := repeat(t, "count in a mirror", func(n int) error { return u.count(mirrorPort, n) })
	written := repeat(t, "change the state", u.write)

	runs := map[string]string{"n1": from, "n2": from, "n3": from}
	step := func(node, version string) {
		t.Helper()
		began := time.Now()
		if runs[node] != version {
			u.install(node, version)
		}
		u.restart(t, node)
		u.awaitVersion(t, node, version)
		runs[node] = version
		t.Logf("%s was restarted in %.1f s, with %s; %s leads", node, time.Since(began).Seconds(), version, u.leader(t, "n1"))
		open.mustWork(t, node+" was restarted")
		for commandLine, daemon := range map[string]string{from: to, to: from} {
			if i := slices.IndexFunc(u.managers(), func(n string) bool { return runs[n] == daemon }); i >= 0 {
				u.commands(t, commandLine, u.managers()[i])
			}
		}
		if diff := cmp.Diff(before, u.untouched(t)); diff != "" {
			t.Fatalf("once %s was restarted with %s (-before +after):\n%s", node, version, diff)
		}
	}
	leader := u.leader(t, "n1")
	for _, node := range u.names(leader) {
		step(node, to)
	}
	step(leader, from) // now a changed manager leads the last unchanged one
	step(leader, to)
	u.awaitDoors(t, to)

	counts = map[counterAt]int{counterPort: counted(), mirrorPort: mirrored()}
	t.Logf("counted to %v, and changed the state %d times", counts, written())
	return counts
}

// awaitDoors waits until the front door's tasks run a version.
func (u *upgrading) awaitDoors(t *testing.T, version string) {
	t.Helper()
	await(t, patience, "the front door has the version "+version, func() error {
		tasks, err := list[api.TaskEntry](t.Context(), u.cluster, "n1", "service", "ps", api.DoorServiceName)
		for _, task := range tasks {
			if task.Status.State == api.TaskRunning && task.Spec.Image != api.DoorImage(version) {
				err = fmt.Errorf("%s runs %s", task.NodeName, task.Spec.Image)
			}
		}
		return err
	})
	u.settle(t)
}

// commands deploys a change of one service, and scales another up and down. It uses the command line of a version.
func (u *upgrading) commands(t *testing.T, version, manager string) {
	t.Helper()
	run := func(args ...string) {
		t.Helper()
		if out, err := u.by(t, version, manager, args...); err != nil || strings.Contains(out, "older version") {
			t.Fatalf("orch %s of %s, on %s: %v\n%s", strings.Join(args, " "), version, manager, err, out)
		}
	}
	step := strconv.FormatInt(time.Now().UnixNano(), 10)
	t.Cleanup(u.Setenv("STEP", step))
	run("deploy", "--strict", "-c", composeFile(upgrade), upgrade)
	for _, task := range u.mustServe(t, "upgrade_step") {
		env, err := get[[]string](u.inside(t, task).http(requestTime), "http://127.0.0.1:8080/environment")
		if err != nil || !slices.Contains(env, "STEP="+step) {
			t.Errorf("the environment after the deploy is %q, want STEP=%s: %v", env, step, err)
		}
	}
	run("service", "scale", "upgrade_web=4")
	if tasks := u.mustServe(t, "upgrade_web"); len(tasks) != 4 {
		t.Errorf("%d tasks serve after a scale to 4", len(tasks))
	}
	u.knowPassword(t)
	run("service", "scale", "upgrade_web=3")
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

// write stores n as a label through one manager and reads it through the next.
func (u *upgrading) write(n int) error {
	if _, err := u.byAny(n, "node", "update", "n1", "--label-add", "writes="+strconv.Itoa(n)); err != nil {
		return err
	}
	out, err := u.byAny(n+1, "node", "inspect", "n1")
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
