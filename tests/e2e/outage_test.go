package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// The ports of testdata/outage.
const (
	siteWebPort  = 18470
	siteNextPort = 18471
	siteMailPort = 18472
)

// TestOutage ships fixes and rolls back while something is broken. Each part begins with the file's defaults.
func TestOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Managers: 1})
	for _, part := range []userCase{
		{"rollbacks", testTwoRollbacks},
		{"ports", testRollbackOfPorts},
		{"failed deploy", testRestOfFailedDeploy},
		{"database down", testFixPassesDatabase},
		{"repair", testRepair},
		{"exited server", testExitedServer},
		{"paused update", testScaleBesidePause},
		{"scale-down", testSpreadAfterScaleDown},
		{"closed overlay", testDeployWithClosedOverlay},
		{"node down", testFixWithNodeDown},
	} {
		passed := t.Run(part.name, func(t *testing.T) {
			d := &desk{cluster: c, dir: t.TempDir(), env: []string{"IMAGE=" + probeImage("v1")}}
			if err := os.CopyFS(d.dir, os.DirFS(filepath.Join("testdata", "outage"))); err != nil {
				t.Fatal(err)
			}
			d.do(t, nil, "deploy", "site")
			part.run(t, d)
		})
		if !passed {
			return
		}
	}
}

// set changes variables of the file.
func (d *desk) set(variables ...string) { d.env = append(d.env, variables...) }

// answersWith checks the version of each response on a port.
func (d *desk) answersWith(t *testing.T, port int, version string) {
	t.Helper()
	for range 20 {
		if who, err := d.outside().whoami(d.addr("n1", port)); err != nil || who.Version != version {
			t.Fatalf("port %d answers with %+v, %v; want version %s", port, who, err, version)
		}
	}
}

func (d *desk) signal(t *testing.T, task api.TaskEntry, signal string) {
	t.Helper()
	if _, err := d.engine.ContainerKill(t.Context(), task.Status.ContainerID, client.ContainerKillOptions{Signal: signal}); err != nil {
		t.Fatal(err)
	}
}

func saysNot(t *testing.T, out string, words ...string) {
	t.Helper()
	for _, word := range words {
		if strings.Contains(out, word) {
			t.Errorf("the output has %q:\n%s", word, out)
		}
	}
}

func testTwoRollbacks(t *testing.T, d *desk) {
	d.set("WEB=2", "MAIL=2")
	d.do(t, nil, "deploy", "site")
	d.do(t, []string{"environment.VERSION: changed", "nothing was changed"}, "service", "rollback", "--plan", "site_web")
	d.do(t, []string{"environment.VERSION: changed"}, "service", "rollback", "site_web")
	d.do(t, []string{"returning to release 1"}, "stack", "rollback", "site")
	d.fail(t, []string{"undone already"}, "service", "rollback", "site_mail")
	d.answersWith(t, siteWebPort, "1")
	d.answersWith(t, siteMailPort, "1")
}

func testRollbackOfPorts(t *testing.T, d *desk) {
	d.set("WEB=2")
	d.do(t, nil, "deploy", "site")
	d.set(fmt.Sprint("PORT=", siteNextPort))
	d.do(t, nil, "deploy", "site")
	d.do(t, []string{"ports: 18471:8080/tcp -> 18470:8080/tcp"}, "service", "rollback", "site_web")
	d.answersWith(t, siteWebPort, "2")
	d.do(t, nil, "service", "rollback", "site_web")
	d.answersWith(t, siteWebPort, "1")
}

func testRestOfFailedDeploy(t *testing.T, d *desk) {
	d.set("DB_COMMAND=job /missing", "WEB=2")
	d.fail(t, []string{"`orch stack rollback site`"}, "deploy", "site")
	d.do(t, []string{"service site_web: its update is paused"}, "service", "rollback", "site_db")
	d.cluster.awaitOutput(t, "n1", []string{"a dependency was rolled back: site_db"}, "service", "ls", "--no-trunc")
	d.answersWith(t, siteWebPort, "1")
}

func testFixPassesDatabase(t *testing.T, d *desk) {
	d.set("DB_COMMAND=job /missing")
	d.fail(t, nil, "deploy", "site")
	d.fail(t, []string{"`orch service update --no-deps site_web`"}, "service", "update", "--timeout", "8s", "--env-add", "VERSION=2", "site_web")
	d.answersWith(t, siteWebPort, "1")
	d.do(t, []string{"does not wait for site_db"}, "service", "update", "--no-deps", "site_web")
	d.answersWith(t, siteWebPort, "2")
	d.do(t, nil, "restart", "site_web.2")
	d.fail(t, []string{"waits for site_db"}, "restart", "--timeout", "5s", "site_web")
}

