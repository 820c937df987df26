// Package packages finds or builds orch's packages, checks them, and installs them on other machines.
package packages

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/base/manual"
)

// Format is a kind of package.
type Format string

const (
	Deb Format = "deb"
	RPM Format = "rpm"
	Tar Format = "tar.gz"
)

const sumsFile = "SHA256SUMS"

// FlagUsage describes --package.
const FlagUsage = "file, directory or URL, the `location` of orch's packages (default: ./dist if it has packages; else a release downloads them, and another orch builds them with Go)"

// File is a package. Its content is in memory, so that the checked bytes are the installed ones.
type File struct {
	Name   string
	Format Format
	// Arch is amd64 or arm64.
	Arch string
	// Version is what `orch version` prints after the installation.
	Version string
	Content []byte
}

var (
	fileName = regexp.MustCompile(`^orch[-_](\d[\w.+~]*?)(?:_|-1\.|-linux-)(amd64|arm64|x86_64|aarch64)\.(deb|rpm|tar\.gz)$`)
	// A package's version has the date of the commit after the release. The program's version has not.
	datedVersion = regexp.MustCompile(`^([\d.]+)[+.]\d{14}(?:\.(.+))?$`)
)

// describe reads the name of a package for Linux.
func describe(name string) (File, bool) {
	m := fileName.FindStringSubmatch(name)
	if m == nil {
		return File{}, false
	}
	f := File{Name: name, Format: Format(m[3]), Arch: Arch(m[2]), Version: m[1]}
	if v := datedVersion.FindStringSubmatch(f.Version); v != nil {
		f.Version = strings.TrimSuffix(v[1]+"+"+v[2], "+")
	}
	return f, true
}

// Holds reports whether the package has the program with this version. The name of a release's package has no commit.
func (f *File) Holds(version string) bool {
	return f.Version == strings.ReplaceAll(version, "-", ".") || !strings.Contains(f.Version, "+") && strings.HasPrefix(version, f.Version+"+")
}

// Arch returns Go's name for an architecture that `uname -m` prints.
func Arch(machine string) string {
	switch machine {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	}
	return machine
}

// Source is a place with packages. It is not safe for concurrent use.
type Source struct {
	location string
	files    []File
	// sums has the checksums by file name. It is nil for source code, and for local files without SHA256SUMS.
	sums map[string]string
	read func(ctx context.Context, name string) ([]byte, error)
}

// Open lists the packages at a location: a file, a directory, or the URL of either. An empty location means ./dist
// if that has packages. Otherwise a release takes the published packages of version, and any other build those of
// the clone in which it runs, or else of its own module.
func Open(ctx context.Context, location, version string, progress io.Writer) (*Source, error) {
	switch {
	case strings.HasPrefix(location, "https://"), strings.HasPrefix(location, "http://"):
		return openURL(ctx, location)
	case location != "":
		return openPath(location)
	}
	if s, err := openPath("dist"); err == nil {
		return s, nil
	}
	if manual.Repository == "" {
		return openSourceCode(ctx, progress)
	}
	release, _, _ := strings.Cut(version, "+")
	s, err := openURL(ctx, manual.Repository+"/releases/download/v"+release)
	if err != nil {
		return nil, fmt.Errorf("%w; name other packages with --package, or build them with `make dist`", err)
	}
	return s, nil
}

func openPath(path string) (*Source, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("find orch's packages: %w", err)
	}
	dir, names := filepath.Dir(path), []string{filepath.Base(path)}
	if info.IsDir() {
		dir = path
		if names, err = fs.Glob(os.DirFS(dir), "orch*"); err != nil {
			return nil, err
		}
	}
	s := &Source{location: path, read: func(_ context.Context, name string) ([]byte, error) {
		return os.ReadFile(filepath.Join(dir, name))
	}}
	if sums, err := os.ReadFile(filepath.Join(dir, sumsFile)); err == nil {
		s.sums = parseSums(sums)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return s, s.list(names)
}

// parseSums reads the output of sha256sum.
func parseSums(text []byte) map[string]string {
	sums := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 {
			sums[strings.TrimPrefix(strings.TrimPrefix(f[1], "*"), "./")] = strings.ToLower(f[0])
		}
	}
	return sums
}

func (s *Source) list(names []string) error {
	versions := map[string]bool{}
	for _, name := range names {
		if f, ok := describe(name); ok {
			s.files, versions[f.Version] = append(s.files, f), true
		}
	}
	switch len(versions) {
	case 0:
		return fmt.Errorf("%s has no package of orch for Linux: packages keep the names from `make dist`, such as orch_VERSION_amd64.deb", s)
	case 1:
		return nil
	}
	return fmt.Errorf("%s has packages of several versions (%s): name one file, or remove the others", s, strings.Join(slices.Sorted(maps.Keys(versions)), ", "))
}

// String returns the location.
func (s *Source) String() string { return s.location }

// Files lists the packages. Only For is sure to read their content.
func (s *Source) Files() []File { return slices.Clone(s.files) }

// For returns a package, checked against SHA256SUMS if the source has that file. Each package is read only once.
func (s *Source) For(ctx context.Context, format Format, arch string) (*File, error) {
	at := slices.IndexFunc(s.files, func(f File) bool { return f.Format == format && f.Arch == arch })
	if at < 0 {
		return nil, fmt.Errorf("%s has no .%s package for %s: give --package a directory or URL that has one", s, format, arch)
	}
	f := &s.files[at]
	if f.Content != nil {
		return f, nil
	}
	content, err := s.read(ctx, f.Name)
	switch want, listed := s.sums[f.Name]; {
	case err != nil:
		return nil, err
	case s.sums != nil && !listed:
		return nil, fmt.Errorf("%s: %s does not list %s, so the package cannot be checked", s, sumsFile, f.Name)
	case listed && checksum(content) != want:
		return nil, fmt.Errorf("%s: the checksum of %s differs from %s: the package is damaged or was replaced", s, f.Name, sumsFile)
	}
	f.Content = content
	return f, nil
}

func checksum(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }
