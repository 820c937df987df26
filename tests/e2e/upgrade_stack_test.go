package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

const (
	upgrade     = "upgrade" // the stack
	upgradeHost = "shop.example.com"
	password    = "correct horse battery staple"

	webPort               = 8080
	counterPort counterAt = 8081
	mirrorPort  counterAt = 8082
)

// upgrading is a lab whose nodes change their version, while they run testdata/upgrade.yaml.
type upgrading struct {
	*cluster
	programs map[string]string // by version
	replace  func(node, program string)
}

// newUpgrading starts a lab with a released version, which deploys the stack.
func newUpgrading(t *testing.T, commit string, nodes int) *upgrading {
	t.Helper()
	needMirrors(t)
	u := &upgrading{programs: map[string]string{commit: filepath.Join(t.TempDir(), "orch"), thisVersion: orchProgram}}
	buildReleased(t, commit, u.programs[commit])
	u.cluster, u.replace = newUpgradable(t, lab.Options{Datapath: lab.DatapathTC, Nodes: nodes, Managers: 3, Binary: u.programs[commit]})
	// A busy machine may start a daemon or write to its disk slowly. These tests are not about that.
	u.run(t, "n1", "cluster", "update", "--lease", "30s", "--election-timeout", "1s")
	for _, worker := range u.names(u.managers()...) {
		u.run(t, "n1", "node", "update", "--availability", "drain", worker)
	}
	t.Cleanup(u.Setenv("PASSWORD", password))
	t.Cleanup(u.Setenv("STEP", "0"))
	t.Cleanup(u.Setenv("JOB_IMAGE", probeImage("v1")))
	u.deploy(t, upgrade, "v1")
	u.settle(t)
	u.awaitMirrors(t, "n1", "upgrade_mirrored")
	u.awaitNames(t, upgradeHost)
	u.leaveExtra(t, u.mustServe(t, "upgrade_lone")[0])
	return u
}

// install gives a node a version, which runs from the node's next start.
func (u *upgrading) install(node, version string) { u.replace(node, u.programs[version]) }

// by runs the command line of a version on a node, and returns all its output.
func (u *upgrading) by(t *testing.T, version, node string, args ...string) (string, error) {
	t.Helper()
	out, err := u.Exec(t.Context(), node, append([]string{"sh", "-c", `"$@" 2>&1`, "sh", u.programs[version]}, args...)...)
	return string(out), err
}

// awaitVersion waits until a node reports a version, and the cluster has settled.
func (u *upgrading) awaitVersion(t *testing.T, node, version string) {
	t.Helper()
	await(t, patience, node+" is back", func() error {
		nodes, err := u.nodes(t.Context(), "n1")
		for _, n := range nodes {
			if n.Hostname == node && n.Info.OrchVersion != version {
				err = fmt.Errorf("it runs %q", n.Info.OrchVersion)
			}
		}
		return err
	})
	u.settle(t)
}

// counterAt is the published port of a service that keeps a number in a volume.
type counterAt int

// count writes n to a counter, which must contain n-1. Each call uses the next node.
func (u *upgrading) count(at counterAt, n int) error {
	nodes := u.managers()
	node := nodes[n%len(nodes)]
	if n > 1 {
		if err := u.hasCounted(node, at, n-1); err != nil {
			return err
		}
	}
	resp, err := u.outside().http(requestTime).PostForm("http://"+u.addr(node, int(at))+"/note", url.Values{"text": {strconv.Itoa(n)}})
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// hasCounted checks the number of a counter through a node.
func (u *upgrading) hasCounted(node string, at counterAt, want int) error {
	kept, err := get[int](u.outside().http(requestTime), "http://"+u.addr(node, int(at))+"/note")
	if err == nil && kept != want {
		err = fmt.Errorf("the volume behind port %d has the count %d, want %d", at, kept, want)
	}
	return err
}

// update replaces the tasks that another version has started. They must keep their data.
func (u *upgrading) update(t *testing.T, image string, counts map[counterAt]int) {
	t.Helper()
	u.deploy(t, upgrade, image)
	u.hasExtra(t, u.mustServe(t, "upgrade_lone")[0])
	u.knowPassword(t)
	for _, node := range u.managers() {
		if id, err := u.outside().whoami(u.addr(node, webPort)); err != nil || id.Version != image {
			t.Errorf("through %s, version %q answers after the update: %v", node, id.Version, err)
		}
	}
	for at, count := range counts {
		mustDo(t, u.hasCounted("n1", at, count))
	}
}

// knowPassword checks the secret in every task that uses it.
func (u *upgrading) knowPassword(t *testing.T) {
	t.Helper()
	for _, task := range u.mustServe(t, "upgrade_web") {
		if got, err := os.ReadFile(inside(t, u.cluster, task, "/run/secrets/password")); err != nil || string(got) != password {
			t.Errorf("%s finds the password %q: %v", task.Name(), got, err)
		}
	}
}

// untouched returns what no change of version may alter: the container of each task that no command replaces, the
// states of the job's tasks, and the nodes of the mirror.
func (u *upgrading) untouched(t *testing.T) map[string]string {
	t.Helper()
	facts := map[string]string{}
	for _, service := range []string{"upgrade_web", "upgrade_counter", "upgrade_mirrored", "upgrade_lone"} {
		for _, task := range u.mustServe(t, service) {
			facts[task.Name()] = task.Status.ContainerID
		}
	}
	const job = "upgrade_job"
	u.saidWhenGone(t, job, 2, " | the work is done\n")
	tasks, err := list[api.TaskEntry](t.Context(), u.cluster, "n1", "service", "ps", job)
	mustDo(t, err)
	for _, task := range tasks {
		facts[job+" "+string(task.ID)] = fmt.Sprint(task.Status.State)
	}
	facts["the primary copy"], facts["the second copy"] = u.awaitMirrors(t, "n1", "upgrade_mirrored")
	return facts
}
