package images

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/keyed"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// An engine exports an image only as a single stream. Other nodes want single layers, and
// want to resume an interrupted transfer. So the image is unpacked on disk while other
// nodes read it.

// exportIdle is how long an unpacked image is kept after its last read.
const exportIdle = 2 * time.Minute

// exports holds the unpacked images.
type exports struct {
	unpack func(ctx context.Context, id string) (*export, error)

	unpacking keyed.Mutex
	mu        sync.Mutex
	ByID      map[string]*export
}

// export is one unpacked image.
type export struct {
	dir      string
	manifest api.ImageManifest
	layers   []string // files, lowest layer first

	readers int
	idle    *time.Timer // discards the export; runs while readers is 0
}

// acquire returns an unpacked image, which stays on disk until release is called.
func (x *exports) acquire(ctx context.Context, id string) (ex *export, release func(), err error) {
	unlock, err := x.unpacking.Lock(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	defer unlock()
	x.mu.Lock()
	ex = x.ByID[id]
	if ex != nil {
		ex.readers++
		ex.idle.Stop()
	}
	x.mu.Unlock()
	if ex == nil {
		if ex, err = x.unpack(ctx, id); err != nil {
			return nil, nil, err
		}
		ex.readers = 1
		ex.idle = time.AfterFunc(exportIdle, func() { x.discard(id) })
		ex.idle.Stop()
		x.mu.Lock()
		x.ByID[id] = ex
		x.mu.Unlock()
	}
	return ex, func() { x.release(ex) }, nil
}

func (x *exports) release(ex *export) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if ex.readers--; ex.readers == 0 {
		ex.idle.Reset(exportIdle)
	}
}

// discard removes an unpacked image unless it is being read.
func (x *exports) discard(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if ex := x.ByID[id]; ex != nil && ex.readers == 0 {
		delete(x.ByID, id)
		_ = os.RemoveAll(ex.dir)
	}
}

// ImageManifest returns the configuration and the layer sizes of an image on this node.
func (i *Store) ImageManifest(ctx context.Context, id string) (*api.ImageManifest, error) {
	ex, release, err := i.exports.acquire(ctx, id)
	if err != nil {
		return nil, err
	}
	defer release()
	return &ex.manifest, nil
}

// ImageLayer opens a layer of an image on this node at a byte offset. The lowest layer is
// number 0.
func (i *Store) ImageLayer(ctx context.Context, id string, layer int, offset int64) (io.ReadCloser, error) {
	ex, release, err := i.exports.acquire(ctx, id)
	if err != nil {
		return nil, err
	}
	if layer < 0 || layer >= len(ex.layers) || offset < 0 || offset > ex.manifest.Layers[layer] {
		release()
		return nil, api.Errorf(api.CodeInvalid, "image %s has no layer %d with %d bytes", id, layer, offset)
	}
	f, err := os.Open(ex.layers[layer])
	if err == nil {
		_, err = f.Seek(offset, io.SeekStart)
	}
	if err != nil {
		release()
		return nil, fmt.Errorf("read layer %d of image %s: %w", layer, id, err)
	}
	return &layerReader{f, release}, nil
}

// layerReader keeps the unpacked image on disk until it is closed.
type layerReader struct {
	*os.File
	release func()
}

func (r *layerReader) Close() error {
	defer r.release()
	return r.File.Close()
}

// unpackImage saves an image from the engine and unpacks it into a directory of its own.
func (i *Store) unpackImage(ctx context.Context, id string) (_ *export, err error) {
	op := "unpack image " + id
	image, err := i.ByID(ctx, id)
	if err != nil {
		return nil, dockerd.Wrap(op, err)
	}
	if err := os.MkdirAll(i.exportsDir(), 0o700); err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
	}
	if err := hasRoom(i.exportsDir(), image.Size); err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
	}
	dir, err := os.MkdirTemp(i.exportsDir(), "")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
	}
	defer func() {
		if err != nil {
			_ = os.RemoveAll(dir)
		}
	}()
	archive, err := i.cli().ImageSave(ctx, []string{image.ID})
	if err != nil {
		return nil, dockerd.Wrap(op, err)
	}
	defer archive.Close()
	files, err := untar(archive, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
	}
	r, _ := i.recorded(id)
	ex, err := newExport(dir, id, image.RootFS.Layers, r.Config, files)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", op, err)
	}
	return ex, nil
}

