// Package programs builds the programs that benchmarks run, and the image of their tasks.
package programs

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/moby/moby/client"
)

// Image returns the image's name for a version of the probe. It is unique to this process.
func Image(version string) string { return fmt.Sprintf("orch-bench-probe:%s-%d", version, os.Getpid()) }

// BuildProbe builds the program of the tasks, one static binary that is the whole image.
func BuildProbe(ctx context.Context, dir string) ([]byte, error) {
	path := filepath.Join(dir, "probe")
	if err := Build(ctx, "github.com/orch-dev/orch/tests/e2e/probe", path); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// Build compiles a program of this version. released.Build compiles one of an earlier commit.
func Build(ctx context.Context, name, path string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, name)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w: %s", name, err, text)
	}
	return nil
}

// Root returns the directory of the repository.
func Root(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	return string(bytes.TrimSpace(root)), nil
}

// ImportImages creates both versions of the image in an engine.
func ImportImages(ctx context.Context, docker *client.Client, program []byte) error {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	err := w.WriteHeader(&tar.Header{Name: "probe", Mode: 0o755, Size: int64(len(program))})
	if err == nil {
		_, err = w.Write(program)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return err
	}
	for _, version := range []string{"v1", "v2"} {
		res, err := docker.ImageImport(ctx, client.ImageImportSource{Source: bytes.NewReader(layer.Bytes()), SourceName: "-"}, Image(version),
			client.ImageImportOptions{Changes: []string{`ENTRYPOINT ["/probe"]`, "ENV VERSION=" + version}})
		if err != nil {
			return fmt.Errorf("import image %s: %w", Image(version), err)
		}
		_, err = io.Copy(io.Discard, res)
		res.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// RemoveImages removes both versions of the image from an engine.
func RemoveImages(docker *client.Client) {
	for _, version := range []string{"v1", "v2"} {
		_, _ = docker.ImageRemove(context.Background(), Image(version), client.ImageRemoveOptions{Force: true})
	}
}
