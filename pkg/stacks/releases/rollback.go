package releases

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/pastroutes"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// rollback is the deploy that returns a stack to a release.
type rollback struct {
	change.Deploy
	snap     *api.Snapshot
	present  int // the number of the last release
	target   api.Release
	warnings []string
}

// planRollback turns a release into a deploy. It does not know whether the images still exist.
func planRollback(snap *api.Snapshot, req *api.RollBackStackRequest) (*rollback, error) {
	h, err := historyOf(snap, req.Stack)
	if err != nil {
		return nil, err
	}
	at, err := h.target(snap, req)
	if err != nil {
		return nil, err
	}
	var c content
	b := &rollback{snap: snap, present: h.last().number()}
	if b.target, err = h[at].read(&c); err != nil {
		return nil, err
	}
	b.Deploy = change.Deploy{
		RollbackTo: b.target.Number, Basis: snap,
		DeployRequest: &api.DeployRequest{Stack: req.Stack, Message: req.Message, Prune: true, Resolve: api.ResolveNever}, // the pins stay
	}
	since := &past{unread: h[at:]}
	b.Services, b.warnings = pastroutes.Restore(snap, req.Stack, since.services, c.Services)
	if req.To == 0 {
		b.warnOfSkipped(h[at+1:len(h)-1], h.undone())
	}
	refusal := b.keepRules(since)
	if err := cmp.Or(since.err, refusal); err != nil {
		return nil, err
	}
	if req.KeepSecrets {
		c.Files = b.keepSecrets(c.Files)
	}
	now := todayOf(snap)
	if err := now.checkObjects(&b.target, c.Networks, c.Files); err != nil {
		return nil, err
	}
	b.keepSettings()
	b.keepPolicies()
	b.addNetworks(c.Networks)
	b.addFiles(now, c.Files)
	return b, nil
}

// target returns the place of the release that a request means. By default that is the last successful release
// before the present one that differs from it, and that no rollback has undone. A rollback stands for the release that
// it has restored, so a second one goes further back.
func (h history) target(snap *api.Snapshot, req *api.RollBackStackRequest) (int, error) {
	if req.To != 0 {
		return h.index(req.To)
	}
	present, undone := h.last().number(), h.undone()
	for at, s := range slices.Backward(h) {
		if s.number() == present && s.outcome() != api.ReleaseFailed {
			r, err := s.read(nil)
			if err != nil {
				return 0, err
			}
			present = cmp.Or(r.RollbackTo, present)
		}
		isCandidate := s.number() < present && s.isGood() && !undone[s.number()]
		if isCandidate && !s.sameAs(snap, h.last()) {
			return at, nil
		}
	}
	lack := "has no successful release before it"
	if slices.ContainsFunc(h, func(s stored) bool { return s.number() < present && undone[s.number()] }) {
		lack = "each successful release before it has the same content, or was undone by a rollback"
	}
	return 0, api.Errorf(api.CodeConflict, "stack %[1]s is at the state of release %[2]d, and %[3]s: choose one with --to (see `orch stack history %[1]s`)",
		shell.Word(req.Stack), present, lack)
}

func (b *rollback) warn(format string, args ...any) {
	b.warnings = append(b.warnings, fmt.Sprintf(format, args...))
}

// warnOfSkipped names the newest of the passed releases whose outcome was never known. The user may expect that one.
func (b *rollback) warnOfSkipped(passed history, undone map[int]bool) {
	for _, s := range slices.Backward(passed) {
		isUnknown := s.outcome() == api.ReleaseSuperseded || s.outcome() == api.ReleaseRunning
		if isUnknown && !undone[s.number()] {
			b.warn("the rollback passes release %[1]d, which another one replaced before it had succeeded: `--to %[1]d` returns to it", s.number())
			return
		}
	}
}

// keepSettings keeps a scale that a user has set by hand. A service that comes back gets the credentials that the
// stack has for its registry.
func (b *rollback) keepSettings() {
	services := find.Services(b.snap, b.Stack)
	for i := range b.Services {
		spec := &b.Services[i]
		switch svc := b.snap.ServiceByName(spec.Name); {
		case svc == nil:
			for _, other := range services {
				spec.Task.RegistryAuth = change.Credentials(spec.Task.RegistryAuth, spec.Task.Image, other)
			}
		case svc.Deployed != nil && svc.Deployed.Replicas != svc.Spec.Replicas:
			b.KeepReplicas = append(b.KeepReplicas, spec.Name)
		}
	}
}

// keepPolicies gives each volume that the stack uses today its present backup policy, or its lack of one. The
// policy may belong to a service that the rollback removes.
func (b *rollback) keepPolicies() {
	present, used := volume.Read(b.snap).Policies(), map[string]*api.BackupPolicy{}
	services := find.Services(b.snap, b.Stack)
	for _, svc := range services {
		for _, m := range svc.Spec.Task.Mounts {
			used[m.Source] = nil
		}
	}
	for _, svc := range services {
		for _, p := range svc.Spec.Backups {
			if len(volume.NamesOf(b.snap, svc, p.Volume)) == 0 { // the name depends on the node, and no task runs
				used[p.Volume] = &p
			}
		}
	}
	for _, p := range present {
		if _, has := used[p.Volume]; has && p.Service.Stack == b.Stack {
			used[p.Volume] = &p.BackupPolicy
		}
	}
	users := volumeUsers(b.Services)
	for _, source := range api.SortedKeys(used) {
		givePolicy(users[source], source, used[source])
	}
}

