package builds

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
	"github.com/orch-dev/orch/pkg/docker/internal/imagetar"
)

// buildContext is a build's directory without the files that .dockerignore excludes, for
// the classic builder. BuildKit asks for the files that it needs.
type buildContext struct {
	dir        string
	ignore     *patternmatcher.PatternMatcher
	dockerfile string          // in the archive
	extra      []imagetar.File // files of the archive that are not in dir
}

// outsideDockerfile names a Dockerfile in the archive that comes from outside the
// directory. The name must not collide with a user's file.
const outsideDockerfile = ".orch-dockerfile"

func openContext(b *api.ImageBuild) (*buildContext, error) {
	c := &buildContext{dir: b.Context}
	if err := c.findDockerfile(b); err != nil {
		return nil, err
	}
	patterns, err := c.ignorePatterns()
	if err != nil {
		return nil, err
	}
	if c.ignore, err = patternmatcher.New(patterns); err != nil {
		return nil, fmt.Errorf(".dockerignore: %w", err)
	}
	return c, nil
}

func (c *buildContext) findDockerfile(b *api.ImageBuild) (err error) {
	text := []byte(b.Inline)
	if b.Inline == "" {
		name := dockerfilePath(b)
		if text, err = input.ReadFile(name, input.MaxText); err != nil {
			return fmt.Errorf("its Dockerfile: %w", err)
		}
		if inside, err := filepath.Rel(c.dir, name); err == nil && !strings.HasPrefix(inside, "..") {
			c.dockerfile = filepath.ToSlash(inside)
			return nil
		}
	}
	c.dockerfile = outsideDockerfile
	c.extra = append(c.extra, imagetar.File{Name: outsideDockerfile, Mode: 0o644, Data: text})
	return nil
}

// ignorePatterns reads DOCKERFILE.dockerignore or else .dockerignore. The Dockerfile itself
// is always sent.
func (c *buildContext) ignorePatterns() ([]string, error) {
	for _, name := range []string{c.dockerfile + ".dockerignore", ".dockerignore"} {
		text, err := input.ReadFile(filepath.Join(c.dir, name), input.MaxText)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return append(patterns, "!"+c.dockerfile), nil
	}
	return nil, nil
}

// pack writes the context as a tar archive, without owners: a layer must not depend on the
// user who builds it.
func (c *buildContext) pack(w io.Writer) error {
	archive := tar.NewWriter(w)
	for _, f := range c.extra {
		if err := f.AddTo(archive); err != nil {
			return err
		}
	}
	err := filepath.WalkDir(c.dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		inside, err := filepath.Rel(c.dir, name)
		if err != nil || inside == "." {
			return err
		}
		inside = filepath.ToSlash(inside)
		ignored, err := c.ignore.MatchesOrParentMatches(inside)
		switch {
		case err != nil:
			return err
		case ignored && entry.IsDir() && !c.ignore.Exclusions():
			return filepath.SkipDir
		case ignored:
			return nil
		}
		return add(archive, name, inside, entry)
	})
	if err != nil {
		return err
	}
	return archive.Close()
}

// add writes one file, directory or link.
func add(archive *tar.Writer, name, inside string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	link := ""
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		if link, err = os.Readlink(name); err != nil {
			return err
		}
	case !info.IsDir() && !info.Mode().IsRegular():
		return nil // sockets and devices are left out
	}
	h, err := tar.FileInfoHeader(info, filepath.ToSlash(link))
	if err != nil {
		return err
	}
	h.Name = inside
	if info.IsDir() {
		h.Name = path.Clean(inside) + "/"
	}
	h.Uid, h.Gid, h.Uname, h.Gname = 0, 0, "", ""
	if runtime.GOOS == "windows" { // any file may be a program, as with BuildKit
		h.Mode = h.Mode&^0o022 | 0o111
	}
	if err := archive.WriteHeader(h); err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(archive, f)
	return err
}
