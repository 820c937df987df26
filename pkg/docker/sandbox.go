package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker/internal/dockerd"
)

// CreateSandbox creates the task's network namespace and the files that describe its
// network. It returns the namespace's path, which is valid while the sandbox runs. A
// running sandbox of the task is reused. A sandbox that has exited is an error if the
// application has been started: the application has lost its network namespace.
func (e *Engine) CreateSandbox(ctx context.Context, t *api.Task, net api.SandboxNet) (string, error) {
	op := "create sandbox of " + t.Name()
	state, err := e.startSandbox(ctx, t)
	if err == nil && !state.Running {
		var unused bool
		if unused, err = e.removeUnused(ctx, t.ID); err == nil && unused {
			state, err = e.startSandbox(ctx, t)
		}
	}
	if err != nil {
		return "", dockerd.Wrap(op, err)
	}
	if !state.Running {
		return "", fmt.Errorf("%s: the sandbox has exited", op)
	}
	if e.cfg.entersNode(t) {
		if err := awaitNode(ctx, netns(state)); err != nil {
			return "", fmt.Errorf("%s: %w", op, err)
		}
	}
	if t.NetworkOf != "" {
		return netns(state), nil // the files are the owner's
	}
	if err := e.cfg.writeFiles(t, net, ownersIn(t, state.Pid)); err != nil {
		return "", fmt.Errorf("%s: %w", op, err)
	}
	return netns(state), nil
}

// startSandbox creates and starts the task's sandbox unless it exists, and returns its
// state.
func (e *Engine) startSandbox(ctx context.Context, t *api.Task) (*container.State, error) {
	opts := e.cfg.sandbox(t, e.sandboxImage)
	if e.cfg.entersNode(t) {
		ns, err := e.cfg.enterNode(t, &opts)
		if err != nil {
			return nil, err
		}
		defer ns.Close()
	}
	if t.NetworkOf != "" {
		owner, err := e.list(ctx, taskLabel(t.NetworkOf), LabelRole+"="+RoleSandbox)
		if err != nil || len(owner) == 0 {
			return nil, cmp.Or(err, errors.New("the task with its network has ended"))
		}
		opts.HostConfig.NetworkMode = container.NetworkMode("container:" + owner[0].ID)
	}
	found, err := e.create(ctx, t, opts)
	if cerrdefs.IsNotFound(err) { // the engine lacks the sandbox image
		if err := e.EnsureSandboxImage(ctx); err != nil {
			return nil, err
		}
		found, err = e.create(ctx, t, opts)
	}
	if err != nil || found != nil && found.Status != container.StateCreated {
		return found, err
	}
	if _, err := e.cli().ContainerStart(ctx, opts.Name, client.ContainerStartOptions{}); err != nil {
		return nil, err
	}
	res, err := e.cli().ContainerInspect(ctx, opts.Name, client.ContainerInspectOptions{})
	return res.Container.State, err
}

// removeUnused removes a task's containers if the application was never started, and
// reports whether it did. This happens when the engine or the machine was stopped during a
// task's start.
func (e *Engine) removeUnused(ctx context.Context, id api.TaskID) (unused bool, err error) {
	found, err := e.list(ctx, taskLabel(id))
	if err != nil {
		return false, err
	}
	for _, c := range found {
		if c.Labels[LabelRole] == RoleTask && c.State != container.StateCreated {
			return false, nil
		}
	}
	return true, e.removeAll(ctx, found)
}

func netns(s *container.State) string { return fmt.Sprintf("/proc/%d/ns/net", s.Pid) }

// create creates a container, or returns the state of the task's container of the same
// name. A container of the same name that is not the task's is an error.
func (e *Engine) create(ctx context.Context, t *api.Task, opts client.ContainerCreateOptions) (*container.State, error) {
	err := e.makeContainer(ctx, opts)
	if !cerrdefs.IsConflict(err) {
		return nil, err
	}
	res, inspectErr := e.cli().ContainerInspect(ctx, opts.Name, client.ContainerInspectOptions{})
	if inspectErr != nil {
		return nil, errors.Join(err, inspectErr)
	}
	if l := res.Container.Config.Labels; !e.cfg.owns(l) || l[LabelTask] != string(t.ID) {
		return nil, fmt.Errorf("the name %s is taken by a container that is not the task's", opts.Name)
	}
	return res.Container.State, nil
}

