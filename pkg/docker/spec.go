package docker

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/orch-dev/orch/pkg/api"
)

// application returns the options to create t's application container from image.
func (c *Config) application(t *api.Task, image string) (client.ContainerCreateOptions, error) {
	mounts, err := c.mounts(t)
	if err != nil {
		return client.ContainerCreateOptions{}, err
	}
	spec := &t.Spec
	cfg := &container.Config{
		Image:       image,
		Entrypoint:  spec.Entrypoint,
		Cmd:         spec.Command,
		Env:         spec.Env,
		User:        spec.User,
		WorkingDir:  spec.WorkingDir,
		Labels:      c.labels(t, RoleTask),
		Healthcheck: healthcheck(spec.Health),
		StopSignal:  spec.StopSignal,
	}
	if spec.Attended != nil {
		cfg.Entrypoint, cfg.Cmd, cfg.StdinOnce = spec.Attended.Entrypoint, spec.Attended.Command, true
	}
	if slices.Equal(cfg.Entrypoint, []string{""}) {
		cfg.Entrypoint = []string{} // no entrypoint; nil would mean the image's
	}
	if spec.StopGrace > 0 {
		cfg.StopTimeout = new(seconds(spec.StopGrace))
	}
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode("container:" + sandboxName(t)),
		// orch restarts an application as a new task.
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
		Mounts:         mounts,
		Tmpfs:          tmpfs(spec.Mounts),
		ReadonlyRootfs: spec.ReadOnly,
		CapAdd:         spec.CapAdd,
		CapDrop:        spec.CapDrop,
		Resources: container.Resources{
			NanoCPUs: spec.Limits.NanoCPUs,
			Memory:   spec.Limits.MemoryBytes,
		},
	}
	if spec.Limits.Pids > 0 {
		host.PidsLimit = new(spec.Limits.Pids)
	}
	if spec.Init {
		host.Init = new(true)
	}
	if spec.Log != nil {
		host.LogConfig = container.LogConfig{Type: spec.Log.Driver, Config: spec.Log.Options}
	}
	if spec.Container != nil {
		setOptions(cfg, host, spec.Container)
	}
	if runsOrch(&t.Spec) {
		c.asOrch(t, cfg, host)
	}
	shareShim(t, host)
	return client.ContainerCreateOptions{Name: taskName(t), Config: cfg, HostConfig: host}, nil
}

func healthcheck(h *api.Healthcheck) *container.HealthConfig {
	if h == nil {
		return nil
	}
	if h.Disabled() {
		return &container.HealthConfig{Test: []string{"NONE"}}
	}
	return &container.HealthConfig{
		Test:        h.Test,
		Interval:    h.Interval,
		Timeout:     h.Timeout,
		Retries:     h.Retries,
		StartPeriod: h.StartPeriod,

		StartInterval: h.StartInterval,
	}
}

// mounts returns the task's own mounts, then resolv.conf, hosts and hostname. A user's
// mount of the same target takes precedence.
func (c *Config) mounts(t *api.Task) ([]mount.Mount, error) {
	var out []mount.Mount
	taken := map[string]bool{}
	for _, m := range t.Spec.Mounts {
		taken[filepath.Clean(m.Target)] = true
		if m.Options != nil {
			continue // see tmpfs
		}
		em := mount.Mount{Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
		switch m.Type {
		case api.MountVolume:
			em.Type = mount.TypeVolume
			em.VolumeOptions = &mount.VolumeOptions{NoCopy: m.NoCopy, Subpath: m.Subpath}
			// The engine creates a missing volume with these labels.
			if m.Source == "" {
				em.Source, em.VolumeOptions.Labels = c.anonymousVolume(t, &m)
			} else {
				em.Source, em.VolumeOptions.Labels = c.volumeName(m.Source), c.volumeLabels(t, &m)
			}
			if m.Driver != "" || m.DriverOptions != nil {
				em.VolumeOptions.DriverConfig = &mount.Driver{Name: m.Driver, Options: m.DriverOptions}
			}
		case api.MountBind:
			em.Type, em.Source = mount.TypeBind, c.bindSource(t, m)
			em.BindOptions = &mount.BindOptions{Propagation: mount.Propagation(m.Propagation)}
		case api.MountTmpfs:
			em.Type = mount.TypeTmpfs
			em.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: m.SizeBytes, Mode: os.FileMode(m.Mode)}
		default:
			return nil, fmt.Errorf("mount %s: unknown type %q", m.Target, m.Type)
		}
		out = append(out, em)
	}
	for i, f := range t.Spec.Files {
		if f.IsVariable() {
			continue
		}
		taken[f.Target] = true
		out = append(out, mount.Mount{Type: mount.TypeBind, Source: c.filePath(t.ID, i), Target: f.Target, ReadOnly: true})
	}
	holder := cmp.Or(t.NetworkOf, t.ID) // the files come with the network
	for _, f := range []string{resolvConf, hosts, hostnameFile} {
		if target := "/etc/" + f; !taken[target] {
			out = append(out, mount.Mount{Type: mount.TypeBind, Source: filepath.Join(c.taskDir(holder), f), Target: target})
		}
	}
	return out, nil
}

