package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
)

// buildOnNodes deploys the sourceTree in dir from a machine without a Docker Engine. It calls deployed after
// each deploy.
func (c *cluster) buildOnNodes(t *testing.T, dir string, deployed func()) {
	t.Helper()
	const hideEngine = `mount --bind /dev/null /var/run/docker.sock && exec "$@"`
	laptop := func(user string, args ...string) (string, error) {
		command := []string{"unshare", "--mount", "sh", "-c", hideEngine, "sh",
			"env", "-C", dir, "-u", "ORCH_HOST", "-u", "DOCKER_HOST", "HOME=" + t.TempDir(), "ORCH_ACCESS=" + user, c.orch}
		out, err := c.Exec(t.Context(), lab.ClientName, append(command, args...)...)
		return string(out), err
	}
	admin, deployer := filepath.Join(t.TempDir(), "admin"), filepath.Join(t.TempDir(), "deployer")
	c.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", admin)
	c.run(t, "n1", "user", "add", "ci", "--role", "deployer", "--stack", "built", "--output", deployer)

	for node, args := range map[string][]string{"n1": {"deploy", "built"}, "n2": {"deploy", "--build-on", "n2", "built"}} {
		if err := os.WriteFile(filepath.Join(dir, "greeting"), []byte("from "+node), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := laptop(admin, args...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		deployed()
		says(t, out, []string{"built on node " + node, "built_web: updated"})
		for _, task := range c.mustServe(t, "built_web") {
			copied := filepath.Join(t.TempDir(), "greeting")
			c.run(t, "n1", "cp", string(task.ID)+":/greeting", copied)
			if got, err := os.ReadFile(copied); string(got) != "from "+node {
				t.Errorf("built on %s: the task on %s has %q, %v", node, task.NodeName, got, err)
			}
		}
	}
	out, err := laptop(deployer, "deploy", "built")
	if err == nil {
		t.Fatalf("a deployer has built on a node:\n%s", out)
	}
	says(t, out+err.Error(), []string{"only admins may build on a node"})
}