// untar writes the files of an archive into dir, numbered, and returns their paths by their
// names in the archive. A symbolic link gets the path of its target.
func untar(archive io.Reader, dir string) (map[string]string, error) {
	files := make(map[string]string)
	links := make(map[string]string)
	r := tar.NewReader(bufio.NewReaderSize(archive, 1<<20))
	for n := 0; ; n++ {
		h, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			for name, target := range links {
				files[name] = files[target]
			}
			return files, nil
		case err != nil:
			return nil, err
		}
		name := path.Clean(h.Name)
		switch h.Typeflag {
		case tar.TypeSymlink:
			links[name] = path.Join(path.Dir(name), h.Linkname)
		case tar.TypeReg:
			files[name] = filepath.Join(dir, strconv.Itoa(n))
			if err := writeFile(files[name], os.O_EXCL, r); err != nil {
				return nil, err
			}
		}
	}
}

// writeFile copies r to a file, which it creates if needed. flag is os.O_EXCL or os.O_APPEND.
func writeFile(name string, flag int, r io.Reader) error {
	f, err := os.OpenFile(name, os.O_CREATE|flag|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

// newExport reads the configuration and the layers of an unpacked image. If config is set, it replaces
// a configuration whose digest is not id.
func newExport(dir, id string, diffIDs []string, config []byte, files map[string]string) (*export, error) {
	image, packed, err := findManifest(files, diffIDs)
	if err != nil {
		return nil, err
	}
	if digestOf(packed) == id {
		config = packed
	}
	if got := digestOf(config); got != id {
		return nil, fmt.Errorf("its configuration has the digest %s", got)
	}
	ex := &export{dir: dir, manifest: api.ImageManifest{Config: config}}
	for _, name := range image.Layers {
		file, ok := files[path.Clean(name)]
		if !ok {
			return nil, fmt.Errorf("the engine sent no layer %s", name)
		}
		size, err := uncompress(file)
		if err != nil {
			return nil, fmt.Errorf("layer %s: %w", name, err)
		}
		ex.layers = append(ex.layers, file)
		ex.manifest.Layers = append(ex.manifest.Layers, size)
	}
	return ex, nil
}

// packedImage is an image in an archive of the engine. Its fields are names of files.
type packedImage struct {
	Config string
	Layers []string
}

// findManifest returns the image with these layers from an archive, and its configuration.
// An archive may have the images of several platforms.
func findManifest(files map[string]string, diffIDs []string) (packedImage, []byte, error) {
	var images []packedImage
	list, err := os.ReadFile(files["manifest.json"])
	if err == nil {
		err = json.Unmarshal(list, &images)
	}
	if err != nil {
		return packedImage{}, nil, fmt.Errorf("read the engine's manifest: %w", err)
	}
	for _, image := range images {
		config, err := os.ReadFile(files[path.Clean(image.Config)])
		if err != nil {
			return packedImage{}, nil, err
		}
		if has, err := layersIn(config); err == nil && slices.Equal(has, diffIDs) {
			return image, config, nil
		}
	}
	return packedImage{}, nil, errors.New("the engine's archive lacks the image")
}

// Layers may be compressed in containerd's image store.
var gzipMagic, zstdMagic = []byte{0x1f, 0x8b}, []byte{0x28, 0xb5, 0x2f, 0xfd}

// uncompress replaces a compressed layer by its plain archive. It returns the size of the
// plain archive.
func uncompress(name string) (int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	buffered := bufio.NewReaderSize(f, 1<<20)
	plain, err := decompressor(buffered)
	if err != nil {
		return 0, err
	}
	if plain != nil {
		if err := writeFile(name+".plain", os.O_EXCL, plain); err != nil {
			return 0, err
		}
		_ = f.Close() // Windows cannot replace an open file
		if err := os.Rename(name+".plain", name); err != nil {
			return 0, err
		}
	}
	info, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// decompressor returns the plain content of a compressed layer, or nil for a plain one.
func decompressor(layer *bufio.Reader) (io.Reader, error) {
	magic, _ := layer.Peek(len(zstdMagic))
	switch {
	case bytes.HasPrefix(magic, gzipMagic):
		return gzip.NewReader(layer)
	case bytes.Equal(magic, zstdMagic):
		return zstd.NewReader(layer, zstd.WithDecoderConcurrency(1))
	}
	return nil, nil
}

func digestOf(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

func (i *Store) exportsDir() string { return filepath.Join(i.dir, "out") }
