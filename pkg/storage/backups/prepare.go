package backups

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/volume"
)

// preparation turns a request into a transfer. It is pure.
type preparation struct {
	*catalog
	req *api.TransferRequest
	now time.Time
	t   *api.Transfer

	named []*volumeCopy // the current copies of the request's volumes; without a node if there is none
	to    *api.Node
	// paired has the backups of another stack, by the names of the volumes that get them. The restore of a stack sets
	// named and to for one group of volumes after the other.
	paired map[string]*api.VolumeBackup
}

// prepare returns the transfer for a request, and the changes that start it. A repeated request gets the transfer
// that is running, without changes.
func prepare(snap *api.Snapshot, req *api.TransferRequest, id string, now time.Time) (*api.Transfer, []api.Change, error) {
	p := &preparation{catalog: newCatalog(snap), req: req, now: now}
	p.t = &api.Transfer{ID: id, Kind: req.Kind, Phase: api.TransferCopying, Epoch: snap.Cluster.Epoch, Started: now}
	if err := cmp.Or(checkRequest(req), p.err, p.checkFrom()); err != nil {
		return nil, nil, err
	}
	plan := p.planVolumes
	if req.Stack != nil {
		plan = p.planStack
	}
	if running, err := plan(); running != nil || err != nil {
		return running, nil, err
	}
	changes, err := p.supersede()
	if err != nil {
		return nil, nil, err
	}
	put, err := transferRecords.Put(snap, id, p.t)
	return p.t, api.Merge(changes, put), err
}

// planVolumes completes the transfer of the request's volumes, or returns the running transfer that the request repeats.
func (p *preparation) planVolumes() (running *api.Transfer, _ error) {
	if t := p.records.Transfer(p.req.Volumes[0]); t != nil && p.repeats(t) {
		return t, nil
	}
	if err := p.findCopies(p.req.Volumes); err != nil {
		return nil, err
	}
	if err := p.addGroup(); err != nil {
		return nil, err
	}
	p.t.Services = serviceNames(p.services(volume.Names(p.t)...))
	if !slices.ContainsFunc(p.named, p.isUsed) {
		p.t.Services = nil
		p.warn("no replica uses this copy of %s at present: the running ones keep their own data", p.named[0].volume)
	}
	return nil, nil
}

