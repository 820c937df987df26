package volumes

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/database"
)

func TestPlaceFiles(t *testing.T) {
	root := t.TempDir()
	for _, step := range []error{
		os.MkdirAll(root+"/data/new", 0o700),
		os.WriteFile(root+"/data/new/.gitkeep", nil, 0o600),
		os.WriteFile(root+"/data/PG_VERSION", []byte("17"), 0o600),
		os.Symlink("data", root+"/link"),
	} {
		if step != nil {
			t.Fatal(step)
		}
	}
	volumePath := func(_ context.Context, name string) (string, error) {
		if name != "data" {
			return "", api.Errorf(api.CodeNotFound, "no such volume")
		}
		return filepath.Join(root, name), nil
	}
	finder := placeFinder{volumePath, make(chan struct{}, 1)}
	for place, want := range map[database.Place]bool{
		{Volume: "data"}: true, {Volume: "data", Path: "new"}: false, {Volume: "data", Path: "missing"}: false, {Volume: "other"}: false,
		{Path: root + "/data"}: true, {Path: root + "/link"}: true, {Path: root + "/data/new"}: false, {Path: root + "/missing/data"}: false,
	} {
		if got, err := finder.placeFiles(t.Context(), &place); err != nil || got.HasFiles != want {
			t.Errorf("%v: %+v, %v", place, got, err)
		}
	}
	if got, err := finder.placeFiles(t.Context(), &database.Place{Volume: "nfs", Shared: true}); err == nil {
		t.Errorf("a volume on a file server: %+v", got)
	}
}

func TestNamesakes(t *testing.T) {
	mounting := func(name string) api.ServiceSpec {
		return api.ServiceSpec{Task: api.TaskSpec{Mounts: []api.Mount{{Type: api.MountVolume, Source: name}}}}
	}
	snap := (&api.Snapshot{}).With([]api.Change{
		{Node: &api.Node{ID: "n1", Info: api.NodeInfo{Volumes: []string{"back_rows", "lent_rows", "live_rows", "old_files", "old_rows"}}}},
		{Service: &api.Service{ID: "live", Stack: "live", Spec: mounting("lent_rows")}},
	})
	for stack, want := range map[string][]string{"new": {"back_rows", "old_rows"}, "back": nil, "live": nil} {
		var got []string
		for _, n := range namesakes(snap, &api.DeployRequest{Stack: stack, Services: []api.ServiceSpec{mounting(stack + "_rows")}}) {
			got = append(got, n.volume)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", stack, diff)
		}
	}
	made := func(node, stack string) api.Answer[api.MadeVolumes] {
		return api.Answer[api.MadeVolumes]{Hostname: node, Answer: &api.MadeVolumes{Volumes: []api.MadeVolume{{Name: "old_big_rows", Stack: stack}}}}
	}
	answers := []api.Answer[api.MadeVolumes]{made("n1", "old"), made("n2", "old_big"), made("n3", ""), {Hostname: "n4"}}
	if diff := cmp.Diff([]string{"n2"}, namesake{"old_big_rows", "old_big", "rows"}.holders(answers)); diff != "" {
		t.Errorf("holders (-want +got):\n%s", diff)
	}
}
