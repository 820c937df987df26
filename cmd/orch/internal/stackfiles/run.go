package stackfiles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orch-dev/orch/cmd/orch/internal/cli"
	"github.com/orch-dev/orch/cmd/orch/internal/lists"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
)

// Given reports whether the command line names a compose file.
func (s *Flags) Given() bool { return len(s.files) > 0 }

// LoadService reads the compose files into a request with one service and only the objects that it uses. It
// also returns the builds for that service. The service's profile need not be enabled. Without a stack, the
// name may be STACK_SERVICE.
func (s *Flags) LoadService(cmd *cobra.Command, stack, name string) (*api.DeployRequest, []compose.Build, error) {
	in, err := s.read(cmd)
	if err != nil {
		return nil, nil, err
	}
	project, err := in.load(cmd, stack)
	if err != nil {
		return nil, nil, err
	}
	if err := checkCluster(cmd, s.Daemon, project.Cluster); err != nil {
		return nil, nil, err
	}
	if stack, in.options.Enable, err = resolve(project, stack, name); err != nil {
		return nil, nil, err
	}
	if project, err = in.load(cmd, stack); err != nil {
		return nil, nil, err
	}
	own := "services." + in.options.Enable + "."
	cli.PrintWarnings(cmd, slices.DeleteFunc(slices.Concat(in.warnings, project.Warnings), func(p compose.Problem) bool {
		return p.Path != "" && !strings.HasPrefix(p.Path, own)
	}))
	req := project.Request()
	narrow(req, project.Stack+"_"+in.options.Enable)
	return req, buildsFor(&req.Services[0], project.Builds), nil
}

// resolve returns the stack, and the name in the file of the service that a user has named.
func resolve(project *compose.Project, stack, name string) (_, service string, err error) {
	known := lists.Map(project.Services, func(s *api.ServiceSpec) string { return s.Alias })
	for _, full := range project.Disabled {
		known = append(known, strings.TrimPrefix(full, project.Stack+"_"))
	}
	if slices.Sort(known); slices.Contains(known, name) {
		return stack, name, nil
	}
	if service, ok := strings.CutPrefix(name, project.Stack+"_"); ok && slices.Contains(known, service) {
		return stack, service, nil
	}
	for i := range name {
		if stack == "" && i > 0 && name[i] == '_' && slices.Contains(known, name[i+1:]) {
			return name[:i], name[i+1:], nil
		}
	}
	return "", "", fmt.Errorf("the compose file has no service %q: it has %s", name, strings.Join(known, ", "))
}

// narrow reduces a request to one of its services.
func narrow(req *api.DeployRequest, name string) {
	req.Services = slices.DeleteFunc(req.Services, func(s api.ServiceSpec) bool { return s.Name != name })
	spec := &req.Services[0]
	unmounted := func(source string) bool {
		return !slices.ContainsFunc(spec.Task.Mounts, func(m api.Mount) bool { return m.Source == source })
	}
	req.Networks = slices.DeleteFunc(req.Networks, func(n api.NetworkSpec) bool { return !slices.Contains(spec.Networks, n.Name) })
	req.Files = slices.DeleteFunc(req.Files, func(f api.FileSpec) bool {
		return !slices.ContainsFunc(spec.Task.Files, func(ref api.FileRef) bool { return ref.Class == f.Class && ref.Name == f.Name })
	})
	req.ExternalVolumes, req.CreatePaths = slices.DeleteFunc(req.ExternalVolumes, unmounted), slices.DeleteFunc(req.CreatePaths, unmounted)
	req.Disabled, req.Mirrors = nil, nil
}

// buildsFor returns the builds that a service needs, in their order. Its image may be built by another
// service, and a build may use the images of earlier builds.
func buildsFor(spec *api.ServiceSpec, all []compose.Build) (needed []compose.Build) {
	last := slices.IndexFunc(all, func(b compose.Build) bool { return b.Service == spec.Name })
	if last < 0 {
		last = slices.IndexFunc(all, func(b compose.Build) bool { return b.Name == spec.Task.Image })
	}
	if last < 0 {
		return nil
	}
	own := all[last]
	own.Service = spec.Name
	if len(own.Contexts) > 0 {
		needed = slices.Clone(all[:last])
	}
	return append(needed, own)
}
