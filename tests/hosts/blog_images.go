package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/tests/images"
)

// blogImages stand in for the images that the README's example has from a registry.
var blogImages = map[string]images.App{"wordpress:7": images.WordPress, "mariadb:11": images.MariaDB}

// importBlog gives the running machine's engine the images of the blog. The other nodes copy them from there.
func (m *machine) importBlog(ctx context.Context) error {
	socket := filepath.Join(m.site.work, m.name+".docker")
	defer os.Remove(socket)
	if _, err := m.run(ctx, "docker version"); err != nil { // opens the shared connection
		return err
	}
	if _, err := output(m.ssh(ctx, "-O", "forward", "-L", socket+":/run/docker.sock")); err != nil {
		return err
	}
	return m.importBlogAt(ctx, socket)
}

// storeBlog puts the images of the blog on the machine's disk, once. An emulated engine would need half an hour for them.
func (m *machine) storeBlog(ctx context.Context) error {
	stored := filepath.Join(m.image, "has-blog")
	if _, err := os.Stat(stored); err == nil {
		return nil
	}
	say("put the blog's images on the disk, once")
	dir, err := os.MkdirTemp(m.site.work, "engine")
	if err != nil {
		return err
	}
	var log strings.Builder
	engine := exec.Command("unshare", "--mount", "--net", "tests/hosts/engine.sh", filepath.Join(m.image, "disk"), dir)
	engine.Stdout, engine.Stderr = &log, &log
	if err := engine.Start(); err != nil {
		return err
	}
	err = m.importBlogAt(ctx, filepath.Join(dir, "docker.sock"))
	_ = engine.Process.Signal(syscall.SIGTERM) // Wait tells if it has ended before
	if err := errors.Join(err, engine.Wait()); err != nil {
		return fmt.Errorf("%w\n%s", err, &log)
	}
	return os.WriteFile(stored, nil, 0o644)
}

// importBlogAt waits for the engine behind a socket, and imports the images of the blog.
func (m *machine) importBlogAt(ctx context.Context, socket string) error {
	engine, err := client.New(client.WithHost("unix://" + socket))
	if err != nil {
		return err
	}
	defer engine.Close()
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	wait.Poll(starting, 100*time.Millisecond, func() bool { // if it does not answer, the import says why
		_, err := engine.Ping(starting, client.PingOptions{})
		return err == nil
	})
	for name, app := range blogImages {
		if err := app.Import(ctx, engine, name); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}
