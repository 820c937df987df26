package backups

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// The restore of a stack is one transfer with a target for each group of volumes. It only reads the other stack's backups.

func stackCommand(into, from string) string {
	return fmt.Sprintf("orch volume restore --stack %s --from-stack %s", shell.Word(into), shell.Word(from))
}

func checkStackRequest(req *api.TransferRequest) error {
	choosesMore := len(req.Volumes) > 0 || cmp.Or(req.Node, req.From, req.Backup, req.Content) != ""
	switch {
	case req.Kind != api.TransferRestore || choosesMore:
		return api.Errorf(api.CodeInvalid, "only a restore takes a stack, and then neither volumes, nodes nor a backup's ID")
	case req.Stack.Into == "" || req.Stack.From == "":
		return api.Errorf(api.CodeInvalid, "name both stacks: `%s` replaces the data of STACK", stackCommand("STACK", "OTHER"))
	}
	return nil
}

// checkFrom names the right command if --from has a volume or a stack in the place of a node.
func (p *preparation) checkFrom() error {
	from := p.req.From
	if from == "" || p.req.Kind != api.TransferRestore || len(p.req.Volumes) == 0 {
		return nil
	}
	into := p.req.Volumes[0]
	if n, _ := find.Node(p.snap, from); n != nil || p.first(into, func(o *volumeCopy) bool { return o.hostname == from }) != nil {
		return nil
	}
	source := from
	if len(p.users[from]) > 0 || len(p.backups[from]) > 0 {
		source = p.stackOf(from)
	} else if !find.HasServices(p.snap, from) {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "--from takes a node, and %s is none. `%s` gives a stack the data of another one. For a single volume, give --backup ID",
		from, stackCommand(p.stackOf(into), source))
}

// stackOf returns the stack of a volume for advice: one that mounts the volume, or else the start of its name.
func (c *catalog) stackOf(name string) string {
	stack, _, _ := strings.Cut(name, "_")
	for _, u := range c.users[name] {
		stack = cmp.Or(u.Stack, stack)
	}
	return stack
}

// planStack completes the transfer of a stack, or returns the running transfer that the request repeats.
func (p *preparation) planStack() (running *api.Transfer, _ error) {
	pairs, err := p.pair(*p.req.Stack, p.req.At)
	if err != nil {
		return nil, err
	}
	p.paired, p.t.Stack, p.t.Warnings = pairs.backups, &pairs.StackTransfer, pairs.warnings
	if running, err = p.runningInStack(); running != nil || err != nil {
		return running, err
	}
	if err := p.findCopies(api.SortedKeys(p.paired)); err != nil {
		return nil, err
	}
	for _, p.named = range p.groups(p.named) {
		p.to = nil
		if err := p.addGroup(); err != nil {
			return nil, err
		}
		p.warnOtherMoments()
	}
	for _, svc := range membersOf(p.snap, p.t.Stack.Into) {
		migrates := isMigration(p.snap, svc)
		if migrates {
			p.t.Stack.Migrations = append(p.t.Stack.Migrations, svc.Spec.Name)
		}
		if migrates || svc.StartsOnce() {
			p.t.Services = append(p.t.Services, svc.Spec.Name)
		}
	}
	return nil, p.checkStaysInStack()
}

// runningInStack returns the running restore of the stack if it reads the same backups. It refuses beside another one.
func (p *preparation) runningInStack() (*api.Transfer, error) {
	all, err := transferRecords.All(p.snap)
	for _, t := range api.Sorted(all) {
		if t.Phase.Ended() || t.Stack == nil || t.Stack.Into != p.t.Stack.Into {
			continue
		}
		isSame := slices.Equal(t.Stack.LeftOut, p.t.Stack.LeftOut)
		for name, b := range p.paired {
			reads := func(v api.TransferVolume) bool { return v.Name == name && v.Backup != nil && v.Backup.ID == b.ID }
			isSame = isSame && slices.ContainsFunc(t.Volumes, reads)
		}
		if isSame && volume.TargetsAreReady(p.snap, t) {
			return t, nil
		}
		return nil, api.Errorf(api.CodeConflict, "the %s has not ended: wait for it, or end it with `orch volume cancel %s`", volume.Describe(t), shell.Word(t.Volumes[0].Name))
	}
	return nil, err
}

