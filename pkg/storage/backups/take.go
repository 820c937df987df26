package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
)

// backUp answers `orch volume backup`: it backs up each current copy of a volume.
func (s *server) backUp(ctx context.Context, req *api.BackUpRequest, send func(*api.BackupProgress) error) error {
	ctx, stop := s.whileLeading(ctx)
	defer stop()
	if err := s.awaitSteadyMirrors(ctx, req.Volume, send); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	c := newCatalog(s.Replica.Snapshot())
	if err := c.checkPlain(req.Volume); err != nil {
		return err
	}
	copies := c.where(req.Volume, (*volumeCopy).current)
	if len(copies) == 0 {
		return c.notFound(req.Volume)
	}
	anyWritten := slices.ContainsFunc(copies, func(one *volumeCopy) bool { return !c.onlyRead(one) })
	result := &api.BackupProgress{}
	for _, one := range copies {
		if anyWritten && c.onlyRead(one) {
			if one.slot() != 0 {
				result.Warnings = append(result.Warnings, fmt.Sprintf("the copy of %s on %s was not backed up: no task there can make its dump", one.volume, one.hostname))
			}
			continue
		}
		if c.isOnlyClaimed(one) {
			result.Warnings = append(result.Warnings, fmt.Sprintf("the copy of %s on %s was not backed up: no task has used it", one.volume, one.hostname))
			continue
		}
		made, err := s.takeInTurn(ctx, c.backedUpWith(one), req.Store, send)
		if err != nil && s.interruptedByLeader(ctx, err) {
			return errNotLeading
		} else if err != nil {
			return api.Errorf(api.CodeConflict, "volume %s on %s was not backed up: %v", req.Volume, one.hostname, err)
		}
		result.Backups, result.Warnings = append(result.Backups, made.Backups...), append(result.Warnings, made.Warnings...)
		after := newCatalog(s.Replica.Snapshot())
		for i := range made.Backups {
			if b := &made.Backups[i]; b.IsEmpty() { // the node has warned of a dump beside an empty volume
				result.Warnings = append(result.Warnings, after.noFilesWarning(b))
			}
		}
	}
	if err := send(result); err != nil {
		return err
	}
	return newCatalog(s.Replica.Snapshot()).checkTaken(req.Volume, result.Backups, s.Now())
}

// takeInTurn is take after the backups of the same copies that have begun earlier.
func (s *server) takeInTurn(ctx context.Context, group []*volumeCopy, store string, send func(*api.BackupProgress) error) (*api.BackupProgress, error) {
	ctx, finish, err := s.startInTurn(ctx, backupClaims(group)...)
	if err != nil {
		return nil, err
	}
	defer finish()
	return s.take(ctx, ownerOf(rpc.AttemptOf(ctx).ID), group, store, send)
}

func backupClaims(group []*volumeCopy) []claim {
	return mapped(group, func(one *volumeCopy) claim { return claim{claimBackup, one.key()} })
}

// take backs up copies of one node, and records the outcome. If store is empty, each goes to the store of its policy.
// Calls with the same owner make one backup. Without an owner, the backup ends with this call.
func (s *server) take(ctx context.Context, owner string, group []*volumeCopy, store string, send func(*api.BackupProgress) error) (*api.BackupProgress, error) {
	if err := mayWriteStores(s.Replica.Snapshot()); err != nil {
		return nil, err
	}
	began := s.Timestamp()
	work, stop := s.while(ctx, func(snap *api.Snapshot) error { return checkUndisturbed(snap, group) })
	defer stop()
	snap := s.Replica.Snapshot()
	if err := checkUndisturbed(snap, group); err != nil { // a task that has stopped for that is no failure
		return nil, err
	}
	req, failure := newCatalog(snap).takeRequest(group, store)
	var made *api.BackupProgress
	if failure == nil {
		id := s.nameBackup(req, owner, group[0].node)
		if recorded := setOf(s.Replica.Snapshot(), req); len(recorded) > 0 {
			return &api.BackupProgress{Backups: recorded}, nil // an earlier attempt of the call got this far
		}
		made, failure = s.order(work, id, req, group[0], send)
		failure = s.blame(ctx, id, group, failure)
	}
	if failure != nil && (ctx.Err() != nil || errors.Is(failure, errInterrupted)) {
		return nil, failure
	}
	_, err := s.Replica.CommitPlan(ctx, func(snap *api.Snapshot) ([]api.Change, error) {
		if failure != nil {
			return planOutcome(snap, group, store, nil, s.Timestamp(), failure)
		}
		if err := checkAddresses(snap, req); err != nil {
			return nil, err
		}
		return planOutcome(snap, group, store, made.Backups, began, nil)
	})
	if failure != nil {
		s.Log.Warn("backup failed", "volume", group[0].volume, "node", group[0].hostname, "err", failure)
		return nil, failure
	}
	for _, warning := range made.Warnings {
		s.Log.Warn("backup has a warning", "node", group[0].hostname, "warning", warning)
	}
	return made, err
}

