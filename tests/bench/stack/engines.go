package stack

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/lab"
	"github.com/orch-dev/orch/tests/images"
)

// engine is a node's own Docker Engine. It has no network, so it reaches no registry.
type engine struct {
	*client.Client
	cmd *exec.Cmd
}

// OnOwnEngines is OnLab with an engine for each node. Only the first node's engine has the images of the programs.
func OnOwnEngines(ctx context.Context, program string, apps []images.App, measure func(context.Context, *Cluster) error) (err error) {
	dir, err := os.MkdirTemp("", "orch-engines-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	engines, sockets := map[string]*engine{}, map[string]string{}
	for _, node := range []string{"n1", "n2", "n3"} {
		e, failed := startEngine(ctx, filepath.Join(dir, node))
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, e.stop()) }()
		engines[node], sockets[node] = e, e.DaemonHost()
	}
	for _, app := range apps {
		if err := app.Import(ctx, engines["n1"].Client, imageOf(app)); err != nil {
			return err
		}
	}
	return onLab(ctx, lab.Options{Name: Name, Binary: program, Engines: sockets}, func(ctx context.Context, c *Cluster) error {
		c.engines = engines
		err := measure(ctx, c)
		for node := range engines { // ends the containers and mounts of these engines
			err = errors.Join(err, c.Kill(context.Background(), node))
		}
		return err
	})
}

// startEngine starts an engine with all its files in dir, and returns when it answers.
func startEngine(ctx context.Context, dir string) (*engine, error) {
	config, socket := filepath.Join(dir, "none.json"), "unix://"+filepath.Join(dir, "docker.sock")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(config, []byte("{}"), 0o600); err != nil {
		return nil, err
	}
	docker, err := client.New(client.WithHost(socket))
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("dockerd", "--host", socket, "--pidfile", filepath.Join(dir, "pid"), "--data-root", filepath.Join(dir, "data"),
		"--exec-root", filepath.Join(dir, "exec"), "--config-file", config, "--bridge", "none", "--iptables=false", "--ip6tables=false", "--ip-forward=false")
	// In the machine's network namespace, `--bridge none` would delete the bridge of the machine's engine.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Cloneflags: syscall.CLONE_NEWNET}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	e := &engine{docker, cmd}
	err = Await(ctx, "the engine answers", func() error {
		_, err := docker.Ping(ctx, client.PingOptions{})
		return err
	})
	if err != nil {
		return nil, errors.Join(err, e.stop())
	}
	return e, nil
}

func (e *engine) stop() error {
	defer e.Close()
	if err := e.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return e.cmd.Wait()
}

// awaitImage waits until a node with an engine of its own has a program's image.
func (c *Cluster) awaitImage(ctx context.Context, node string, app images.App) error {
	e := c.engines[node]
	if e == nil {
		return nil
	}
	return Await(ctx, node+" has the image of "+string(app), func() error {
		_, err := e.ImageInspect(ctx, imageOf(app))
		return err
	})
}
