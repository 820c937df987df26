package e2e

import (
	"net/url"
	"os"
	"path/filepath"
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
		if got, err := get[int](d.outside().http(requestTime), "http://"+d.addr("n1", port)+"/note"); got != 4711 {
			t.Errorf("port %d: after the drain, the note is %d (%v)", port, got, err)
		}
	}
}
