package backups

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReadersNeedNoDump(t *testing.T) {
	c := newCluster(t, `
services:
  db: {image: db, volumes: ["data:/data"]}
  web: {image: web, volumes: ["data:/data:ro"], deploy: {mode: global}}
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
`)
	list, err := newCatalog(c.snap()).statuses(c.now)
	c.must(err)
	idle := map[string]bool{}
	for _, s := range list {
		idle[s.hostname] = s.idle
	}
	if diff := cmp.Diff(map[string]bool{"n1": false, "n2": true, "n3": true}, idle); diff != "" {
		t.Errorf("the copies without backups (-want +got):\n%s", diff)
	}
}
