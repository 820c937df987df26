package mirrors

import (
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/overview"
	"github.com/orch-dev/orch/pkg/volume"
)

// checkDeploy stores the mirrors that a deploy asks for, and refuses services that cannot have their mirrors.
func checkDeploy(p *change.Plan) error {
	var asked []string
	for _, edit := range p.Edits() {
		if d, is := edit.(change.Deploy); is && d.RollbackTo == 0 {
			for _, spec := range d.Mirrors {
				if err := ask(p, d.Stack, spec); err != nil {
					return err
				}
				asked = append(asked, spec.Volume)
			}
			warnKept(p, d)
		}
	}
	changed := p.ChangedIn(func(_, _ *api.ServiceSpec) bool { return true })
	for _, g := range newPlanner(p.After()).groups() {
		for _, m := range g.members {
			isAsked := slices.Contains(asked, m.Volume)
			if isAsked || slices.ContainsFunc(g.users[m.Volume], func(svc *api.Service) bool { return slices.Contains(changed, svc) }) {
				if err := g.check(p, m, isAsked); err != nil {
					return err
				}
			}
		}
	}
	if len(asked) > 0 { // so the deploy waits for a restart that its mirrors need
		changes, _ := Plan(p.After(), p.Now(), p.NewID)
		p.Add(changes...)
	}
	return nil
}

// ask creates a mirror's record, or gives it the file's settings.
func ask(p *change.Plan, stack string, spec api.MirrorSpec) error {
	snap, name := p.After(), spec.Volume
	m, err := api.Mirrors.Get(snap, name)
	records := volume.Read(snap)
	var homes []string
	for _, c := range records.Get(name).Copies {
		if !c.Abandoned && (c.Slot == 0 || records.Get(name).Current(c.Slot).Node == c.Node) && !slices.Contains(homes, c.Hostname) {
			homes = append(homes, c.Hostname)
		}
	}
	switch t := records.Transfer(name); {
	case err != nil || m != nil && m.MirrorSpec == spec:
		return err
	case strings.ContainsAny(name, "/@\x00") || strings.HasPrefix(name, ".") || len(name) > 200: // it names a directory
		return api.Errorf(api.CodeInvalid, "volume name %q: use up to 200 letters, digits, -, _ and dots, beginning with a letter or digit", name)
	case t != nil:
		return api.Errorf(api.CodeConflict, "volume %s: the %s has not ended: wait for it, and deploy again", name, volume.Describe(t))
	case m == nil && len(homes) > 1:
		return api.Errorf(api.CodeConflict, "volume %s has separate data on %s, and a mirror has one content: scale its service to 1, and delete the other copies with `orch volume rm %[1]s --node NODE`",
			name, overview.Enumerate(homes, "and"))
	case m == nil && records.Dispute(name, 1) != nil:
		return api.Errorf(api.CodeConflict, "volume %s may be out of date: follow `orch doctor` first", name)
	case m == nil:
		m = &api.Mirror{Stack: stack, Cluster: snap.Cluster.Epoch}
		if len(homes) > 0 {
			p.Warn("volume %s becomes mirrored: its tasks stop while %s copies the data. The plain data stays there, as the volume %[1]s_plain-DATE", name, homes[0])
		}
	case m.Made && spec.Size < m.Size:
		return api.Errorf(api.CodeConflict, "volume %s has the size %s, and cannot shrink to %s: keep its size. Or make it plain with `orch volume unmirror %[1]s`, and deploy again",
			name, overview.Bytes(m.Size), overview.Bytes(spec.Size))
	case m.Made:
		p.Warn("volume %s changes its size or flush: its tasks restart, and its second copy is filled anew", name)
	}
	m.MirrorSpec, m.Faults = spec, nil
	put, err := api.Mirrors.Put(snap, name, m)
	p.Add(put...)
	return err
}

