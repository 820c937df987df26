package deployers

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/find"
)

var (
	tmpfsOption = regexp.MustCompile(`^((no)?(exec|suid|atime)|nodev|relatime|r[ow]|(size|mode|uid|gid|nr_inodes|nr_blocks)=\w+%?)$`)
	bindOptions = regexp.MustCompile(`^(r[ow],)?r?bind(,r[ow])?$`)
)

func (j *judge) mount(m *api.Mount) {
	j.labels(m.Labels)
	j.privileged(!slices.Contains([]string{"", "private", "rprivate"}, m.Propagation), "the propagation "+m.Propagation)
	for _, option := range m.Options {
		j.privileged(!tmpfsOption.MatchString(option), "the mount option "+option)
	}
	switch m.Type {
	case api.MountTmpfs:
	case api.MountVolume:
		j.driver(cmp.Or(m.Source, m.Target), m.Driver, m.DriverOptions)
		if m.Source != "" {
			j.volume(m.Source)
		}
	default:
		j.nodePath(m.Source, m.ReadOnly, "mount the node's path "+m.Source)
	}
}

// driver judges how a volume is made. The local driver passes its options to mount(2).
func (j *judge) driver(volume, driver string, options map[string]string) {
	binds := bindOptions.MatchString(options["o"]) && slices.Contains([]string{"", "none", "bind"}, options["type"])
	mayBind := strings.Contains(options["o"], "bind") // the kernel then ignores the type
	switch name := cmp.Or(api.DriverName(driver), "local"); {
	case name != "local":
		j.need(api.GrantDriver.Of(name), "use the volume driver %s", name)
	case len(options) == 0, options["type"] == "tmpfs" && !mayBind:
	case binds, api.OnFileServer(name, options) && !mayBind:
		j.nodePath(options["device"], false, fmt.Sprintf("mount %s by the driver_opts of volume %s", options["device"], volume))
	default:
		j.privileged(true, "these driver_opts for volume "+volume)
	}
}

// mayMeet reports whether two names of volumes may mean the same one. A placeholder may stand for any text.
func mayMeet(a, b string) bool {
	stemA, _, openA := strings.Cut(a, "{{")
	stemB, _, openB := strings.Cut(b, "{{")
	return a == b || openA && strings.HasPrefix(stemB, stemA) || openB && strings.HasPrefix(stemA, stemB)
}

func mountsVolume(s *api.ServiceSpec, is func(source string) bool) bool {
	return slices.ContainsFunc(s.Task.Mounts, func(m api.Mount) bool { return m.NamedVolume() && is(m.Source) })
}

// othersMount reports whether a service of another stack may have the volume.
func (j *judge) othersMount(name string) bool {
	meets := func(other string) bool { return mayMeet(name, other) }
	return slices.ContainsFunc(j.others(), func(svc *api.Service) bool { return mountsVolume(&svc.Spec, meets) })
}

// volume needs a grant unless the name is the user's, and no other stack has had the volume first.
func (j *judge) volume(name string) {
	if !j.plain(name) {
		return
	}
	if !slices.Contains(j.mounted, name) {
		j.mounted = append(j.mounted, name)
	}
	stem, _, _ := strings.Cut(name, "{{")
	foreign := !j.mayName(stem)
	for stack := range j.stacks() {
		foreign = foreign || !j.owns(stack) && stem != name && strings.HasPrefix(stack+"_", stem)
	}
	if foreign || !j.mounts(name) && j.othersMount(name) {
		j.need(api.GrantVolume.Of(name), "use the volume %s", name)
	}
}

// mounts reports whether a service of the user has the volume already.
func (j *judge) mounts(name string) bool {
	for _, svc := range j.snap.Services {
		if j.ownsService(svc) && mountsVolume(&svc.Spec, func(source string) bool { return source == name }) {
			return true
		}
	}
	return false
}

// listed returns the node's reported volumes that a name may mean.
func listed(n *api.Node, name string) []string {
	return slices.DeleteFunc(slices.Concat(n.Info.Volumes, n.Info.SharedVolumes), func(v string) bool { return !mayMeet(name, v) })
}