func testRepair(t *testing.T, d *desk) {
	d.set("NEEDS=db:8080")
	d.do(t, nil, "deploy", "site")
	d.set("DB_COMMAND=job /missing")
	d.fail(t, nil, "deploy", "site")
	for _, task := range d.mustServe(t, "site_web") {
		d.signal(t, task, "KILL")
	}
	d.cluster.awaitOutput(t, "n1", []string{"3 exits in a row"}, "why", "site_web")
	d.set("DB_COMMAND=serve")
	d.do(t, nil, "deploy", "site")
	d.answersWith(t, siteWebPort, "1")
}

func testExitedServer(t *testing.T, d *desk) {
	d.signal(t, d.mustServe(t, "site_mail")[0], "TERM")
	d.cluster.awaitOutput(t, "n1", []string{"exited with 0"}, "service", "ls", "--no-trunc")
	d.awaitMetric(t, "n1", `orch_service_wanted_tasks{service="site_mail",stack="site"} 1`)
	saysNot(t, d.do(t, []string{"`orch restart site_mail`"}, "deploy", "site"), "everything runs", "site_mail answers")
	d.do(t, []string{"everything runs"}, "restart", "site_mail")
}

func testScaleBesidePause(t *testing.T, d *desk) {
	d.set("WEB=2", "DELAY=1h")
	d.do(t, nil, "deploy", "--detach", "site")
	d.do(t, nil, "service", "pause", "site_web")
	d.do(t, []string{"`orch service resume site_web`"}, "service", "scale", "site_web=5")
	d.set("REPLICAS=4", "DELAY=0s")
	words := []string{"resumes the paused update", "reverts --replicas 5"}
	d.do(t, words, "deploy", "--plan", "site")
	d.do(t, words, "deploy", "site")
	d.answersWith(t, siteWebPort, "2")
}

func testSpreadAfterScaleDown(t *testing.T, d *desk) {
	d.do(t, nil, "node", "drain", "n3")
	d.do(t, nil, "node", "update", "--availability", "pause", "n2")
	d.do(t, nil, "service", "scale", "site_web=0")
	d.do(t, nil, "service", "scale", "site_web=4")
	d.do(t, nil, "node", "activate", "n2")
	d.do(t, nil, "rebalance")
	d.do(t, []string{"to spread the replicas"}, "service", "update", "--plan", "--replicas", "2", "site_web")
	d.do(t, nil, "service", "scale", "site_web=2")
	await(t, patience, "the two replicas are spread", func() error {
		tasks, err := d.serving(t.Context(), "n1", "site_web")
		if err != nil || len(tasks) != 2 || tasks[0].NodeID == tasks[1].NodeID {
			return fmt.Errorf("these serve: %v; the error: %w", taskIDs(tasks), err)
		}
		return nil
	})
	d.do(t, nil, "node", "activate", "n3")
}

func testDeployWithClosedOverlay(t *testing.T, d *desk) {
	nft := func(script string) {
		if out, err := exec.Command("ip", "netns", "exec", d.NamespaceName("sw"), "nft", script).CombinedOutput(); err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}
	nft("table bridge faults { chain forward { type filter hook forward priority 0; oifname n2 udp dport 4789 drop; }; }")
	d.cluster.awaitOutput(t, "n1", []string{"has a bad path"}, "top", "--no-stream")
	saysNot(t, d.do(t, []string{"`orch doctor` says what to do"}, "deploy", "site"), "everything runs", "on every node")
	nft("delete table bridge faults")
	d.awaitNoProblem(t, api.ProblemPathBroken)
}

// testFixWithNodeDown fills the cluster: a node has room for two tasks, and n1 has the database.
func testFixWithNodeDown(t *testing.T, d *desk) {
	d.set(fmt.Sprintf("CPUS=%.1f", 0.4*float64(runtime.NumCPU())), "PER_NODE=1")
	d.do(t, nil, "deploy", "site")
	if err := d.Kill(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	d.cluster.awaitOutput(t, "n1", []string{"no suitable node"}, "why", "site_web")
	d.set("WEB=2")
	out := d.fail(t, []string{"site_web: 2 of 3 run", "runs in site_db, site_mail and site_web"}, "deploy", "site")
	d.do(t, []string{"incomplete"}, "stack", "history", "site")
	saysNot(t, out, "everything runs")
	d.answersWith(t, siteWebPort, "2")
	saysNot(t, d.do(t, []string{"node n3 has a problem"}, "restart", "site_mail"), "on every node")

	d.do(t, nil, "service", "update", "--detach", "--replicas-max-per-node", "0", "--replicas", "5", "site_web")
	for range 2 { // the second start has a delay
		crashed := d.mustServe(t, "site_db")[0]
		d.signal(t, crashed, "KILL")
		await(t, patience, "the database runs again", func() error {
			tasks, err := d.serving(t.Context(), "n1", "site_db")
			if err != nil || len(tasks) == 0 || slices.Contains(taskIDs(tasks), crashed.ID) {
				return fmt.Errorf("these serve: %v; the error: %w", taskIDs(tasks), err)
			}
			return nil
		})
	}
}