// warnKept warns about the stack's mirrors that its file does not ask for any more.
func warnKept(p *change.Plan, d change.Deploy) {
	for _, spec := range d.Services {
		for _, mount := range spec.Task.Mounts {
			m, _ := api.Mirrors.Get(p.After(), mount.Source) // problems reports the error
			if m != nil && m.Stack == d.Stack && !slices.ContainsFunc(d.Mirrors, func(s api.MirrorSpec) bool { return s.Volume == m.Volume }) {
				p.Warn("volume %s stays mirrored, although the file does not give it copies: 2. `orch volume unmirror %[1]s` makes it plain", m.Volume)
			}
		}
	}
}

// check refuses users that a mirror cannot serve, and warns about what would prevent its failover.
func (g *group) check(p *change.Plan, m *api.Mirror, asked bool) error {
	for _, svc := range g.users[m.Volume] {
		special := func(mount api.Mount) bool {
			return mount.Source == m.Volume && (mount.Shared || len(mount.DriverOptions) > 0 || mount.Driver != "" && mount.Driver != "local")
		}
		switch {
		case svc.Spec.Mode.Global():
			return api.Errorf(api.CodeConflict, "service %s is global, but all tasks of the mirrored volume %s run on one node: use mode: replicated, or a plain volume", svc.Spec.Name, m.Volume)
		case slices.ContainsFunc(svc.Spec.Task.Mounts, special):
			return api.Errorf(api.CodeConflict, "service %s mounts the mirrored volume %s with a driver or with options: remove them", svc.Spec.Name, m.Volume)
		}
	}
	if m.Ending != "" {
		return api.Errorf(api.CodeConflict, "volume %s is being deleted or made plain: wait a moment, and try again", m.Volume)
	}
	if plain, _ := g.plainVolume(); plain != "" {
		p.Warn("volume %s cannot fail over, because its tasks also need the plain volume %s: give that one copies: 2 too", m.Volume, plain)
	}
	if managers := len(g.snap.Managers()); managers < 3 && asked {
		p.Warn("mirrored volumes need a leader to survive a lost node, and that takes three managers: the cluster has %d (see `orch node promote`)", managers)
	}
	home := g.plainHome(m.Volume)
	if listed := g.records.Listed(m.Volume); home == nil && len(listed) > 0 { // no task has used that data yet
		home = &volume.Copy{VolumeCopy: api.VolumeCopy{Node: listed[0], Hostname: g.snap.Nodes[listed[0]].Hostname}}
	}
	if asked && !m.Made && home != nil && (!volume.IsReady(g.snap, home.Node) || !g.snap.Nodes[home.Node].Info.MayMirror()) {
		return api.Errorf(api.CodeConflict, "volume %s has its data on %s, which is down or cannot keep mirrors: see `orch doctor`", m.Volume, home.Hostname)
	}
	switch suitable, why := g.suitable(); {
	case len(suitable) >= 2:
	case m.Made || !asked: // a repair must get through while a node is missing
		p.Warn("volume %s has no node to fail over to%s", m.Volume, why)
	default:
		return api.Errorf(api.CodeConflict, "volume %s needs two nodes that can keep a copy and run its services%s. Add a node, or see `orch doctor`", m.Volume, why)
	}
	return nil
}

// suitable returns the ready nodes that suit the group, and what speaks against the others, after a colon.
func (g *group) suitable() (nodes []*api.Node, why string) {
	separator := ": "
	for _, n := range api.Sorted(g.snap.Nodes) {
		reason := "does not satisfy the constraints or platforms"
		switch {
		case n.State != api.NodeReady:
			reason = "is down"
		case g.suits(n):
			nodes = append(nodes, n)
			continue
		case n.Availability == api.AvailabilityDrain:
			reason = "is drained"
		case !n.Info.Has(api.FeatureMirrors):
			reason = "runs an older version of orch"
		case n.Info.MirrorLacks != "":
			reason = "lacks " + n.Info.MirrorLacks
		}
		why, separator = why+separator+n.Hostname+" "+reason, "; "
	}
	return nodes, why
}