// addGroup adds the named copies, and those that must go along, with one target.
func (p *preparation) addGroup() error {
	if err := p.findTarget(); err != nil {
		return err
	}
	if p.t.To == "" {
		p.t.To, p.t.ToName = p.to.ID, p.to.Hostname
	}
	for _, step := range []func() error{p.addNamed, p.addOthers, p.checkNodes} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// isUsed returns false for the copy of a replica that was scaled away.
func (p *preparation) isUsed(one *volumeCopy) bool {
	return len(p.users[one.volume]) == 0 || len(one.slots) == 0 || one.slot() == 0 || p.scheduled(one) || len(tasksWith(p.snap, one.volume, one.node)) > 0 ||
		len(p.where(one.volume, (*volumeCopy).current)) == 1
}

func checkRequest(req *api.TransferRequest) error {
	switch restore := req.Kind == api.TransferRestore; {
	case !restore && req.Kind != api.TransferMove && req.Kind != api.TransferUse:
		return api.Errorf(api.CodeInvalid, "unknown kind of transfer %q: use restore, move or use", req.Kind)
	case req.Stack != nil:
		return checkStackRequest(req)
	case len(req.Volumes) == 0 || slices.Contains(req.Volumes, ""):
		return api.Errorf(api.CodeInvalid, "name a volume: `orch volume ls` lists them")
	case !restore && (req.Backup != "" || !req.At.IsZero()), req.Backup != "" && !req.At.IsZero():
		return api.Errorf(api.CodeInvalid, "only a restore selects a backup, by either a time or an ID")
	case req.Content != "" && (req.Kind != api.TransferUse || len(req.Volumes) > 1 || req.Content == req.Volumes[0]):
		return api.Errorf(api.CodeInvalid, "only `orch volume use` takes the content of another volume, and gives it to one volume")
	}
	return nil
}

// repeats reports whether the request asks for a running transfer.
func (p *preparation) repeats(t *api.Transfer) bool {
	if t.Stack != nil {
		return false
	}
	to, _ := find.Node(p.snap, p.req.Node)
	if t.Kind != p.req.Kind || p.req.Node != "" && (to == nil || to.ID != t.To) || !volume.IsReady(p.snap, t.To) {
		return false
	}
	chosen := p.req.Backup == "" && p.req.Content == ""
	if b := t.Volumes[0].Backup; b != nil && !p.req.At.IsZero() {
		newer := func(o *api.VolumeBackup) bool {
			return keyOf(o) == keyOf(b) && o.At.After(b.At) && !o.At.After(p.req.At)
		}
		chosen = !slices.ContainsFunc(p.backupsFor(b.Volume), newer) && !b.At.After(p.req.At)
	}
	for _, v := range t.Volumes {
		chosen = chosen || v.Backup != nil && p.req.Backup != "" && strings.HasPrefix(v.Backup.ID, p.req.Backup) || p.req.Content != "" && v.Staged == p.req.Content
	}
	return chosen && !slices.ContainsFunc(p.req.Volumes, func(name string) bool { return !slices.Contains(volume.Names(t), name) })
}

// supersede ends the transfers of the same volumes that wait for a lost node. It refuses if another one is running.
func (p *preparation) supersede() (changes []api.Change, _ error) {
	for _, name := range append(volume.Names(p.t), cmp.Or(p.req.Content, p.t.Volumes[0].Name)) {
		other := volume.Read(p.snap.With(changes)).Transfer(name)
		switch {
		case other == nil:
			continue
		case volume.TargetsAreReady(p.snap, other):
			return nil, api.Errorf(api.CodeConflict, "the %s has not ended: wait for it, or end it with `orch volume cancel %s`", volume.Describe(other), shell.Word(name))
		}
		changes = api.Merge(changes, fail(p.snap.With(changes), other, "its node was lost, and the "+volume.Describe(p.t)+" has replaced it", p.now))
		put, err := transferRecords.Put(p.snap, other.ID, other)
		if err != nil {
			return nil, err
		}
		changes = api.Merge(changes, put)
	}
	return changes, nil
}

// findCopies finds the current copy of each named volume.
func (p *preparation) findCopies(names []string) error {
	for _, name := range names {
		if slices.ContainsFunc(p.named, func(o *volumeCopy) bool { return o.volume == name }) {
			continue
		}
		if err := p.checkPlain(name); err != nil {
			return err
		}
		if err := p.records.CheckPhase(name, volume.Replace); err != nil { // p.move checks a move
			return err
		}
		one, err := p.currentCopy(name)
		if err != nil {
			return err
		}
		p.named = append(p.named, one)
	}
	return nil
}

// copyOn returns the copy that --from names. all are the current copies of one volume.
func (p *preparation) copyOn(from string, all []*volumeCopy) (*volumeCopy, error) {
	node, _ := find.Node(p.snap, from)
	for _, one := range all {
		if other := namesake(one, all); other != nil && one.hostname == from {
			return nil, api.Errorf(api.CodeConflict, "volume %s has copies on two nodes that are called %s: give --from %s for that of replica %d, or --from %s for that of replica %d",
				one.volume, from, one.node, one.slot(), other.node, other.slot())
		}
		if one.hostname == from || string(one.node) == from || node != nil && one.node == node.ID {
			return one, nil
		}
	}
	return nil, api.Errorf(api.CodeNotFound, "volume %s has no current copy on %s, only on %s", all[0].volume, from, hostnames(all))
}

func (p *preparation) currentCopy(name string) (*volumeCopy, error) {
	all := p.where(name, (*volumeCopy).current)
	from := p.req.From
	if len(all) > 0 && all[0].slot() == 0 && p.req.Kind == api.TransferRestore {
		from = cmp.Or(from, p.req.Node) // a global service's copy stays on its node
	}
	lost := p.where(name, func(o *volumeCopy) bool { return o.state == api.CopyLost })
	switch {
	case len(all) == 0 && p.req.Kind == api.TransferMove:
		return nil, p.notFound(name)
	case len(all) == 0:
		return &volumeCopy{volume: name, state: api.CopyNone, slots: p.slotsWithout(name)}, nil
	case from != "":
		return p.copyOn(from, all)
	case len(all) == 1:
		return all[0], nil
	case len(lost) == 1 && p.req.Kind == api.TransferRestore && p.req.Backup == "" && p.req.At.IsZero():
		return lost[0], nil
	}
	return nil, api.Errorf(api.CodeConflict, "volume %s has separate copies on %s: choose one with --from NODE", name, hostnames(all))
}

// slotsWithout returns the slots that would use a volume that no node has.
func (c *catalog) slotsWithout(name string) []int {
	for _, u := range c.users[name] {
		if u.Spec.Mode.Global() {
			return []int{0}
		}
		for slot := 1; slot <= u.Spec.Replicas; slot++ {
			if volume.TaskOf(u.Service, slot, "").Fill(u.mount.Source, nil) == name {
				return []int{slot}
			}
		}
	}
	return []int{1}
}

// add adds a volume to the transfer, with a scratch volume for its next content.
func (p *preparation) add(one *volumeCopy) (*api.TransferVolume, error) {
	v := api.TransferVolume{
		Name: one.volume, From: one.node, FromName: one.hostname, Slots: one.slots, Lost: one.state == api.CopyLost,
		Staged: scratchName(p.t.ID, len(p.t.Volumes)), Kept: p.keptName(one.volume), InMirror: p.records.IsMirrored(one.volume),
	}
	if p.to.ID != p.t.To {
		v.To, v.ToName = p.to.ID, p.to.Hostname
	}
	if m := p.records.Mirror(v.Name); m != nil && m.Seen[p.to.ID].Primary {
		return nil, api.Errorf(api.CodeConflict, "node %s still has the mirror %s from before the cluster was recovered or restored: first run `orch volume forget %[2]s`", p.to.Hostname, shell.Word(v.Name))
	}
	if len(v.Slots) == 0 {
		v.Slots = p.slotsWithout(one.volume)
	}
	if one.node != p.to.ID {
		// The newer data of a disputed copy may be in a directory that other replicas use too.
		choosesNewer := p.req.Kind == api.TransferUse && p.req.Content == "" && p.hasNewerOn(one, p.to.ID)
		if there := p.on(one.volume, p.to.ID); there != nil && there.current() && !choosesNewer {
			return nil, p.refuseOccupied(there)
		}
		if one.slot() == 0 && one.node != "" {
			return nil, api.Errorf(api.CodeConflict, "volume %s belongs to its node %s, because its service is global: it cannot go to another node", one.volume, one.hostname)
		}
	}
	p.t.Volumes = append(p.t.Volumes, v)
	return &p.t.Volumes[len(p.t.Volumes)-1], p.checkPlain(one.volume)
}

// refuseOccupied refuses a target that has other current data of the volume. It suggests a deletion only if no replica
// has that data, and no stamp puts it in doubt.
func (p *preparation) refuseOccupied(there *volumeCopy) error {
	advice := "choose another node"
	if there.loss.HasVanished() {
		advice += fmt.Sprintf(", or first decide about that copy, which %s: see `orch doctor`", there.loss.Text(there.hostname))
	} else if p.checkRemovable(there, false) == nil {
		advice += fmt.Sprintf(". If you no longer need that data, `orch volume rm %s --node %s` deletes it", shell.Word(there.volume), shell.Word(there.hostname))
	}
	return api.Errorf(api.CodeConflict, "node %s has its own current copy of %s, with other data: %s", there.hostname, there.volume, advice)
}

// keptName returns an unused name for the previous content of a volume.
func (p *preparation) keptName(of string) string {
	ended, _ := transferRecords.All(p.snap) // their nodes may not have listed the names yet
	for at := p.now; ; at = at.Add(time.Second) {
		name, used := of+"_before-"+at.Format("20060102-150405"), false
		for _, t := range ended {
			used = used || slices.ContainsFunc(t.Volumes, func(v api.TransferVolume) bool { return v.Kept == name })
		}
		if !used && len(p.copies[name]) == 0 {
			return name
		}
	}
}

// addNamed adds the request's volumes.
func (p *preparation) addNamed() error {
	for _, one := range p.named {
		if p.req.Kind == api.TransferMove && one.node == p.to.ID {
			continue
		}
		v, err := p.add(one)
		switch {
		case err != nil:
		case p.req.Kind == api.TransferRestore:
			err = p.restore(v, one)
		case p.req.Kind == api.TransferMove:
			err = p.move(v)
		case p.req.Content != "":
			v.Staged = p.req.Content
		default:
			err = p.useOld(v)
		}
		if err != nil {
			return err
		}
	}
	if len(p.t.Volumes) == 0 {
		return api.Errorf(api.CodeConflict, "volume %s is on node %s already", p.named[0].volume, p.to.Hostname)
	}
	return nil
}

// addOthers adds the volumes that the same tasks need on the target. They keep their data if their node has it.
func (p *preparation) addOthers() error {
	for _, one := range p.together(p.named...)[len(p.named):] {
		if one.node == p.to.ID && !p.restoresAlong(one) {
			continue
		}
		v, err := p.add(one)
		switch {
		case err != nil:
		case p.returnsAlong(one):
			err = p.useOld(v)
		case p.req.Kind == api.TransferRestore && v.Lost && !volume.CanSwitch(p.snap, p.records.Mirror(v.Name)):
			if err = p.restore(v, one); api.CodeOf(err) == api.CodeNotFound {
				err = api.Errorf(api.CodeDataLoss, "the same tasks need the volume %s, which has no backup that fits, and %s: "+
					"bring its data back, or give the volume up with `orch volume forget %[1]s`, so that it starts empty", shell.Word(one.volume), one.lossText())
			}
		default:
			err = p.move(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restoresAlong reports whether a restore also brings back another volume that has vanished from its target.
func (p *preparation) restoresAlong(one *volumeCopy) bool {
	return p.req.Kind == api.TransferRestore && one.loss.HasVanished() && p.lastBackup(one) != nil
}

// returnsAlong reports whether `orch volume use` also returns to the old copy of another volume of the same tasks. A
// volume keeps its newer data if it was only its neighbour that has vanished.
func (p *preparation) returnsAlong(one *volumeCopy) bool {
	if p.req.Kind != api.TransferUse || p.req.Content != "" || p.records.IsMirrored(one.volume) {
		return false
	}
	survives := p.named[0].loss.HasVanished() && one.state == api.CopyCurrent
	return !survives && p.on(one.volume, p.to.ID) != nil
}

func (p *preparation) move(v *api.TransferVolume) error {
	if err := p.records.CheckPhase(v.Name, volume.Move); err != nil {
		return err
	}
	if volume.CanSwitch(p.snap, p.records.Mirror(v.Name)) {
		v.Mirrored, v.Staged, v.Kept = true, "", ""
		return nil
	}
	from := p.on(v.Name, v.From)
	if v.Lost {
		why, do := p.wayOn(from, p.now)
		return api.Errorf(api.CodeConflict, "volume %s: %s. First %s", v.Name, why, do)
	}
	if p.dispute(from) != nil {
		why, do := p.settleDispute(from)
		return api.Errorf(api.CodeConflict, "volume %s: %s. First %s", v.Name, why, do)
	}
	v.Moved = true
	return nil
}

func (p *preparation) useOld(v *api.TransferVolume) error {
	old := p.on(v.Name, p.to.ID)
	settlesDispute := old != nil && p.dispute(old) != nil || p.hasNewerOn(p.on(v.Name, v.From), p.to.ID)
	if old == nil || old.state != api.CopyOld && !settlesDispute {
		return api.Errorf(api.CodeNotFound, "node %s has no old copy of %s: `orch volume ls` lists the copies", p.to.Hostname, v.Name)
	}
	v.Staged, v.Kept = "", ""
	return nil
}

func (p *preparation) restore(v *api.TransferVolume, one *volumeCopy) error {
	chosen, err := p.chooseBackup(one)
	if err == nil {
		err = cmp.Or(p.checkFits(v.Name, chosen), p.checkHasFiles(one, chosen))
	}
	if err != nil {
		return err
	}
	v.Backup = bare(chosen)
	isPaired := p.paired[v.Name] != nil // the user has asked for another volume's data
	if p.req.Backup == "" && !isPaired {
		p.warnEarlierData(chosen)
	}
	p.t.Warnings = append(p.t.Warnings, p.formatWarnings(v.Name, chosen)...)
	p.t.Warnings = append(p.t.Warnings, p.contentWarnings(chosen)...)
	if !isPaired {
		p.warnAboutChoice(v, one, chosen)
	}
	if v.Backup.Dump != "" {
		svc, _, err := p.loaderOf(v.Name, v.Backup)
		if err != nil {
			return err
		}
		p.t.Warnings = append(p.t.Warnings, p.loadWarnings(svc, v, p.to)...)
		if !isPaired && (svc.UpdatedAt.After(v.Backup.At) || v.Backup.Volume != v.Name) {
			p.warn("%s has changed since the backup. If a password has, too: the database's users get the passwords that they had in the backup", svc.Spec.Name)
		}
	}
	if one.loss == volume.NodeAway && p.snap.Nodes[v.From] != nil && slices.ContainsFunc(p.services(v.Name), func(svc *api.Service) bool { return !svc.Spec.Task.Singleton }) {
		p.warn("if node %s is only cut off, its task may still write to the old copy there. These writes are not in the restored volume. "+
			"The task is stopped when the node returns, and its copy stays unused", v.FromName)
	}
	return nil
}

// warnAboutChoice warns if a backup may not have the data that the user expects of the volume.
func (p *preparation) warnAboutChoice(v *api.TransferVolume, one *volumeCopy, chosen *api.VolumeBackup) {
	if plain := p.req.Backup == "" && p.req.At.IsZero(); plain && one.isNewerThan(chosen) && !chosen.At.Equal(one.content().Base) {
		p.warn("backup %.12s has the data that the last restore of %s has replaced: `orch volume backups %[2]s` lists the others", chosen.ID, shell.Word(v.Name))
	}
	if skipped := p.replacedAfter(one, chosen); skipped != nil && p.req.Backup == "" && p.req.At.IsZero() {
		p.warn("backup %.12s of %s is newer, but has the data that the last restore of %s has replaced: --backup %.12[1]s takes it", skipped.ID, dateOf(skipped), v.Name)
	}
	if p.isForeign(chosen) {
		p.warn("backup %.12s was made by another cluster (%.12s), on its node %s", chosen.ID, chosen.Cluster, chosen.Node)
	}
	if old := p.newerOldCopy(one, chosen); old != nil && p.req.Backup == "" && p.req.At.IsZero() {
		p.warn("node %s has an old copy of %s that is newer than the backup, from %s: `%s` goes on with that copy", old.hostname, v.Name, utcDate(old.record.Left), p.useCommand(one, old))
	}
	if v.Backup.Volume != v.Name {
		p.warn("backup %.8s is of another volume: %s gets a copy of the data of %s", v.Backup.ID, v.Name, v.Backup.Volume)
	}
}

func (p *preparation) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.t.Warnings, text) {
		p.t.Warnings = append(p.t.Warnings, text)
	}
}
