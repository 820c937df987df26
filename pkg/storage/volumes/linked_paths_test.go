package volumes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orch-dev/orch/pkg/api"
)

func TestServersDoNotMeetThroughALink(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "nas"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("nas", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	server := func(name, path string) api.ServiceSpec {
		mount := api.Mount{Type: api.MountBind, Source: filepath.Join(dir, path), Target: "/var/lib/mysql"}
		return api.ServiceSpec{Name: name, Replicas: 1, Task: api.TaskSpec{Image: "mysql", Mounts: []api.Mount{mount}}}
	}
	snap := (&api.Snapshot{}).With([]api.Change{{Service: &api.Service{ID: "a", Spec: server("a", "nas/db")}}})
	for _, tt := range []struct {
		name, path string
		refused    bool
	}{
		{"b", "link/db", true},
		{"b", "link/other", false},
		{"b", "nas/db", false}, // package database judges that
		{"a", "link/db", false},
	} {
		servers, paths := boundServers(snap, &api.DeployRequest{Services: []api.ServiceSpec{server(tt.name, tt.path)}}), &api.Paths{}
		for _, s := range servers {
			paths.Paths = append(paths.Paths, s.path)
		}
		resolved, err := newPathFinder().resolvePaths(t.Context(), paths)
		if err != nil {
			t.Fatal(err)
		}
		if err := judgeLinks(servers, resolved.Paths, "n1"); (err != nil) != tt.refused {
			t.Errorf("%s on %s: %v", tt.name, tt.path, err)
		}
	}
}