// volumeUsers returns the services that mount each volume, or have a policy for it.
func volumeUsers(specs []api.ServiceSpec) map[string][]*api.ServiceSpec {
	users := make(map[string][]*api.ServiceSpec)
	for i := range specs {
		spec, sources := &specs[i], make(map[string]bool)
		for _, m := range spec.Task.Mounts {
			sources[m.Source] = true
		}
		for _, p := range spec.Backups {
			sources[p.Volume] = true
		}
		for source := range sources {
			users[source] = append(users[source], spec)
		}
	}
	return users
}

// givePolicy replaces the policies of a volume in specs; next may be nil. A dump goes to one service: the one that
// has it already, or else the first that writes to the volume.
func givePolicy(specs []*api.ServiceSpec, source string, next *api.BackupPolicy) {
	var takers []*api.ServiceSpec
	for _, spec := range specs {
		had := slices.ContainsFunc(spec.Backups, func(p api.BackupPolicy) bool { return reflect.DeepEqual(&p, next) })
		if spec.Backups = slices.DeleteFunc(slices.Clone(spec.Backups), func(p api.BackupPolicy) bool { return p.Volume == source }); len(spec.Backups) == 0 {
			spec.Backups = nil
		}
		suits := func(m api.Mount) bool {
			return m.NamedVolume() && m.Source == source && (next.Dump == nil || !m.ReadOnly && !spec.Mode.Job())
		}
		if had {
			takers = slices.Insert(takers, 0, spec)
		} else if next != nil && slices.ContainsFunc(spec.Task.Mounts, suits) {
			takers = append(takers, spec)
		}
	}
	for i, spec := range takers {
		if i == 0 || next.Dump == nil {
			spec.Backups = append(spec.Backups, *next)
			slices.SortFunc(spec.Backups, func(a, b api.BackupPolicy) int { return cmp.Compare(a.Volume, b.Volume) })
		}
	}
}

// addNetworks adds the release's networks. A network that exists keeps today's settings, such as its encryption.
func (b *rollback) addNetworks(networks []api.NetworkSpec) {
	for _, n := range networks {
		if present := b.snap.NetworkByName(n.Name); present != nil {
			n.Internal, n.Encrypted = present.Internal, present.Encrypted
		}
		b.Networks = append(b.Networks, n)
	}
}

// addFiles adds the release's secrets and configs, which checkObjects has accepted. Today's content stands in for a file
// that does not belong to the stack, that a route uses, or whose old content is gone.
func (b *rollback) addFiles(now *today, versions []version) {
	for i := range b.Services {
		for _, name := range b.Services[i].RouteSecrets() { // a route returns only if its secrets exist
			now.routeSecrets[name] = true
		}
	}
	added := make(map[fileName]bool)
	for _, v := range versions {
		old, present := dataOf(b.snap, v.ID), b.snap.FileByName(v.Class, v.Name)
		own := now.isRestorable(b.Stack, v)
		switch {
		case present == nil, own && !now.isInRoute(v):
			v.Data = old.Data
		case old != nil && bytes.Equal(old.Data, present.Data):
			v.External = true
		case own:
			v.External = true
			b.warn("secret %s keeps today's content, because a route uses it", v.Name)
		default:
			v.External = true
			b.warn("%s %s keeps today's content: the history does not have its content of release %d", v.Class, v.Name, b.RollbackTo)
		}
		if !added[v.name()] {
			added[v.name()] = true
			b.Files = append(b.Files, v.FileSpec)
		}
	}
}

// describe returns the plan for users. It names the secrets and configs that go back, and the jobs that run.
func (b *rollback) describe(p *change.Plan) *api.Plan {
	plan := p.Describe()
	objects := []api.PlannedObject{{
		Kind: "stack", Name: b.Stack, Action: api.ActionGoesBack,
		Fields: []api.FieldChange{{Field: "release", From: strconv.Itoa(b.present), To: strconv.Itoa(b.RollbackTo)}},
	}}
	for _, o := range plan.Objects {
		if o.Kind == string(api.KindNetwork) {
			objects = append(objects, o)
		}
	}
	inUse := byName(usedBy(p.Before(), b.Stack, find.Services(p.Before(), b.Stack)).Files)
	for _, f := range b.Files {
		same := func(v version) bool {
			present := p.Before().Files[v.ID]
			return present != nil && bytes.Equal(present.Data, f.Data)
		}
		if !f.External && !slices.ContainsFunc(inUse[fileName{f.Class, f.Name}], same) {
			objects = append(objects, api.PlannedObject{Kind: string(f.Class), Name: f.Name, Action: api.ActionGoesBack})
		}
	}
	starts := make(map[string]bool)
	for _, s := range plan.Steps {
		if s.Verb == api.StepStart {
			starts[s.Service] = true
		}
	}
	warnings := slices.Clone(b.warnings)
	for _, o := range p.Outcomes {
		name := o.Service.Spec.Name
		switch {
		case o.Action == api.ActionRemoved:
			warnings = append(warnings, fmt.Sprintf("service %s is removed, because release %d does not have it; its named volumes stay", name, b.RollbackTo))
		case starts[name] && (o.Service.Spec.Mode.Job() || len(p.After().Awaiting(o.Service)) > 0):
			objects = append(objects, api.PlannedObject{Kind: "job", Name: name, Action: api.ActionRuns})
		}
	}
	plan.Objects, plan.Warnings = objects, append(warnings, plan.Warnings...)
	return plan
}