// blame returns errInterrupted in place of a failure that a change of the state explains: the node's error may arrive
// first. The node then forgets the order, because the next attempt has the same ID.
func (s *server) blame(ctx context.Context, id string, group []*volumeCopy, failure error) error {
	if failure == nil || errors.Is(failure, errInterrupted) {
		return failure
	}
	snap := s.Replica.Snapshot()
	disturbance := checkUndisturbed(snap, group)
	if disturbance != nil && id != "" && volume.IsReady(snap, group[0].node) {
		s.endOrders(ctx, id, snap.Nodes[group[0].node])
	}
	return cmp.Or(disturbance, failure)
}

// checkAddresses refuses a backup whose store has moved since its start. The new address may be a copy without it.
func checkAddresses(snap *api.Snapshot, req *api.TakeRequest) error {
	for _, v := range req.Volumes {
		if st, _ := storeRecords.Get(snap, v.Store.Name); st != nil && !st.hasAddress(snap, v.Store.Repository) {
			return api.Errorf(api.CodeConflict, "store %s has got another address during the backup: try again", v.Store.Name)
		}
	}
	return nil
}

// checkUndisturbed returns errInterrupted if a transfer, an import or a mirror is about to replace one of the copies.
func checkUndisturbed(snap *api.Snapshot, group []*volumeCopy) error {
	for _, one := range group {
		if hold, _ := api.VolumeHolds.Get(snap, one.volume); hold != nil && slices.Contains(hold.Nodes, one.node) {
			return errInterrupted
		}
		if volume.ImportOf(snap, one.volume) != nil {
			return errInterrupted
		}
		if err := checkMirrorStays(snap, one); err != nil {
			return err
		}
	}
	return nil
}

var snapshotID = regexp.MustCompile(`^[0-9a-f]{64}$`)

// nameBackup gives a request its set, and returns the ID of its order. The ID depends on everything that the records
// of the backups say, so that a leader never records the result of another request.
func (s *server) nameBackup(req *api.TakeRequest, owner string, node api.NodeID) (id string) {
	if req.Set = s.newID(); owner == "" {
		return ""
	}
	parts := []string{owner, string(node)}
	for _, v := range req.Volumes {
		parts = append(parts, fmt.Sprint(v.Name, " ", v.Slot, " ", v.Store.Name, " ", v.Store.Repository, " ", cmp.Or(v.Dump, &api.Dump{}).Kind, " ", v.Generation.Origin))
	}
	if strings.HasPrefix(owner, ownerCall) { // a repeated call finds its records by the set
		req.Set = digest(parts...)
	}
	return owner + digest(parts...)
}

// setOf returns the recorded backups of a request, sorted by volume.
func setOf(snap *api.Snapshot, req *api.TakeRequest) (set []api.VolumeBackup) {
	all, _ := volume.Backups(snap) // takeRequest has reported the error
	for _, v := range req.Volumes {
		if i := slices.IndexFunc(all[v.Name], func(b *api.VolumeBackup) bool { return b.Set == req.Set }); i >= 0 {
			set = append(set, *all[v.Name][i])
		}
	}
	slices.SortFunc(set, func(a, b api.VolumeBackup) int { return cmp.Compare(a.Volume, b.Volume) })
	return set
}

