package e2e

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
)

// importDatabase returns an image of the probe that has a database's name, and keeps its note in a volume at dir.
func importDatabase(t *testing.T, tag, dir string) string {
	t.Helper()
	name := fmt.Sprintf("orch-e2e/postgres:%s-%d", tag, os.Getpid())
	image := images.Image{
		Programs: []string{probeProgram},
		Settings: []string{fmt.Sprintf("ENTRYPOINT [%q]", probeProgram), "VOLUME " + dir, "ENV DATA=" + dir + "/note"},
	}
	mustDo(t, image.Import(t.Context(), docker.Client, name))
	t.Cleanup(func() {
		if _, err := docker.ImageRemove(context.Background(), name, client.ImageRemoveOptions{Force: true}); err != nil {
			t.Error(err)
		}
	})
	return name
}

// The images of PostgreSQL 17 and 18 have their volumes at different paths. A deploy fails if that empties the database.
func TestImageLeavesData(t *testing.T) {
	t.Parallel()
	old, next := importDatabase(t, "old", "/var/lib/postgresql/data"), importDatabase(t, "next", "/var/lib/postgresql")
	d := &desk{cluster: newCluster(t, lab.Options{Nodes: 1, Managers: 1, Datapath: lab.DatapathTC}), dir: t.TempDir()}
	const file = `services: {db: {image: $IMAGE, ports: ["8080:8080"], deploy: {update_config: {monitor: 0s}}}}`
	mustDo(t, os.WriteFile(filepath.Join(d.dir, "compose.yaml"), []byte(file), 0o644))
	note := "http://" + d.addr("n1", 8080) + "/note"
	hasNote := func(after string) {
		t.Helper()
		if got, err := get[int](d.outside().http(requestTime), note); got != 4711 {
			t.Fatalf("after %s, the note is %d (%v)", after, got, err)
		}
	}
	d.env = []string{"IMAGE=" + old}
	d.do(t, nil, "deploy", "--accept", "public:shop_db", "shop")
	res, err := d.outside().http(requestTime).PostForm(note, url.Values{"text": {"4711"}})
	mustDo(t, err)
	mustDo(t, res.Body.Close())

	const lost = "has started without its data in /var/lib/postgresql/data"
	d.env = []string{"IMAGE=" + next}
	d.fail(t, []string{lost}, "deploy", "shop")
	d.env = []string{"IMAGE=" + old}
	d.do(t, nil, "deploy", "shop")
	hasNote("the old file")

	d.env = []string{"IMAGE=" + next}
	d.fail(t, []string{lost, "orch service rollback shop_db"}, "deploy", "shop")
	d.fail(t, []string{lost}, "deploy", "shop")
	d.do(t, nil, "service", "rollback", "shop_db")
	hasNote("the rollback")

	d.fail(t, []string{lost, "the whole stack is back"}, "deploy", "--atomic", "shop")
	hasNote("the return")

	d.fail(t, []string{lost, "orch restart shop_db"}, "deploy", "shop")
	d.do(t, nil, "restart", "shop_db")
	d.do(t, nil, "deploy", "shop")
}
