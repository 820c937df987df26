package images

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
)

// enginesVariable lists the sockets of more engines, separated by commas. tests/engines
// starts them.
const enginesVariable = "ORCH_TEST_ENGINES"

// onNode reads the images of a node.
type onNode struct{ *Store }

func (n onNode) Manifest(ctx context.Context, id string) (*api.ImageManifest, error) {
	return n.ImageManifest(ctx, id)
}

func (n onNode) Layer(ctx context.Context, id string, layer int, offset int64) (io.ReadCloser, error) {
	return n.ImageLayer(ctx, id, layer, offset)
}

// Every engine copies an image from every other one, whichever store they have. All call it
// by one ID: the digest of the configuration that is sent, which the receiver verifies.
func TestCopyBetweenEngines(t *testing.T) {
	hosts := strings.Split(os.Getenv(enginesVariable), ",")
	if len(hosts) < 2 {
		t.Skip("this test needs several engines: run make test-engines")
	}
	nodes := make([]*Store, len(hosts))
	for n, host := range hosts {
		nodes[n] = newStore(t, host, t.TempDir())
	}
	for first := range nodes {
		tag := fmt.Sprintf("orch-test/between-%d-%d:1", os.Getpid(), first)
		id := loadLayers(t, nodes[first], tag, copied[0], copied[1], []imagetar.File{{Name: "tag", Mode: 0o644, Data: []byte(tag)}})
		for second := range nodes {
			if first == second {
				continue
			}
			// Back from the second engine to the first one, and on to a third one.
			from, to, third := nodes[first], nodes[second], nodes[(second+1)%len(nodes)]
			t.Run(fmt.Sprintf("%s to %s", version(t, from), version(t, to)), func(t *testing.T) {
				copyImage(t, from, to, id, tag)
				if third != from {
					copyImage(t, to, third, id, tag)
					removeImage(third, id)
				}
				removeImage(to, id)
			})
		}
	}
}

// version describes an engine.
func version(t *testing.T, e *Store) string {
	t.Helper()
	v, err := e.cli().ServerVersion(t.Context(), client.ServerVersionOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if contained, err := e.containerdStore(t.Context()); err != nil {
		t.Fatal(err)
	} else if contained {
		return v.Version + " containerd"
	}
	return v.Version
}

// copyImage copies an image between engines and checks that a task would use the copy.
func copyImage(t *testing.T, from, to *Store, id, tag string) {
	t.Helper()
	if err := to.ImportImage(t.Context(), id, tag, onNode{from}, func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	for _, ref := range []string{id, tag} {
		s, err := to.ImageStatus(t.Context(), &api.ImageStatusRequest{Image: ref, Ask: api.AskNever})
		if err != nil || !s.Present || s.ID != id {
			t.Errorf("status of %s: %+v, %v", ref, s, err)
		}
	}
	ref, err := to.Local(t.Context(), &api.TaskSpec{Image: tag, Pin: api.ImagePin{ID: id}})
	if err != nil || ref != tag {
		t.Fatalf("the engine knows it as %q, %v", ref, err)
	}
	want, got := describe(t, from, id), describe(t, to, id)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the copy (-want +got):\n%s", diff)
	}
	if top := readFile(t, to, ref, "/top"); top != string(copied[1][0].Data) {
		t.Errorf("the file in the copy has %d bytes", len(top))
	}
}

func describe(t *testing.T, e *Store, id string) string {
	t.Helper()
	image, err := e.ByID(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	config, err := derivedConfig(image)
	if err != nil {
		t.Fatal(err)
	}
	return string(config)
}

// readFile reads a file of an image.
func readFile(t *testing.T, e *Store, image, name string) string {
	t.Helper()
	c, err := e.cli().ContainerCreate(t.Context(), client.ContainerCreateOptions{Config: &container.Config{Image: image, Cmd: []string{"/none"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if _, err := e.cli().ContainerRemove(context.Background(), c.ID, client.ContainerRemoveOptions{RemoveVolumes: true}); err != nil {
			t.Error(err)
		}
	}()
	res, err := e.cli().CopyFromContainer(t.Context(), c.ID, client.CopyFromContainerOptions{SourcePath: name})
	if err != nil {
		t.Fatal(err)
	}
	defer res.Content.Close()
	r := tar.NewReader(res.Content)
	if _, err := r.Next(); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// An image of several platforms can be copied if the engine has only its own platform's
// content. A copy does not take another image's name.
func TestCopyOnePlatform(t *testing.T) {
	e := newStore(t, "", t.TempDir())
	other := newStore(t, "", t.TempDir())
	ref := newRegistry(t, served(t)) + "/hello:2"
	if err := e.Ensure(t.Context(), &api.TaskSpec{Image: ref}); err != nil {
		t.Fatal(err)
	}
	s, err := e.ImageStatus(t.Context(), &api.ImageStatusRequest{Image: ref, Ask: api.AskNever})
	if err != nil || !s.Present || s.Digest == "" {
		t.Fatalf("status: %+v, %v", s, err)
	}
	t.Cleanup(func() { removeImage(other, s.ID) })
	from := readElsewhere(t, e, s.ID)
	removeImage(e, s.ID)
	if hasImage(t, e, s.ID) {
		t.Fatal("the image was not removed")
	}
	taken := strings.Replace(testImage, "docker-", "taken-", 1)
	loadLayers(t, other, taken, copied[0])
	if err := other.ImportImage(t.Context(), s.ID, taken, from, func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	got, err := other.Local(t.Context(), &api.TaskSpec{Image: taken, Pin: api.ImagePin{ID: s.ID}})
	if err != nil || got == taken {
		t.Fatalf("the engine knows it as %q, %v", got, err)
	}
	if hello := readFile(t, other, got, "/hello"); hello != "hello" {
		t.Errorf("the file has %q", hello)
	}
}