// askVolumes asks the nodes for the volumes that the judge has seen. A node that does not answer has nil.
func askVolumes(ctx context.Context, m *feature.Manager, j *judge) map[api.NodeID]*api.MadeVolumes {
	seen := slices.Concat(j.mounted, j.reused)
	if len(seen) == 0 {
		return nil
	}
	names := slices.Clone(seen)
	for _, n := range j.snap.Nodes {
		for _, name := range seen {
			names = append(names, listed(n, name)...)
		}
	}
	slices.Sort(names)
	made := make(map[api.NodeID]*api.MadeVolumes)
	for _, a := range feature.AskNodes(ctx, m, api.CallMadeVolumes, find.ReadyNodes(j.snap, find.AnyNode), &api.VolumeNames{Names: slices.Compact(names)}, feature.CheckTimeout).Nodes {
		made[a.Node] = a.Answer
	}
	return made
}

// madeVolumes judges the volumes that exist. They outlive their stacks, and keep their options whatever a spec says.
func (j *judge) madeVolumes(nodes []*api.Node, made map[api.NodeID]*api.MadeVolumes) {
	for _, n := range nodes {
		j.reusedVolumes(made[n.ID])
	}
	for _, name := range j.mounted {
		fresh := !j.mounts(name)
		for _, n := range nodes {
			if made[n.ID] == nil {
				if fresh && len(listed(n, name)) > 0 {
					j.need(api.GrantVolume.Of(name), "use the volume %s while its node %s does not respond", name, n.Hostname)
				}
				continue
			}
			for _, v := range made[n.ID].Volumes {
				if !mayMeet(name, v.Name) || j.user.Scope.Allows(api.GrantVolume.Of(name)) {
					continue
				}
				if j.driver(v.Name, v.Driver, v.Options); fresh && !j.owns(v.Stack) {
					j.need(api.GrantVolume.Of(name), "use the volume %s, which exists on %s and was not created by the stack", name, n.Hostname)
				}
			}
		}
	}
}

// reusedVolumes is startsAgain for the options of one node's volumes. made is nil if the node does not respond.
func (j *judge) reusedVolumes(made *api.MadeVolumes) {
	if made == nil {
		return
	}
	for _, v := range made.Volumes {
		isMeant := func(name string) bool { return mayMeet(name, v.Name) && !j.user.Scope.Allows(api.GrantVolume.Of(name)) }
		if slices.ContainsFunc(j.reused, isMeant) {
			j.plain(v.Options["device"])
		}
	}
}

// preflight keeps a stack from taking a deployer's volume for a new one of its own, because their names collide.
func preflight(_ context.Context, m *feature.Manager, req *api.DeployRequest) (warnings []string, _ error) {
	return nil, api.Refuse(api.CodeConflict, collisions(m.Replica.Snapshot(), req))
}

func collisions(snap *api.Snapshot, req *api.DeployRequest) (problems []string) {
	limited := make(map[string]bool)
	for _, u := range snap.Cluster.Users {
		if u.Scope != nil && !slices.Contains(u.Scope.Stacks, req.Stack) {
			for _, stack := range u.Scope.Stacks {
				limited[stack] = true
			}
		}
	}
	if len(limited) == 0 || req.Stack == "" {
		return nil
	}
	deployed := peersIn(snap, req.Stack)
	for _, spec := range req.Services {
		for _, m := range spec.Task.Mounts {
			has := func(s *api.ServiceSpec) bool {
				return mountsVolume(s, func(v string) bool { return mayMeet(m.Source, v) })
			}
			if !m.NamedVolume() || slices.Contains(req.ExternalVolumes, m.Source) || slices.ContainsFunc(deployed, has) {
				continue
			}
			for _, stack := range api.SortedKeys(limited) {
				if strings.HasPrefix(m.Source, stack+"_") && slices.ContainsFunc(peersIn(snap, stack), has) {
					problems = append(problems, fmt.Sprintf("service %s: the stack %s of a deployer has a volume %s already: choose another name, or declare the volume external to share it",
						spec.Name, stack, m.Source))
				}
			}
		}
	}
	return problems
}
