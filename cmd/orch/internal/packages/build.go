package packages

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// nfpm makes a .deb or an .rpm on any system. The Makefile has the same version.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3"

var (
	releaseLine = regexp.MustCompile(`(?m)^const release = "([\d.]+)"`)
	// generatedFile matches the man pages and completions in nfpm.yaml. Only a program for Linux can write them.
	generatedFile = regexp.MustCompile(`(?m)^.*src: dist/share/.*\n`)
	// manualFiles matches a line of nfpm.yaml with files of the manual, and captures their pattern.
	manualFiles = regexp.MustCompile(`\{src: ([^,]+), dst: /usr/share/doc/orch/`)
)

// tree is a copy of orch's source: a clone, or a module in Go's cache. It builds packages with Go alone, on any system
// and for any architecture.
type tree struct {
	dir     string
	commit  string // as in the program's version; empty without git
	version string // of the packages, as in packaging/dist.sh
}

// dateLayout formats the date in the version of a package.
const dateLayout = "20060102150405"

// openSourceCode offers the packages of the clone that contains the working directory, or else of this program's module.
func openSourceCode(ctx context.Context, progress io.Writer) (*Source, error) {
	if _, err := exec.LookPath("go"); err != nil {
		return nil, errors.New("this orch is no release, so it builds its packages: install Go (https://go.dev/dl/), or name packages with --package")
	}
	if c := findClone(ctx); c != nil {
		return c.offer("the source code in "+c.dir, progress)
	}
	module := ownModule()
	c, err := downloadModule(ctx, module)
	if err != nil {
		return nil, fmt.Errorf("this orch is no release, so it builds its packages: %w\nRun the command in a clone of orch's repository, or name packages with --package", err)
	}
	return c.offer("the module "+module.Path+"@"+module.Version, progress)
}

// offer returns the tree's packages. Each is built when it is needed.
func (c *tree) offer(location string, progress io.Writer) (*Source, error) {
	var names []string
	for _, ending := range []string{"amd64.deb", "amd64.rpm", "amd64.tar.gz", "arm64.deb", "arm64.rpm", "arm64.tar.gz"} {
		names = append(names, "orch_"+c.version+"_"+ending)
	}
	s := &Source{location: location, read: func(ctx context.Context, name string) ([]byte, error) {
		fmt.Fprintf(progress, "Building %s. The first time takes some minutes.\n", name)
		f, _ := describe(name)
		content, err := c.build(ctx, f)
		if err != nil {
			return nil, fmt.Errorf("build %s in %s: %w\nFix that, or name packages with --package", name, c.dir, err)
		}
		return content, nil
	}}
	return s, s.list(names)
}

// findClone returns the clone that contains the working directory, or nil.
func findClone(ctx context.Context) *tree {
	dir, _ := os.Getwd()
	for releaseIn(dir) == "" {
		if dir == filepath.Dir(dir) {
			return nil
		}
		dir = filepath.Dir(dir)
	}
	release := releaseIn(dir)
	c := &tree{dir: dir, version: release + "+" + time.Now().UTC().Format(dateLayout)}
	commit, errCommit := run(ctx, dir, nil, "git", "describe", "--always", "--abbrev=12", "--exclude=*", "--dirty=.dirty")
	date, errDate := run(ctx, dir, []string{"TZ=UTC"}, "git", "log", "-1", "--no-show-signature", "--format=%cd", "--date=format-local:%Y%m%d%H%M%S")
	if errCommit == nil && errDate == nil {
		c.commit, c.version = commit, release+"+"+date+"."+commit
	}
	return c
}

// releaseIn returns the version number of the source in a directory, or "" if that is not the root of orch's source.
func releaseIn(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, "cmd", "orch", "version.go"))
	if m := releaseLine.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}