// groups splits copies into those that must be on one node. In a group, a copy with a node comes first.
func (c *catalog) groups(copies []*volumeCopy) (groups [][]*volumeCopy) {
	rest := slices.Clone(copies)
	for len(rest) > 0 {
		group := []*volumeCopy{rest[0]}
		rest = rest[1:]
		for i := 0; i < len(group); i++ {
			rest = slices.DeleteFunc(rest, func(o *volumeCopy) bool {
				joins := c.shareTasks(group[i], o)
				if joins {
					group = append(group, o)
				}
				return joins
			})
		}
		placed := max(slices.IndexFunc(group, func(o *volumeCopy) bool { return o.node != "" }), 0)
		group[0], group[placed] = group[placed], group[0]
		groups = append(groups, group)
	}
	return groups
}

// shareTasks reports whether tasks tie two copies to one node. A copy may be one that no node has yet.
func (c *catalog) shareTasks(a, b *volumeCopy) bool {
	withA := c.together(a)
	if slices.ContainsFunc(c.together(b), func(o *volumeCopy) bool { return slices.Contains(withA, o) }) {
		return true
	}
	mountsA := func(svc *api.Service) bool { return slices.Contains(c.services(a.volume), svc) }
	return a.slot() == b.slot() && slices.ContainsFunc(c.services(b.volume), mountsA)
}

// warnOtherMoments warns if volumes of the same tasks get files from different backups.
func (p *preparation) warnOtherMoments() {
	files := mapped(p.named, func(o *volumeCopy) *api.VolumeBackup { return p.paired[o.volume] })
	files = slices.DeleteFunc(files, func(b *api.VolumeBackup) bool { return b.Dump != "" })
	for _, b := range files {
		if b.Set != files[0].Set {
			p.warn("volumes %s and %s have no backups of the same moment", files[0].Volume, b.Volume)
		}
	}
}

// checkStaysInStack refuses to move or replace a volume of another stack. A volume that is left out may have to go
// along to another node, and a database may write to it while it loads its dump.
func (p *preparation) checkStaysInStack() error {
	for _, v := range p.t.Volumes {
		names := []string{v.Name}
		if v.Backup != nil && v.Backup.Dump != "" {
			svc, _, err := p.loaderOf(v.Name, v.Backup)
			if err != nil {
				return err
			}
			names = append(names, secondVolumes(svc, &v, p.snap.Nodes[p.t.TargetOf(v)])...)
		}
		for _, name := range names {
			if other := p.outsider(name, p.t.Stack.StackRestore); other != "" {
				return api.Errorf(api.CodeConflict, "the restore would move or replace the volume %s, which belongs to %s too: first give stack %s a volume of its own",
					name, other, p.t.Stack.Into)
			}
		}
	}
	return nil
}

// checkDirection guards against swapped stacks. The source has backups. If the volumes to replace have some too, either
// stack may be production, so the caller must name the one to overwrite again. A dry run only gets a warning.
func checkDirection(snap *api.Snapshot, t *api.Transfer, consent api.Consent, dryRun bool) error {
	if t.Stack == nil {
		return nil
	}
	c, id := newCatalog(snap), api.LapseID("overwrite:"+t.Stack.Into)
	if !slices.ContainsFunc(volume.Names(t), c.isBackedUp) || slices.Contains(consent.Accepted, id) {
		return nil
	}
	doubt := fmt.Sprintf("stack %s has backups of its own, so it may be production", t.Stack.Into)
	if dryRun {
		t.Warnings = append(t.Warnings, fmt.Sprintf("%s: the restore needs the confirmation %s", doubt, id))
		return nil
	}
	err := api.Errorf(api.CodeConflict, "nothing was changed: %s. This command replaces the data of %s. If you mean that, give --accept %s", doubt, t.Stack.Into, shell.Word(id))
	return api.NeedsAccept(err, []api.LapseID{id})
}