// makeContainer creates a container. The engine completes a creation even if the caller
// stops waiting, and it may take long, for instance if a volume's server does not answer.
// By then the task may have been removed, so a container that is created after ctx has
// ended is removed at once.
func (e *Engine) makeContainer(ctx context.Context, opts client.ContainerCreateOptions) error {
	unlock, err := e.making.Lock(ctx, opts.Name)
	if err != nil {
		return err
	}
	made := make(chan error, 1)
	go func() {
		defer unlock()
		always := context.WithoutCancel(ctx)
		c, err := e.cli().ContainerCreate(always, opts)
		if err == nil && ctx.Err() != nil {
			err = errors.Join(ctx.Err(), e.remove(always, c.ID))
		}
		made <- err
	}()
	select {
	case err := <-made:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Names of the files in taskDir, which are mounted into /etc.
const (
	resolvConf = "resolv.conf"
	hosts      = "hosts"
	// Since Docker 28, the engine writes no hostname file for a sandbox without a Docker network. The
	// application container would then have none either, so we write it.
	hostnameFile = "hostname"
)

func (c *Config) tasksDir() string { return filepath.Join(c.RunDir, "tasks") }

func (c *Config) taskDir(id api.TaskID) string { return filepath.Join(c.tasksDir(), string(id)) }

// writeFiles writes the files that the task's root may change, as in every container.
func (c *Config) writeFiles(t *api.Task, net api.SandboxNet, owners owners) error {
	dir := c.taskDir(t.ID)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// Write in place. A rename would not reach running tasks: a bind mount holds the file,
	// not its name.
	texts := map[string]string{resolvConf: resolvText(t, net), hosts: hostsText(t, net), hostnameFile: hostname(t) + "\n"}
	if t.Spec.NetworkMode == api.NetworkHost {
		texts[resolvConf] = c.nodeResolvText(t.Spec.Options())
	}
	for name, text := range texts {
		path := filepath.Join(dir, name)
		if old, err := os.ReadFile(path); err == nil && string(old) == text {
			continue
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
		if err := owners.chown(path, 0, 0); err != nil {
			return err
		}
	}
	return nil
}

func resolvText(t *api.Task, net api.SandboxNet) string {
	var b strings.Builder
	if net.DNS.IsValid() {
		fmt.Fprintf(&b, "nameserver %s\n", net.DNS)
	}
	search := t.Spec.Options().DNSSearch
	if len(search) == 0 {
		search = net.Search
	}
	// "." means "no search domain". With it, musl would resolve no short names unless ndots is 0.
	search = slices.DeleteFunc(slices.Clone(search), func(domain string) bool { return domain == "." })
	if len(search) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(search, " "))
	}
	options := t.Spec.Options().DNSOptions
	if !slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(o, "ndots:") }) {
		// A service's name has no dot. Resolve it as it is, before any search domain. musl uses the
		// first such option, glibc the last.
		options = append([]string{"ndots:0"}, options...)
	}
	fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	return b.String()
}

// ownNames returns the names of the task's own address. The fully qualified name comes
// first, as hosts(5) wants.
func ownNames(t *api.Task) string {
	if domain := t.Spec.Options().Domainname; domain != "" {
		return hostname(t) + "." + domain + " " + hostname(t)
	}
	return hostname(t)
}

func hostsText(t *api.Task, net api.SandboxNet) string {
	var b strings.Builder
	b.WriteString(localHosts(t))
	if net.Addr.IsValid() {
		fmt.Fprintf(&b, "%s\t%s\n", net.Addr, ownNames(t))
	} else if strings.HasPrefix(t.ServiceName, api.ScratchPrefix) { // a database may look up its own name
		fmt.Fprintf(&b, "127.0.0.1\t%s\n", ownNames(t))
	}
	for _, h := range t.Spec.Options().ExtraHosts {
		addr := h.Addr
		if !addr.IsValid() {
			addr = net.Node
		}
		fmt.Fprintf(&b, "%s\t%s\n", addr, h.Name)
	}
	return b.String()
}