// build returns the content of a package.
func (c *tree) build(ctx context.Context, f File) ([]byte, error) {
	config, err := os.ReadFile(filepath.Join(c.dir, "packaging", "nfpm.yaml"))
	if err != nil {
		return nil, err
	}
	if bytes.Contains(config, []byte("\r")) {
		return nil, errors.New("the files have Windows' line endings, which break scripts on Linux: clone the repository again")
	}
	work, err := os.MkdirTemp("", "orch-build-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	program, configFile, target := filepath.Join(work, "orch"), filepath.Join(work, "nfpm.yaml"), filepath.Join(work, f.Name)
	_, err = run(ctx, c.dir, []string{"GOOS=linux", "GOARCH=" + f.Arch},
		"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.commit="+c.commit, "-o", program, "./cmd/orch")
	if err != nil {
		return nil, err
	}
	if f.Format == Tar {
		return c.archive(program, string(config))
	}
	if err := os.WriteFile(configFile, generatedFile.ReplaceAll(config, nil), 0o600); err != nil {
		return nil, err
	}
	files := filepath.Join(work, "files")
	if err := c.stage(files, string(config)); err != nil {
		return nil, err
	}
	_, err = run(ctx, files, []string{"GOOS=", "GOARCH=", "RELEASE_REPOSITORY=", "ARCH=" + f.Arch, "PACKAGE_VERSION=" + c.version, "PROGRAM=" + filepath.ToSlash(program)},
		"go", "run", nfpm, "package", "--config", configFile, "--packager", string(f.Format), "--target", target)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(target)
}

// manual returns the files that a text of nfpm.yaml puts into /usr/share/doc/orch, as paths from the tree's root.
func (c *tree) manual(config string) ([]string, error) {
	var files []string
	for line := range strings.Lines(config) {
		match := manualFiles.FindStringSubmatch(line)
		if match == nil || strings.Contains(line, "packager:") {
			continue
		}
		found, err := fs.Glob(os.DirFS(c.dir), match[1])
		if err != nil {
			return nil, fmt.Errorf("list the manual's files %s: %w", match[1], err)
		}
		files = append(files, found...)
	}
	return files, nil
}

// packaging returns the files in the directory packaging, as paths from the tree's root.
func (c *tree) packaging() (files []string, err error) {
	err = fs.WalkDir(os.DirFS(c.dir), "packaging", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, name)
		}
		return err
	})
	return files, err
}

// stage copies the files that nfpm reads into a directory, with the modes that they get in a package. In a module they
// are read-only, and in a clone they depend on the user's umask. config is the text of nfpm.yaml.
func (c *tree) stage(dir, config string) error {
	pages, err := c.manual(config)
	if err != nil {
		return err
	}
	scripts, err := c.packaging()
	if err != nil {
		return err
	}
	for _, name := range append(pages, scripts...) {
		if err := copyReadable(filepath.Join(c.dir, name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func copyReadable(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(to, content, 0o600); err != nil {
		return err
	}
	return os.Chmod(to, 0o644)
}

// archive packs the program, the manual and the directory packaging, whose install.sh writes man pages and completions
// on the machine. config is the text of nfpm.yaml.
func (c *tree) archive(program, config string) ([]byte, error) {
	pages, err := c.manual(config)
	if err != nil {
		return nil, err
	}
	scripts, err := c.packaging()
	if err != nil {
		return nil, err
	}
	var packed bytes.Buffer
	zipped := gzip.NewWriter(&packed)
	files := tar.NewWriter(zipped)
	add := func(name, path string) error { // root must own the files, and Windows has no modes
		content, err := os.ReadFile(path)
		if err == nil {
			err = files.WriteHeader(&tar.Header{Name: "orch/" + name, Mode: 0o644, Size: int64(len(content)), ModTime: time.Now()})
		}
		if err == nil {
			_, err = files.Write(content)
		}
		return err
	}
	for _, name := range pages {
		if err := add("manual/"+name, filepath.Join(c.dir, name)); err != nil {
			return nil, err
		}
	}
	for _, name := range scripts {
		if err := add(strings.TrimPrefix(name, "packaging/"), filepath.Join(c.dir, name)); err != nil {
			return nil, err
		}
	}
	err = errors.Join(add("orch", program), files.Close(), zipped.Close())
	return packed.Bytes(), err
}

// run runs a program in a directory, with more variables, and returns its output, also after an error.
func run(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), append(env, "CGO_ENABLED=0", "GOWORK=off")...)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", program, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), err
}
