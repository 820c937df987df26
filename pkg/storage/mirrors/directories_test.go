package mirrors

import (
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestWhichMirrorsSyncDirectories(t *testing.T) {
	w := newWorld(t, "data")
	for _, c := range []struct {
		image, target   string
		selfFlush, want bool
	}{
		{"mariadb:11", "/var/lib/mysql", true, true},
		{"postgres:17", "/var/lib/postgresql/data", true, false},
		{"registry.example.com/shop/db", "/var/lib/mysql", true, true},
		{"mariadb:11", "/var/lib/mysql", false, false}, // each write waits anyway
		{"bitnami/mariadb", "/bitnami/mariadb", true, true},
		{"wordpress:7", "/var/www/html", true, false},
	} {
		svc, m := *w.snap.Services["db"], w.mirror("data")
		svc.Spec.Task.Image, svc.Spec.Task.Mounts = c.image, []api.Mount{{Type: api.MountVolume, Source: "data", Target: c.target}}
		next := *m
		next.SelfFlush = c.selfFlush
		w.commit([]api.Change{{Service: &svc}}, nil)
		w.commit(api.Mirrors.Put(w.snap, "data", &next))
		w.lead()
		if got := syncsDirectories(w.snap, "data"); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// A mirror without services is mounted too, and the next deploy does not mount it again.
func TestSyncedDirectoriesOutlastTheStack(t *testing.T) {
	w := newWorld(t, "data")
	svc, m := *w.snap.Services["db"], *w.mirror("data")
	svc.Spec.Task.Image, svc.Spec.Task.Mounts = "mariadb:11", []api.Mount{{Type: api.MountVolume, Source: "data", Target: "/var/lib/mysql"}}
	m.SelfFlush, m.Mounted.SelfFlush = true, true
	w.commit([]api.Change{{Service: &svc}}, nil)
	w.commit(api.Mirrors.Put(w.snap, "data", &m))
	w.lead()

	w.commit([]api.Change{{Service: w.snap.Services["db"], Delete: true}, {Task: w.snap.Tasks["task"], Delete: true}}, nil)
	w.set(down, "a")
	if !syncsDirectories(w.snap, "data") {
		t.Error("the new primary mounts the database's files without synced directories")
	}

	w.commit(api.Mirrors.Delete(w.snap, "data"), nil)
	w.lead()
	if syncsDirectories(w.snap, "data") {
		t.Error("the record has outlasted its mirror")
	}
}
