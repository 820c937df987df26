package images

import (
	"context"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
)

// removable returns the names of the images that a store would remove, with their ages in whole hours.
func removable(t *testing.T, e *Store, now time.Time, needed ...string) map[string]int {
	t.Helper()
	list, err := e.Inventory(t.Context(), needed, now)
	if err != nil {
		t.Fatal(err)
	}
	hours := make(map[string]int)
	for _, image := range list.Images {
		if image.Removable {
			hours[image.Name] = int(image.Unused.Hours())
		}
	}
	return hours
}

// A copy is removed, but not while the cluster, a user's tag or a container needs it. A user's image is never removed.
func TestRemoveCopy(t *testing.T) {
	e, ctx, now := newStore(t, "", t.TempDir()), t.Context(), time.Now()
	tag := strings.Replace(testImage, "docker-", "claimed-", 1)
	id := loadLayers(t, e, tag, []imagetar.File{{Name: "name", Mode: 0o644, Data: []byte(tag)}})
	from := readElsewhere(t, e, id)
	copyIt := func() (local string) {
		t.Helper()
		if err := e.ImportImage(ctx, id, tag, from, func(int64, int64) {}); err != nil {
			t.Fatal(err)
		}
		image, _ := e.ByID(ctx, id)
		return image.ID
	}
	local := copyIt()
	stays := func(why string) {
		t.Helper()
		got, err := removable(t, e, now), e.Remove(ctx, local)
		if len(got) > 0 || api.CodeOf(err) != api.CodeConflict || !hasImage(t, e, tag) {
			t.Fatalf("%s: removable are %v, and the removal returns %v", why, got, err)
		}
	}
	stays("it was there before")

	removeImage(e, id)
	local = copyIt()
	if _, err := e.cli().ImageTag(ctx, client.ImageTagOptions{Source: tag, Target: tag + "-mine"}); err != nil {
		t.Fatal(err)
	}
	stays("a user has tagged it")
	e.cli().ImageRemove(ctx, tag+"-mine", client.ImageRemoveOptions{})

	c, err := e.cli().ContainerCreate(ctx, client.ContainerCreateOptions{Config: &container.Config{Image: tag, Cmd: []string{"/none"}}})
	if err != nil {
		t.Fatal(err)
	}
	removeContainer := func() { e.cli().ContainerRemove(context.Background(), c.ID, client.ContainerRemoveOptions{}) }
	t.Cleanup(removeContainer)
	stays("it has a container")
	removeContainer()

	got := []map[string]int{removable(t, e, now.Add(90*time.Minute)), removable(t, e, now.Add(5*time.Hour), id), removable(t, e, now.Add(450*time.Minute))}
	if diff := cmp.Diff([]map[string]int{{tag: 1}, {}, {tag: 2}}, got); diff != "" {
		t.Errorf("unused, needed, unused again (-want +got):\n%s", diff)
	}
	if err := e.Remove(ctx, local); err != nil || hasImage(t, e, id) {
		t.Errorf("the image is not removed: %v", err)
	}
	for _, record := range []string{e.claimFile(local), e.copyFile(tag)} {
		if _, err := os.Stat(record); err == nil {
			t.Errorf("%s is left", record)
		}
	}
}

func TestRemovePulled(t *testing.T) {
	e, ctx := newStore(t, "", t.TempDir()), t.Context()
	repository := newRegistry(t, servedFile(t, testImage)) + "/hello"
	name := repository + ":1"
	status, err := e.ImageStatus(ctx, &api.ImageStatusRequest{Image: name})
	if err != nil {
		t.Fatal(err)
	}
	byDigest := repository + "@" + status.Digest
	t.Cleanup(func() { removeImage(e, byDigest) })
	if err := e.Ensure(ctx, &api.TaskSpec{Image: name, Pin: api.ImagePin{Digest: status.Digest}}); err != nil {
		t.Fatal(err)
	}
	list, err := e.Inventory(ctx, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, image := range []string{name, repository + "-promoted:1"} {
		spec := &api.TaskSpec{Image: image, Pin: api.ImagePin{Digest: status.Digest}}
		_, err := e.Local(ctx, spec)
		if isListed := list.Find(spec.NamedPin().Keys()) != nil; isListed != (err == nil) {
			t.Errorf("%s is listed: %t, but a task gets: %v", image, isListed, err)
		}
	}
	own := slices.DeleteFunc(list.Images, func(i api.NodeImage) bool { return !i.Removable })
	if len(own) != 1 || own[0].Name != repository || !slices.Contains(own[0].Keys, status.Digest) {
		t.Fatalf("removable are %+v", own)
	}
	if err := e.Remove(ctx, own[0].ID); err != nil || hasImage(t, e, own[0].ID) {
		t.Errorf("the image is not removed: %v", err)
	}
}

// A pulled image is found by its digest after its tag has moved, also without its registry.
func TestPulledOutlivesItsTag(t *testing.T) {
	for _, puller := range []string{"orch", "a user"} {
		e, ctx := newStore(t, "", t.TempDir()), t.Context()
		serve := servedFile(t, testImage+puller)
		var off atomic.Bool
		name := newRegistry(t, func(w http.ResponseWriter, r *http.Request) {
			if off.Load() {
				http.NotFound(w, r)
				return
			}
			serve(w, r)
		}) + "/hello:1"
		status, err := e.ImageStatus(ctx, &api.ImageStatusRequest{Image: name})
		if err == nil && puller != "orch" {
			err = e.pull(ctx, name, nil)
		}
		spec := &api.TaskSpec{Image: name, Pin: api.ImagePin{Digest: status.Digest}}
		if err == nil {
			err = e.Ensure(ctx, spec)
		}
		if err != nil {
			t.Fatal(err)
		}
		local, err := e.pinned(ctx, spec)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { removeImage(e, local) })
		off.Store(true)
		loadLayers(t, e, name, []imagetar.File{{Name: "next", Mode: 0o644, Data: []byte(name)}})
		if got, err := e.Local(ctx, spec); err != nil || got != local {
			t.Errorf("pulled by %s, the image is %q, %v; want %s", puller, got, err, local)
		}
	}
}
