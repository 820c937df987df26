package images

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"runtime"
	"sync"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
)

// Some tasks run the node's own orch program. Each node makes the image for them from its running program.

const programRepository = "orch/http"

const selfPath = "/proc/self/exe" // also after an upgrade has replaced the file

// measured has the size and the sum of what was written to it.
type measured struct {
	hash.Hash
	size int64
}

func (m *measured) Write(p []byte) (int, error) {
	m.size += int64(len(p))
	return m.Hash.Write(p)
}

// programLayer measures the image's layer. It is the same for all engines: a process has one program.
var programLayer = sync.OnceValues(func() (*measured, error) {
	layer := &measured{Hash: sha256.New()}
	return layer, writeProgram(layer)
})

// programImage returns the name of the image with this program.
var programImage = sync.OnceValues(func() (string, error) {
	sum, err := sumOfBuild(selfPath)
	if err != nil {
		return "", fmt.Errorf("image %s: %w", programRepository, err)
	}
	return fmt.Sprintf("%s:%x", programRepository, sum[:6]), nil
})

// sumOfBuild identifies a program by its size and the linker's build ID. Only a program without that ID is read whole.
func sumOfBuild(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	program, err := elf.NewFile(file)
	if err != nil {
		return nil, err
	}
	content := io.Reader(file)
	if note := program.Section(".note.go.buildid"); note != nil {
		content = note.Open()
	}
	sum := sha256.New()
	fmt.Fprintln(sum, info.Size())
	if _, err := io.Copy(sum, content); err != nil {
		return nil, err
	}
	return sum.Sum(nil), nil
}

// LocalProgram returns the name of the image with this program. The error wraps api.ErrImageNotHere if the
// engine lacks the image.
func (i *Store) LocalProgram(ctx context.Context) (string, error) {
	name, err := programImage()
	if err != nil {
		return "", err
	}
	_, err = i.cli().ImageInspect(ctx, name)
	if cerrdefs.IsNotFound(err) {
		return "", fmt.Errorf("image %s: %w", name, api.ErrImageNotHere)
	}
	return name, dockerd.Wrap("inspect image "+name, err)
}

// EnsureProgram loads the image with this program unless the engine has it. It then removes the images of
// earlier programs that no container uses.
func (i *Store) EnsureProgram(ctx context.Context) error {
	name, err := i.LocalProgram(ctx)
	if !errors.Is(err, api.ErrImageNotHere) {
		return err
	}
	if name, err = programImage(); err != nil {
		return err
	}
	archive, feed := io.Pipe()
	go func() { feed.CloseWithError(packProgram(feed, name)) }()
	defer archive.Close()
	if err := i.engine.Load(ctx, archive); err != nil {
		return dockerd.Wrap("load image "+name, err)
	}
	_ = i.removePrograms(ctx, name) // the next time, or when the node leaves
	return nil
}

// RemovePrograms removes the images with orch programs that no container uses.
func (i *Store) RemovePrograms(ctx context.Context) error { return i.removePrograms(ctx, "") }

func (i *Store) removePrograms(ctx context.Context, but string) error {
	op := "remove images " + programRepository
	found, err := i.list(ctx, client.ImageListOptions{Filters: client.Filters{}.Add("reference", programRepository)})
	if err != nil {
		return dockerd.Wrap(op, err)
	}
	for _, image := range found.Items {
		for _, tag := range image.RepoTags {
			if tag == but {
				continue
			}
			if _, err := i.cli().ImageRemove(ctx, tag, client.ImageRemoveOptions{}); err != nil && !cerrdefs.IsConflict(err) && !cerrdefs.IsNotFound(err) {
				return dockerd.Wrap(op, err)
			}
		}
	}
	return nil
}

// writeProgram writes the layer with the program.
func writeProgram(w io.Writer) error {
	layer := tar.NewWriter(w)
	return errors.Join(packFile(layer, "orch", 0o755, selfPath), layer.Close())
}

// packProgram writes an archive in the format of `docker save`, without holding the program in memory.
func packProgram(w io.Writer, name string) error {
	layer, err := programLayer()
	if err != nil {
		return err
	}
	config, err := imagetar.Config(runtime.GOARCH, map[string]any{"Entrypoint": []string{"/orch"}}, fmt.Sprintf("sha256:%x", layer.Sum(nil)))
	if err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	if err := archive.WriteHeader(&tar.Header{Name: "layer.tar", Mode: 0o644, Size: layer.size}); err != nil {
		return err
	}
	if err := writeProgram(archive); err != nil {
		return err
	}
	return imagetar.Finish(archive, config, []string{name}, []string{"layer.tar"})
}