// order has the node of a copy make the backups.
func (s *server) order(ctx context.Context, id string, req *api.TakeRequest, first *volumeCopy, send func(*api.BackupProgress) error) (*api.BackupProgress, error) {
	for _, v := range req.Volumes {
		release, err := s.locks.share(ctx, v.Store.Name)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	made := &api.BackupProgress{}
	unsaved := unsavedWarnings(s.Replica.Snapshot(), req, first.node)
	var torn []string
	err := runOrder(ctx, s, first.node, id, api.CallTakeBackup, req, func(p *api.BackupProgress) error {
		made.Backups, made.Warnings, torn = p.Backups, p.Warnings, p.Torn // only the last response has any
		if p.Step != "" {
			_ = send(&api.BackupProgress{Progress: p.Progress}) // a lost client also ends ctx, and is no failure of the backup
		}
		return nil
	})
	s.forgetTorn(ctx, req, first.hostname, torn)
	if err != nil {
		return nil, err
	}
	made.Warnings = append(made.Warnings, unsaved...)
	made.Backups, err = asOrdered(req, made.Backups, first.hostname, s.Timestamp())
	for i := range made.Backups {
		made.Backups[i].Warning = warningOf(made.Backups[i].Volume, made.Warnings)
	}
	return made, err
}

// longestWarning limits the bytes of a warning in a backup's record.
const longestWarning = 1000

// warningOf joins a node's warnings about the files of one volume. Nodes of all versions begin them in the same way.
func warningOf(volume string, warnings []string) string {
	var own []string
	for _, warning := range warnings {
		if text, isOwn := strings.CutPrefix(warning, "volume "+volume+": "); isOwn {
			own = append(own, text)
		}
	}
	joined := strings.Join(own, "; ")
	return strings.ToValidUTF8(joined[:min(len(joined), longestWarning)], "")
}

// asOrdered returns a node's backups with the facts that the leader knows itself. A worker is not trusted.
func asOrdered(req *api.TakeRequest, made []api.VolumeBackup, hostname string, now time.Time) (backups []api.VolumeBackup, _ error) {
	for _, v := range req.Volumes {
		i := slices.IndexFunc(made, func(b api.VolumeBackup) bool { return b.Volume == v.Name })
		if i < 0 || !snapshotID.MatchString(made[i].ID) {
			return nil, fmt.Errorf("node %s has not answered with a backup of %s", hostname, v.Name)
		}
		if sum := made[i].Digest; sum != "" && !snapshotID.MatchString(sum) { // both are SHA-256 in hex
			return nil, fmt.Errorf("node %s has answered with an invalid digest for the backup of %s", hostname, v.Name)
		}
		b := *bare(&made[i])
		b.Store, b.Node, b.Slot, b.Set, b.Generation = v.Store.Name, hostname, v.Slot, req.Set, v.Generation
		b.Imported, b.Pinned, b.Dump = false, false, ""
		b.VolumeEmpty = made[i].VolumeEmpty
		if v.Dump != nil {
			b.Dump, b.DumpedBy = v.Dump.Kind, dumpedBy(v.Dump)
		}
		if b.At = b.At.UTC(); b.At.After(now) { // the node's clock is ahead: older backups would expire early
			b.At = now
		}
		backups = append(backups, b)
	}
	return backups, nil
}

// takeRequest describes the backup of a group to its node.
func (c *catalog) takeRequest(group []*volumeCopy, store string) (*api.TakeRequest, error) {
	req := &api.TakeRequest{Cluster: c.snap.Cluster.ID}
	for _, one := range group {
		if one.state == api.CopyLost {
			return nil, errors.New(one.lossText())
		}
		now := c.on(one.volume, one.node)
		if now == nil || now.state != api.CopyCurrent {
			return nil, errInterrupted
		}
		if err := c.checkUndisputed(now); err != nil {
			return nil, err
		}
		if err := c.records.CheckPhase(one.volume, volume.BackUp); err != nil {
			return nil, err
		}
		to, err := c.storeFor(one.volume, store)
		if err != nil {
			return nil, err
		}
		access, err := to.accessFor(c.snap, one.node)
		if err != nil {
			return nil, err
		}
		v := api.TakeVolume{Name: one.volume, Slot: one.slot(), Store: access, Dump: c.policies[one.volume].Dump, Generation: now.content().Generation, Keep: c.policies[one.volume].Keep}
		if v.Dump != nil {
			t := c.dumper(one)
			if t == nil {
				name := c.policies[one.volume].Service.Spec.Name
				return nil, fmt.Errorf("service %s has no running task on %s that could dump %s: see `orch why %s`", name, one.hostname, one.volume, shell.Word(name))
			}
			v.Task = t.ID
		}
		for _, b := range c.backupsFor(one.volume) {
			if keyOf(b) == one.key() && b.Store == to.Access.Name && b.Dump == "" && v.Dump == nil {
				v.Parent = b.ID
			}
		}
		req.Volumes = append(req.Volumes, v)
	}
	return req, c.err
}

// checkUndisputed refuses to back up a copy that may be out of date: a restore would prefer its backup to better ones.
func (c *catalog) checkUndisputed(one *volumeCopy) error {
	if c.dispute(one) == nil {
		return nil
	}
	why, do := c.settleDispute(one)
	return fmt.Errorf("%s. First %s", why, do)
}

// storeFor returns the named store, or else that of the volume's policy, or else the only one.
func (c *catalog) storeFor(of, name string) (*store, error) {
	if name := cmp.Or(name, c.policies[of].Store); name != "" {
		return findStore(c.snap, name)
	}
	all, err := storeRecords.All(c.snap)
	switch names := api.SortedKeys(all); {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, errors.New("the cluster has no backup store: `orch volume store create NAME LOCATION` adds one")
	case len(all) > 1:
		return nil, fmt.Errorf("it has no backup policy: choose a store with --to (%s)", strings.Join(names, ", "))
	default:
		return all[names[0]], nil
	}
}

// dumper returns the task that dumps a copy; nil if none runs.
func (c *catalog) dumper(one *volumeCopy) *api.Task {
	for _, t := range tasksWith(c.snap, one.volume, one.node) {
		if t.ServiceID == c.policies[one.volume].Service.ID && t.IsUp() {
			return t
		}
	}
	return nil
}

// planOutcome records an attempt to back up a group. Only an attempt with the policy's store counts for a schedule.
func planOutcome(snap *api.Snapshot, group []*volumeCopy, store string, made []api.VolumeBackup, at time.Time, failure error) (changes []api.Change, _ error) {
	c := newCatalog(snap)
	for i, one := range group {
		var b *api.VolumeBackup
		if failure == nil {
			b = &made[i]
			now := c.on(one.volume, one.node)
			if now == nil || !now.current() || now.content().Generation.Origin != b.Generation.Origin {
				return nil, errInterrupted
			}
			if err := c.checkUndisputed(now); err != nil { // a node may have reported the newer copy during the backup
				return nil, err
			}
			if _, err := findStore(snap, b.Store); err != nil {
				return nil, err
			}
			if known, _ := backupRecords.Get(snap, b.ID); known != nil && known.Set == b.Set && known.Volume == b.Volume {
				return nil, nil // another attempt of the same call has recorded the set
			} else if known != nil {
				return nil, fmt.Errorf("node %s has answered with the snapshot of another backup", one.hostname)
			}
			put, err := c.planRecord(b, now)
			if err != nil {
				return nil, err
			}
			changes = append(changes, put...)
		}
		if p, has := c.policies[one.volume]; has && (store == "" || store == p.Store) {
			put, err := editStatus(snap, one.key(), at, func(s *status) {
				if s.Backup = s.Backup.after(at, failure); b != nil {
					s.Last = bare(b)
				}
			})
			if err != nil {
				return nil, err
			}
			changes = append(changes, put...)
		}
	}
	return changes, nil
}

// editStatus changes a copy's status, or creates it.
func editStatus(snap *api.Snapshot, key string, now time.Time, edit func(*status)) ([]api.Change, error) {
	s, err := statusRecords.Get(snap, key)
	if err != nil {
		return nil, err
	}
	s = cmp.Or(s, &status{Since: now})
	edit(s)
	return statusRecords.Put(snap, key, s)
}
