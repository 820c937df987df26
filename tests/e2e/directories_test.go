package e2e

import (
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/orch-dev/orch/pkg/lab"
)

// A compose file with ./data runs unchanged, also with another user than root, and its tasks wait for their data. The lab's nodes have one file system, so
// only orch's records keep the tasks on their node.
func TestDirectories(t *testing.T) {
	t.Parallel()
	image := importDatabase(t, "directories", "/var/lib/postgresql/data")
	d := &desk{cluster: newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC}), dir: t.TempDir(), env: []string{"IMAGE=" + image}}
	const file = `
services:
  app: {image: $IMAGE, user: "1001", ports: ["8080:8080"], environment: [DATA=/app/note], volumes: ["./data:/app"], tmpfs: [/var/lib/postgresql/data], deploy: {update_config: {monitor: 0s}}}
  reader: {image: $IMAGE, user: "1001", volumes: ["./data:/app:ro"], tmpfs: [/var/lib/postgresql/data]}
  db: {image: $IMAGE, ports: ["8081:8080"]}
`
	write := func() { mustDo(t, os.WriteFile(filepath.Join(d.dir, "compose.yaml"), []byte(file), 0o644)) }
	deploy := func(words ...string) {
		d.do(t, words, "deploy", "--accept", "public:shop_app", "--accept", "public:shop_db", "shop")
	}
	write()
	data := filepath.Join(d.dir, "data")
	d.do(t, nil, "node", "update", "--availability", "pause", "n1")
	d.do(t, []string{data + " on n2: shop_app starts with an empty one"}, "deploy", "--plan", "shop")
	deploy()
	for _, port := range []int{8080, 8081} {
		res, err := d.outside().http(requestTime).PostForm("http://"+d.addr("n1", port)+"/note", url.Values{"text": {"4711"}})
		mustDo(t, err)
		mustDo(t, res.Body.Close())
	}
	if note, err := os.ReadFile(filepath.Join(data, "note")); string(note) != "4711" {
		t.Fatalf("the directory has the note %q (%v)", note, err)
	}

	d.dir = t.TempDir()
	write()
	deploy("shop_app: unchanged")

	d.do(t, nil, "node", "activate", "n1")
	d.awaitOutput(t, "anonymous volume /var/lib/postgresql/data", "risks", "shop")
	warnings, _ := d.try(t, "node", "drain", "--plan", "n2")
	for _, want := range []string{"shop_app.1 can run only on n2, which has the data in " + data, "shop_db.1 can run only on n2, which has the database in the anonymous volume"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("the plan of the drain lacks %q:\n%s", want, warnings)
		}
	}
	d.do(t, nil, "node", "drain", "--detach", "n2")
	d.awaitOutput(t, "it waits for the data in "+data+", which is on n2: run `orch node activate n2`", "why", "shop_reader.1")
	d.do(t, nil, "node", "activate", "n2")
	deploy()
	for _, port := range []int{8080, 8081} {
		d.hasNote(t, port, 4711)
	}
}

// Nested directories and a single file go into named volumes with their content. From Docker 26 on they are subpaths of one
// volume: see `make test-engines`.
func TestNestedDirs(t *testing.T) {
	t.Parallel()
	image := importDatabase(t, "nested", "/var/lib/postgresql/data")
	dir, err := os.MkdirTemp("/var/tmp", "orch-e2e-") // tests/engines has its TMPDIR in /run, where no data is expected
	mustDo(t, err)
	t.Cleanup(func() { mustDo(t, os.RemoveAll(dir)) })
	d := &desk{cluster: newCluster(t, lab.Options{Nodes: 2, Managers: 1, Datapath: lab.DatapathTC}), dir: dir, env: []string{"IMAGE=" + image}}
	const file = `
x-app: &app {image: $IMAGE, tmpfs: [/var/lib/postgresql/data], stop_grace_period: 1s, deploy: {update_config: {monitor: 0s}}}
services:
  inner: {<<: *app, ports: ["8080:8080"], environment: [DATA=/app/note], volumes: ["./data/inner:/app"]}
  logger: {<<: *app, ports: ["8081:8080"], environment: [DATA=/logs/note], volumes: ["./data/logs:/logs"]}
  outer: {<<: *app, ports: ["8082:8080"], environment: [DATA=/app/inner/note], volumes: ["./data:/app"]}
  reader: {<<: *app, ports: ["8083:8080"], environment: [DATA=/app/logs/note], volumes: ["./data:/app:ro"]}
`
	mustDo(t, os.WriteFile(filepath.Join(d.dir, "compose.yaml"), []byte(file), 0o644))
	deploy := []string{"deploy", "shop", "-c", "compose.yaml"}
	for _, service := range []string{"inner", "logger", "outer", "reader"} {
		deploy = append(deploy, "--accept", "public:shop_"+service)
	}
	shares := func(writer, reader, note int) {
		t.Helper()
		res, err := d.outside().http(requestTime).PostForm("http://"+d.addr("n1", writer)+"/note", url.Values{"text": {strconv.Itoa(note)}})
		mustDo(t, err)
		mustDo(t, res.Body.Close())
		d.hasNote(t, reader, note)
	}
	d.do(t, nil, deploy...)
	shares(8080, 8082, 1)
	shares(8081, 8083, 2)

	d.do(t, nil, "volume", "store", "create", "files", t.TempDir())
	safe := d.do(t, []string{"backup:"}, "risks", "shop", "--compose")
	mustDo(t, os.WriteFile(filepath.Join(d.dir, "safe.yaml"), []byte(safe), 0o644))
	d.do(t, nil, append(deploy, "-c", "safe.yaml")...)
	mustDo(t, os.RemoveAll(filepath.Join(d.dir, "data")))
	d.hasNote(t, 8080, 1)
	d.hasNote(t, 8081, 2)
	shares(8080, 8082, 3)
	shares(8081, 8083, 4)
}

func (d *desk) hasNote(t *testing.T, port, want int) {
	t.Helper()
	if got, err := get[int](d.outside().http(requestTime), "http://"+d.addr("n1", port)+"/note"); got != want {
		t.Errorf("port %d has the note %d (%v), want %d", port, got, err, want)
	}
}
