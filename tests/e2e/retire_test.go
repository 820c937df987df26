package e2e

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orch-dev/orch/pkg/lab"
)

const retiringStack = `
x-orch: {cluster: production}
services:
  app: {image: $IMAGE, ports: ["8080:8080"], volumes: ["data:/var/lib/postgresql/data"], deploy: {update_config: {monitor: 0s}}}
  files: {image: $IMAGE, volumes: ["./files:/app"], tmpfs: [/var/lib/postgresql/data], deploy: {update_config: {monitor: 0s}}}
volumes: {data: {}}
`

// TestRetire retires the only manager through a context that knows only it, and then the next one on its own machine.
func TestRetire(t *testing.T) {
	t.Parallel()
	image := importDatabase(t, "retire", "/var/lib/postgresql/data")
	d := &desk{cluster: newCluster(t, lab.Options{Nodes: 3, Managers: 1, Datapath: lab.DatapathTC}), dir: t.TempDir(), env: []string{"IMAGE=" + image}}
	home := t.TempDir()
	laptop := func(args ...string) (string, error) {
		out, err := d.Exec(t.Context(), lab.ClientName, append([]string{"env", "-u", "ORCH_HOST", "HOME=" + home, d.orch}, args...)...)
		t.Logf("orch %s: %v\n%s", strings.Join(args, " "), err, out)
		return string(out), err
	}
	must := func(words []string, args ...string) {
		t.Helper()
		out, err := laptop(args...)
		mustDo(t, err)
		says(t, out, words)
	}
	file := filepath.Join(home, "ada.orch")
	d.run(t, "n1", "user", "add", "ada", "--role", "admin", "--output", file)
	must(nil, "context", "create", "work", "--from", file)
	must(nil, "context", "use", "work") // the test's machine may have a daemon

	mustDo(t, os.WriteFile(filepath.Join(d.dir, "compose.yaml"), []byte(retiringStack), 0o644))
	d.fail(t, []string{"This cluster has no name yet"}, "deploy", "shop")
	must(nil, "cluster", "update", "--name", "production")
	d.do(t, nil, "node", "drain", "n2", "n3")
	d.do(t, []string{"Cluster production, through the node n1"}, "deploy", "--accept", "public:shop_app", "shop")
	res, err := d.outside().http(requestTime).PostForm("http://"+d.addr("n1", 8080)+"/note", url.Values{"text": {"4711"}})
	mustDo(t, err)
	mustDo(t, res.Body.Close())

	d.fail(t, []string{"is up", "--drain"}, "node", "rm", "n1")
	d.fail(t, []string{"no ready, active worker"}, "node", "rm", "--drain", "n1")
	d.do(t, nil, "node", "activate", "n2", "n3")
	t.Log(d.fail(t, []string{"nothing was changed", "service shop_files has"}, "node", "rm", "--drain", "n1"))
	d.do(t, []string{"1, quorum 1"}, "info")
	d.do(t, nil, "service", "rm", "shop_files")

	// Each run is interrupted a little later. The last interrupt may come after the removal.
	for limit := 200 * time.Millisecond; ; limit += limit / 2 {
		_, err := laptop("node", "rm", "--drain", "n1", "--timeout", limit.String())
		if err == nil || strings.Contains(err.Error(), `no node is called "n1"`) {
			break
		}
		if limit > patience || !strings.Contains(err.Error(), "timed out after") {
			t.Fatal(err)
		}
	}
	must([]string{"(1 managers)", "production"}, "cluster", "inspect")
	d.awaitOutput(t, "none: run orch init", "info")

	says(t, d.run(t, "n2", "node", "rm", "--drain", "self"), []string{"n3 is a manager", "n2 has left the cluster"})
	if note, err := get[int](d.outside().http(requestTime), "http://"+d.addr("n3", 8080)+"/note"); note != 4711 {
		t.Errorf("the note is %d (%v)", note, err)
	}
}