// tmpfs returns the mount options of file systems in memory, by target. The engine accepts options such as
// exec only in this older form.
func tmpfs(mounts []api.Mount) map[string]string {
	var out map[string]string
	for _, m := range mounts {
		if m.Options == nil {
			continue
		}
		options := slices.Clone(m.Options)
		if m.SizeBytes > 0 {
			options = append(options, fmt.Sprintf("size=%d", m.SizeBytes))
		}
		if m.Mode > 0 {
			options = append(options, fmt.Sprintf("mode=%o", m.Mode))
		}
		if m.ReadOnly {
			options = append(options, "ro")
		}
		if out == nil {
			out = map[string]string{}
		}
		out[m.Target] = strings.Join(options, ",")
	}
	return out
}

// sandbox returns the options to create t's sandbox, the least that can hold a network
// namespace.
func (c *Config) sandbox(t *api.Task, image string) client.ContainerCreateOptions {
	labels := c.labels(t, RoleSandbox)
	labels[labelNetwork] = string(t.Spec.NetworkMode)
	maps.DeleteFunc(labels, func(_, v string) bool { return v == "" })
	opts := client.ContainerCreateOptions{
		Name: sandboxName(t),
		Config: &container.Config{
			Image:  image,
			Labels: labels,
			// The application inherits both names.
			Hostname:   hostname(t),
			Domainname: t.Spec.Options().Domainname,
			// Its process, PID 1, ignores every other signal. A stopping engine would wait
			// for the whole timeout.
			StopSignal: "SIGKILL",
			// A new network namespace, to which the engine adds no interface and no
			// address.
			NetworkDisabled: true,
		},
		HostConfig: &container.HostConfig{
			RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyDisabled},
			LogConfig:      container.LogConfig{Type: jsonFile}, // stays empty: see limitLog
			IpcMode:        container.IPCModeNone,
			ReadonlyRootfs: true,
			CapDrop:        []string{"ALL"},
			// A process that only sleeps needs no system call filter. Compiling one takes a
			// tenth of the sandbox's start time.
			SecurityOpt: []string{"no-new-privileges", "seccomp=unconfined"},
		},
	}
	if t.NetworkOf != "" { // the engine allows no host name of its own
		opts.Config.Hostname, opts.Config.Domainname, opts.Config.NetworkDisabled = "", "", false
	}
	if t.Spec.NetworkMode == api.NetworkHost && !c.entersNode(t) {
		opts.Config.NetworkDisabled, opts.HostConfig.NetworkMode = false, network.NetworkHost
	}
	shareShim(t, opts.HostConfig)
	return opts
}

// hostname returns the spec's host name, or else a unique one that is a valid DNS label. In the
// node's network it is the node's, as with Docker.
func hostname(t *api.Task) string {
	if t.Spec.Hostname != "" {
		return t.Spec.Hostname
	}
	if name, err := os.Hostname(); err == nil && t.Spec.NetworkMode == api.NetworkHost {
		return name
	}
	return t.ID.Hostname()
}

// seconds rounds up, because the engine counts whole seconds.
func seconds(d time.Duration) int {
	return int((d + time.Second - 1) / time.Second)
}
