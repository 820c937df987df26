package dockerview

import (
	"fmt"
	"io/fs"
	"net/netip"
	"strconv"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
)

// Task converts a task to the format of Docker's API. name is its full name.
func Task(e *api.TaskEntry, name string) *swarm.Task {
	out := &swarm.Task{
		ID: string(e.ID), Meta: meta(e.Meta, e.CreatedAt, e.Status.At), Annotations: swarm.Annotations{Name: name, Labels: Labels(e.Stack, nil)}, Spec: taskSpec(&e.Spec),
		ServiceID: string(e.ServiceID), Slot: e.Slot, NodeID: string(e.NodeID), DesiredState: DesiredState(&e.Task),
		Status: swarm.TaskStatus{Timestamp: e.Status.At, State: swarm.TaskState(e.Status.State), Message: string(e.Status.State), Err: TaskError(&e.Task)},
	}
	if e.IsRunning() {
		out.Status.Message = "started"
	}
	if e.Endpoint.Addr.IsValid() {
		for _, id := range e.Networks {
			out.NetworksAttachments = append(out.NetworksAttachments, swarm.NetworkAttachment{
				Network: swarm.Network{ID: string(id)}, Addresses: []netip.Prefix{netip.PrefixFrom(e.Endpoint.Addr, e.Endpoint.Addr.BitLen())},
			})
		}
	}
	if e.Status.ContainerID != "" {
		out.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: e.Status.ContainerID, ExitCode: e.Status.ExitCode}
	}
	return out
}

// DesiredState returns a task's desired state in Docker's terms.
func DesiredState(t *api.Task) swarm.TaskState {
	switch {
	case t.IsWanted():
		return swarm.TaskStateRunning
	case t.Desired == api.DesiredRemove && t.IsLive():
		return swarm.TaskStateRemove
	}
	return swarm.TaskStateShutdown
}

// TaskError returns why a task failed or waits, "" if nothing is wrong.
func TaskError(t *api.Task) string {
	switch t.Status.State {
	case api.TaskFailed, api.TaskRejected, api.TaskOrphaned:
		return t.Status.Message
	case api.TaskPending:
		return t.Reason
	}
	return ""
}

func taskSpec(t *api.TaskSpec) swarm.TaskSpec {
	out := swarm.TaskSpec{ContainerSpec: containerSpec(t), Resources: resources(t), ForceUpdate: uint64(t.Forced), Runtime: swarm.RuntimeContainer}
	if t.Log != nil {
		out.LogDriver = &swarm.Driver{Name: t.Log.Driver, Options: t.Log.Options}
	}
	return out
}

func resources(t *api.TaskSpec) *swarm.ResourceRequirements {
	reserved := &swarm.Resources{NanoCPUs: t.Reservations.NanoCPUs, MemoryBytes: t.Reservations.MemoryBytes, GenericResources: generic(t.Reservations.Generic)}
	return &swarm.ResourceRequirements{
		Limits:       &swarm.Limit{NanoCPUs: t.Limits.NanoCPUs, MemoryBytes: t.Limits.MemoryBytes, Pids: t.Limits.Pids},
		Reservations: reserved,
	}
}

func generic(amounts map[string]int64) (out []swarm.GenericResource) {
	for _, kind := range api.SortedKeys(amounts) {
		out = append(out, swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: kind, Value: amounts[kind]}})
	}
	return out
}

func containerSpec(t *api.TaskSpec) *swarm.ContainerSpec {
	options := t.Options()
	out := &swarm.ContainerSpec{
		Image: image(t), Labels: t.Labels, Command: t.Entrypoint, Args: t.Command, Hostname: t.Hostname, Env: t.Env,
		Dir: t.WorkingDir, User: t.User, Groups: options.GroupAdd, Init: pointer(t.Init), StopSignal: t.StopSignal,
		TTY: options.TTY, OpenStdin: options.StdinOpen, ReadOnly: t.ReadOnly, StopGracePeriod: &t.StopGrace,
		Sysctls: options.Sysctls, CapabilityAdd: t.CapAdd, CapabilityDrop: t.CapDrop, OomScoreAdj: int64(options.OOMScoreAdj),
	}
	for i := range t.Mounts {
		out.Mounts = append(out.Mounts, mountOf(&t.Mounts[i]))
	}
	if h := t.Health; h != nil {
		out.Healthcheck = &container.HealthConfig{
			Test: h.Test, Interval: h.Interval, Timeout: h.Timeout, Retries: h.Retries, StartPeriod: h.StartPeriod, StartInterval: h.StartInterval,
		}
	}
	for _, h := range options.ExtraHosts {
		out.Hosts = append(out.Hosts, fmt.Sprintf("%s %s", h.Addr, h.Name))
	}
	if len(options.DNS)+len(options.DNSSearch)+len(options.DNSOptions) > 0 {
		out.DNSConfig = &swarm.DNSConfig{Nameservers: options.DNS, Search: options.DNSSearch, Options: options.DNSOptions}
	}
	for _, u := range options.Ulimits {
		out.Ulimits = append(out.Ulimits, &container.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard})
	}
	for _, f := range t.Files {
		if f.IsVariable() { // Docker's types have no place for it
			continue
		}
		uid, gid, mode := strconv.Itoa(int(f.UID)), strconv.Itoa(int(f.GID)), fs.FileMode(f.Mode)
		if f.Class == api.ClassSecret {
			out.Secrets = append(out.Secrets, &swarm.SecretReference{
				File:     &swarm.SecretReferenceFileTarget{Name: f.Target, UID: uid, GID: gid, Mode: mode},
				SecretID: string(f.ID), SecretName: f.Name,
			})
		} else {
			out.Configs = append(out.Configs, &swarm.ConfigReference{
				File:     &swarm.ConfigReferenceFileTarget{Name: f.Target, UID: uid, GID: gid, Mode: mode},
				ConfigID: string(f.ID), ConfigName: f.Name,
			})
		}
	}
	return out
}

func mountOf(m *api.Mount) mount.Mount {
	out := mount.Mount{Type: mount.Type(m.Type), Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly}
	switch m.Type {
	case api.MountBind:
		if m.Propagation != "" {
			out.BindOptions = &mount.BindOptions{Propagation: mount.Propagation(m.Propagation)}
		}
	case api.MountTmpfs:
		out.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: m.SizeBytes, Mode: fs.FileMode(m.Mode)}
	case api.MountVolume:
		out.VolumeOptions = &mount.VolumeOptions{NoCopy: m.NoCopy, Labels: m.Labels, Subpath: m.Subpath}
		if m.Driver != "" || len(m.DriverOptions) > 0 {
			out.VolumeOptions.DriverConfig = &mount.Driver{Name: m.Driver, Options: m.DriverOptions}
		}
	}
	return out
}
