package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/docker/images"
)

// engine manages the containers and volumes of labs.
type engine struct{ docker *client.Client }

// openEngine opens the machine's engine: at DOCKER_HOST, or at its default socket.
func openEngine() (*engine, error) { return connectEngine(client.FromEnv) }

// engineOf opens a node's engine.
func (l *Lab) engineOf(n *Node) (*engine, error) {
	if socket := l.options.Engines[n.Name]; socket != "" {
		return connectEngine(client.WithHost(socket))
	}
	return openEngine()
}

func connectEngine(options client.Opt) (*engine, error) {
	docker, err := client.New(options)
	if err != nil {
		return nil, fmt.Errorf("open Docker Engine: %w", err)
	}
	return &engine{docker: docker}, nil
}

// pingEngine returns an error unless the machine's engine answers.
func pingEngine(ctx context.Context) error {
	e, err := openEngine()
	if err != nil {
		return err
	}
	defer e.close()
	if _, err := e.docker.Ping(ctx, client.PingOptions{}); err != nil {
		return fmt.Errorf("no Docker Engine answers on this machine: start it, or run `make engine`: %w", err)
	}
	return nil
}

func (e *engine) close() { e.docker.Close() }

func labelled(lab string, node string) client.Filters {
	filters := make(client.Filters).Add("label", labelLab+"="+lab)
	if node != "" {
		filters.Add("label", labelNode+"="+node)
	}
	return filters
}

// forContainers calls do for each container, up to four at the same time, and returns their number. It
// ignores the errors of containers that have ended or are being removed already.
func (e *engine) forContainers(ctx context.Context, options client.ContainerListOptions, do func(id string) error) (int, error) {
	list, err := e.docker.ContainerList(ctx, options)
	if err != nil {
		return 0, fmt.Errorf("list containers: %w", err)
	}
	var group errgroup.Group
	group.SetLimit(4)
	for _, c := range list.Items {
		group.Go(func() error {
			if err := do(c.ID); err != nil && !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) {
				return fmt.Errorf("container %.12s: %w", c.ID, err)
			}
			return nil
		})
	}
	return len(list.Items), group.Wait()
}

// kill kills the containers of a node, and keeps them as a power cut would.
func (e *engine) kill(ctx context.Context, lab, node string) error {
	_, err := e.forContainers(ctx, client.ContainerListOptions{Filters: labelled(lab, node)}, func(id string) error {
		_, err := e.docker.ContainerKill(ctx, id, client.ContainerKillOptions{Signal: "KILL"})
		return err
	})
	if err != nil {
		return fmt.Errorf("kill containers of %s: %w", node, err)
	}
	return nil
}

// remove removes all containers, volumes and kept logs of a lab.
func (e *engine) remove(ctx context.Context, lab string) error {
	if err := e.removeContainers(ctx, lab); err != nil {
		return err
	}
	list, err := e.docker.VolumeList(ctx, client.VolumeListOptions{Filters: labelled(lab, "")})
	if err != nil {
		return fmt.Errorf("list volumes of lab %s: %w", lab, err)
	}
	errs := []error{removePrograms(ctx), e.unmountMirrors(ctx, lab, ""), e.removeLogs(ctx, lab)}
	for _, v := range list.Items {
		if _, err := e.docker.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{Force: true}); err != nil {
			errs = append(errs, fmt.Errorf("remove volume %s: %w", v.Name, err))
		}
	}
	return errors.Join(errs...)
}

// removeLogs removes the logs that the lab's nodes have kept on the engine's disk: see pkg/docker/kept_logs.go.
func (e *engine) removeLogs(ctx context.Context, lab string) error {
	res, err := e.docker.Info(ctx, client.InfoOptions{})
	if err != nil {
		return fmt.Errorf("find the logs of lab %s: %w", lab, err)
	}
	return os.RemoveAll(filepath.Join(res.Info.DockerRootDir, "orch-logs", "lab-"+lab))
}

// unmountMirrors unmounts the mirrored volumes of a node, or of all nodes. Their processes have ended.
func (e *engine) unmountMirrors(ctx context.Context, lab, node string) error {
	list, err := e.docker.VolumeList(ctx, client.VolumeListOptions{Filters: labelled(lab, node)})
	for _, v := range list.Items {
		if v.Driver == "local" {
			_ = unix.Unmount(filepath.Dir(v.Mountpoint), unix.MNT_DETACH) // most volumes are no mirrors
		}
	}
	return err
}

// removePrograms removes the images that nodes have made of their orch program, unless other labs use them.
func removePrograms(ctx context.Context) error {
	store, err := images.Open("", "")
	if err != nil {
		return err
	}
	return errors.Join(store.RemovePrograms(ctx), store.Close())
}

// removeContainers repeats until there are none, because the engine may still be creating containers
// for a dead daemon.
func (e *engine) removeContainers(ctx context.Context, lab string) error {
	for {
		n, err := e.forContainers(ctx, client.ContainerListOptions{All: true, Filters: labelled(lab, "")}, func(id string) error {
			_, err := e.docker.ContainerRemove(ctx, id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
			return err
		})
		if err != nil {
			return fmt.Errorf("remove containers of lab %s: %w", lab, err)
		}
		if n == 0 {
			return nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("remove containers of lab %s: %w", lab, ctx.Err())
		}
	}
}

// labs returns the names of the labs that have a container or a volume.
func (e *engine) labs(ctx context.Context) ([]string, error) {
	inLab := make(client.Filters).Add("label", labelLab)
	var names []string
	containers, err := e.docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: inLab})
	if err != nil {
		return nil, fmt.Errorf("list containers of labs: %w", err)
	}
	for _, c := range containers.Items {
		names = append(names, c.Labels[labelLab])
	}
	volumes, err := e.docker.VolumeList(ctx, client.VolumeListOptions{Filters: inLab})
	if err != nil {
		return nil, fmt.Errorf("list volumes of labs: %w", err)
	}
	for _, v := range volumes.Items {
		names = append(names, v.Labels[labelLab])
	}
	return names, nil
}
