package dockerspec

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

// View returns all that Docker's types can say about a spec. It has every setting that Service converts.
func View(given *api.ServiceSpec, stack string) swarm.ServiceSpec {
	spec := sorted(*given)
	out := dockerview.ServiceSpec(&spec, stack, func(name string) string { return name })
	task, options := &out.TaskTemplate, spec.Task.Options()
	if mode := string(spec.Task.NetworkMode); Predefined(mode) {
		task.Networks = []swarm.NetworkAttachmentConfig{{Target: mode}}
	}
	task.RestartPolicy.Delay = &spec.Restart.Delay // also 0
	if swap := options.MemorySwapBytes; swap != 0 {
		task.Resources.SwapBytes = new(max(swap-spec.Task.Limits.MemoryBytes, -1))
	}
	container := task.ContainerSpec
	container.Privileges = privileges(options.SecurityOpt)
	for i, host := range options.ExtraHosts {
		if !host.Addr.IsValid() {
			container.Hosts[i] = hostGateway + " " + host.Name
		}
	}
	for i, m := range spec.Task.Mounts {
		shown := &container.Mounts[i]
		if m.Type == api.MountTmpfs && slices.Contains(m.Options, execOption) {
			shown.TmpfsOptions.Options = [][]string{{execOption}}
		}
		if shown.Type == mount.TypeVolume {
			shown.VolumeOptions = unlessZero(*shown.VolumeOptions)
		}
	}
	return Normal(out)
}

// privileges returns the security options that Docker's types have.
func privileges(options []string) *swarm.Privileges {
	var out swarm.Privileges
	var context swarm.SELinuxContext
	for _, option := range options {
		switch profile, custom := strings.CutPrefix(option, "seccomp={"); {
		case option == noNewPrivileges || option == noNewPrivileges+"=true":
			out.NoNewPrivileges = true
		case option == noAppArmor:
			out.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
		case option == noSeccomp:
			out.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
		case custom:
			out.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeCustom, Profile: []byte("{" + profile)}
		case option == noSELinux:
			context.Disable = true
		}
		for start, part := range seLinuxParts(&context) {
			if value, ok := strings.CutPrefix(option, start); ok {
				*part = value
			}
		}
	}
	out.SELinuxContext = unlessZero(context)
	return unlessZero(out)
}
