package images

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/moby/moby/client"
)

// nodeJSDir is where `packaging/deps.sh apps` installs Node.js.
const nodeJSDir = "/var/cache/orch-tests/nodejs"

// HasNodeJS reports whether this machine has the programs for NodeJS.
func HasNodeJS() bool {
	_, err := os.Stat(filepath.Join(nodeJSDir, "packages")) // written last
	return err == nil
}

// NodeJS creates a stand-in for the image node:22-slim. Its npm has no network, but has the packages that the
// package-lock.json in project names. settings are further lines of a Dockerfile.
func NodeJS(ctx context.Context, engine *client.Client, name, project string, settings ...string) error {
	work, err := os.MkdirTemp("", "orch-nodejs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	node, modules := filepath.Join(nodeJSDir, "bin/node"), filepath.Join(nodeJSDir, "lib/node_modules/npm")
	npm, cache := filepath.Join(work, "npm"), filepath.Join(work, "cache")
	if err := os.WriteFile(npm, fmt.Appendf(nil, "#!/bin/sh\nexec %s %s/bin/npm-cli.js \"$@\"\n", node, modules), 0o755); err != nil {
		return err
	}
	// The cache knows a package by its registry, so the image gets the name of this machine's.
	fill := exec.CommandContext(ctx, "sh", "-ec", `cp "$0"/package*.json . && ./npm ci --cache cache --no-audit --no-fund >&2 && ./npm config get registry`, project)
	fill.Dir, fill.Stderr = work, os.Stderr
	registry, err := fill.Output()
	if err != nil {
		return fmt.Errorf("get the packages of %s: %w", project, err)
	}
	return Image{
		Programs: []string{node, "/bin/sh"},
		Trees:    map[string]string{modules: modules, "/bin/npm": npm, "/npm-cache": cache},
		Settings: append(settings, fmt.Sprintf("ENV PATH=%s/bin:/bin npm_config_offline=true npm_config_cache=/npm-cache npm_config_registry=%s", nodeJSDir, registry)),
	}.Import(ctx, engine, name)
}
