package builds

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockertest"
)

// The classic builder's intermediate images go with their last child. The base image stays, and so does an image
// that a user had built before.
func TestRemoveBuilt(t *testing.T) {
	t.Setenv("DOCKER_BUILDKIT", "0")
	e, ctx := newBuilder(t, ""), t.Context()
	name := strings.Replace(testImage, "docker-", "claimed-", 1)
	build := func(version string) *api.BuiltImage {
		t.Helper()
		b := &api.ImageBuild{Name: name, Tags: []string{name + version}, Context: dockertest.Tree(t, nil), Inline: "FROM " + testImage + "\nENV STEP=claimed\nENV VERSION=" + version}
		before, err := e.images.Existing(ctx)
		if err != nil {
			t.Fatal(err)
		}
		id, err := e.Build(ctx, b, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { removeImage(e, id) })
		built, err := e.images.DescribeBuild(ctx, id, append(b.Tags, name), before)
		if err != nil {
			t.Fatal(err)
		}
		return built
	}
	removeAll := func(builds ...*api.BuiltImage) (removed []string) {
		t.Helper()
		for _, built := range builds {
			if err := e.images.ClaimBuild(ctx, built); err != nil {
				t.Fatal(err)
			}
		}
		list, err := e.images.Inventory(ctx, nil, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		for _, image := range list.Images {
			if image.Removable {
				if err := e.images.Remove(ctx, image.ID); err != nil {
					t.Fatal(err)
				}
				removed = append(removed, image.Name)
			}
		}
		return removed
	}
	first, second := build("a"), build("b")
	if removed := removeAll(build("b")); removed != nil {
		t.Errorf("a build that added nothing removes %v", removed)
	}
	if removed := removeAll(first, second); len(removed) != 2 {
		t.Errorf("removed are %v", removed)
	}
	var left []string
	for _, ref := range append(first.Added, second.ID, testImage) {
		if _, err := e.images.ByID(ctx, ref); err == nil {
			left = append(left, ref)
		}
	}
	if diff := cmp.Diff([]string{testImage}, left); diff != "" || len(first.Added) != 2 {
		t.Errorf("the first build added %v; left are (-want +got):\n%s", first.Added, diff)
	}
}
