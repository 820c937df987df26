package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// InHistory reports whether the repository has a commit. A shallow clone lacks the releases.
func InHistory(ctx context.Context, commit string) bool {
	_, err := run(ctx, "", "git", "cat-file", "-e", commit+"^{commit}")
	return err == nil
}

// Build compiles a static program from a commit's sources. pkg is relative to their root, such as ./cmd/orch.
// The program's version is the commit.
//
// Call it before entering a namespace without a network: the commit may need other modules than this version.
func Build(ctx context.Context, commit, pkg, output string) error {
	return build(ctx, commit, output, "built",
		"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.version="+commit, "-o", "built", pkg)
}

// BuildPackages is like Build, for the commit's packages for Linux on amd64. output is a new directory.
func BuildPackages(ctx context.Context, commit, output string) error {
	return build(ctx, commit, output, "dist", "make", "dist", "ARCHS=amd64", "SYSTEMS=linux")
}

// build runs a command in a checkout of the commit, and moves the file or directory that it has made to output.
func build(ctx context.Context, commit, output, made string, command ...string) (err error) {
	sources, err := os.MkdirTemp(filepath.Dir(output), "sources-") // a rename needs the same file system
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(sources)) }()
	if err := checkOut(ctx, commit, sources); err != nil {
		return fmt.Errorf("check out %s: %w", commit, err)
	}
	if _, err := run(ctx, sources, command...); err != nil {
		return fmt.Errorf("build %s: %w", commit, err)
	}
	return os.Rename(filepath.Join(sources, made), output)
}

// checkOut makes dir a clone at the commit. An archive would not do, because packages take their version from git.
func checkOut(ctx context.Context, commit, dir string) error {
	repository, err := run(ctx, "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	hash, err := run(ctx, "", "git", "rev-parse", "--verify", commit+"^{commit}") // the clone has other names of branches
	if err != nil {
		return err
	}
	if _, err := run(ctx, "", "git", "clone", "--quiet", "--shared", "--no-checkout", repository, dir); err != nil {
		return err
	}
	_, err = run(ctx, dir, "git", "checkout", "--quiet", hash)
	return err
}

// run returns the output of a command. An empty dir means the working directory.
func run(ctx context.Context, dir string, command ...string) (string, error) {
	var problems strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Stderr = &problems
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "MAKEFLAGS=") // the caller's make may have set COMMIT or other variables
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", command[0], command[1], err, &problems)
	}
	return strings.TrimSpace(string(out)), nil
}
