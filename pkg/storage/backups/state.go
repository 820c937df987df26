package backups

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/plan/network"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/storage/backups/restic"
)

const (
	// stateFile is the cluster's state in a snapshot, in the format of pkg/manager/statefile.
	stateFile = "cluster-state"
	// The state is saved at least each stateEvery, and after a change with a gap of stateGap.
	stateEvery = 24 * time.Hour
	stateGap   = 10 * time.Second
	// storeTick is how often the leader looks for work on the stores.
	storeTick = time.Second
)

// takesState reports whether the cluster saves its state in the store. A cluster that only reads another cluster's
// backups does not, nor does a rehearsal.
func (st *store) takesState(snap *api.Snapshot) bool {
	if snap.IsRehearsal() {
		return false
	}
	if !st.Borrowed {
		return true
	}
	svc, _ := firstPolicyOn(snap, st.Access.Name)
	return svc != nil
}

// essence is a digest of the parts of the state that a restore must not miss.
type essence [sha256.Size]byte

// essenceOf leaves out what changes all the time: tasks, the nodes' reports, blocks, learned calls, timers and the outcomes of attempts.
func essenceOf(snap *api.Snapshot) essence {
	versions := map[string]api.Index{"cluster": snap.Cluster.Meta.Modified}
	for id, svc := range snap.Services {
		versions["service/"+string(id)] = svc.Meta.Modified
	}
	for id, f := range snap.Files {
		versions["file/"+string(id)] = f.Meta.Modified
	}
	for id, n := range snap.Networks {
		versions["network/"+string(id)] = n.Meta.Modified
	}
	access := map[string]api.StoreAccess{}
	for key, r := range snap.Records {
		switch r.Kind {
		case statusRecords.Name, stateRecords.Name, transferRecords.Name, api.BlockKind, volume.StatusRecords.Name, volume.HealthRecords.Name,
			"mirror failover", "mirror held open", "mirror wait", "mirror shutdown", "mirror image fault", "notification timers", "calls":
		case api.Mirrors.Name: // after a restore, the copies themselves say which is the newest
			if m, err := api.Mirrors.Get(snap, r.ID); err == nil {
				versions[fmt.Sprint(key, m.ID, m.Made, m.MirrorSpec)] = 0
			}
		case api.ListKind:
			versions[string(key)] = r.Meta.Modified
			if network.IsBlockedList(r) { // a list of bans may change every minute
				versions[string(key)] = 0
			}
		case storeRecords.Name:
			if st, err := storeRecords.Get(snap, r.ID); err == nil {
				access[r.ID] = st.Access
			}
		default:
			versions[string(key)] = r.Meta.Modified
		}
	}
	labels := map[api.NodeID]map[string]string{}
	for id, n := range snap.Nodes {
		labels[id] = n.Labels
	}
	sum := sha256.New()
	out := json.NewEncoder(sum) // sorts the keys, and cannot fail with these types
	_, _, _ = out.Encode(versions), out.Encode(access), out.Encode(labels)
	return essence(sum.Sum(nil))
}

// stateDue reports whether the state should be saved in a store now. Changed: the store lacks the current essence.
func (st *store) stateDue(changed bool, now time.Time) bool {
	since := now.Sub(st.State.Succeeded).Abs()
	if st.State.Failures > 0 {
		return st.State.mayRetry(now)
	}
	return since >= stateEvery || changed && since >= stateGap
}

// tendStores saves the state in each store, and deletes what has expired there, until ctx ends. A store that hangs
// does not delay the others.
func (s *server) tendStores(ctx context.Context) {
	if mayWriteStores(s.Replica.Snapshot()) != nil {
		return
	}
	var jobs sync.WaitGroup
	defer jobs.Wait()
	tick := time.NewTicker(storeTick)
	defer tick.Stop()
	var seen *api.Snapshot
	var current essence
	var stores map[string]*store
	saved := map[string]essence{} // by the repository's ID: of the last attempt in this term
	for ctx.Err() == nil {
		if snap := s.Replica.Snapshot(); snap != seen && snap.Cluster != nil {
			seen = snap
			if stores, _ = storeRecords.All(snap); len(stores) > 0 {
				current = essenceOf(snap)
			}
		}
		for name, st := range stores {
			if st.pruneDue(seen, s.Now()) { // first: an earlier leader may still be pruning
				if release, ok := s.locks.tryAlone(name); ok {
					jobs.Go(func() { defer release(); s.prune(ctx, st) })
				}
			}
			if st.takesState(seen) && st.stateDue(saved[st.RepositoryID] != current, s.Now()) {
				if running, finish, other := s.TryStart(ctx, claim{claimState, name}); other == nil {
					saved[st.RepositoryID] = current
					jobs.Go(func() { defer finish(); s.saveState(running, st) })
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// saveState backs up the cluster's state to a store, and records the outcome.
func (s *server) saveState(ctx context.Context, st *store) {
	at := s.Timestamp() // a saved state has everything up to this time
	saved, failure := s.writeState(ctx, st)
	if failure != nil {
		at = s.Timestamp()
	}
	s.noteOutcome(ctx, st, "back up the cluster's state", failure, func(snap *api.Snapshot) ([]api.Change, error) {
		changes, err := planStoreEdit(snap, st, func(next *store) { next.State = next.State.after(at, failure) })
		if err != nil || failure != nil {
			return changes, err
		}
		recorded, err := planSavedState(snap, st.Access.Name, saved)
		return append(changes, recorded...), err
	})
}

// noteOutcome logs the failure of work on a store, and commits its outcome. Work that ended with the term has
// no outcome.
func (s *server) noteOutcome(ctx context.Context, st *store, work string, failure error, plan func(*api.Snapshot) ([]api.Change, error)) {
	if ctx.Err() != nil {
		return
	}
	if failure != nil {
		s.Log.Warn("cannot "+work, "store", st.Access.Name, "err", failure)
	}
	_, err := s.Replica.CommitPlan(ctx, plan)
	if err != nil && api.CodeOf(err) != api.CodeNotFound {
		s.Log.Warn("cannot record the attempt to "+work, "store", st.Access.Name, "err", err)
	}
}

func (s *server) writeState(ctx context.Context, st *store) (none savedState, _ error) {
	release, err := s.locks.share(ctx, st.Access.Name)
	if err != nil {
		return none, err
	}
	defer release()
	key, err := stateKey(st.Key)
	if err != nil {
		return none, err
	}
	repo, err := s.cfg.Open(st.owner(), 0) // so that a key that would not open the repository after a disaster fails now
	if err != nil {
		return none, err
	}
	defer repo.Close()
	snap := s.Replica.Snapshot()
	save, err := s.Replica.Save()
	if err != nil {
		return none, err
	}
	head := statefile.Header{Cluster: snap.Cluster.ID, Index: snap.Index, Made: s.Timestamp()}
	if self := snap.Nodes[s.Node]; self != nil {
		head.Orch = self.Info.OrchVersion
	}
	var content bytes.Buffer
	if err := statefile.Write(&content, head, key, s.Rand, save); err != nil {
		return none, err
	}
	saved, err := repo.BackupStream(ctx, stateFile, &content, restic.Backup{
		Tags: restic.Tags{State: true, Cluster: head.Cluster, Epoch: snap.Cluster.Epoch}, Host: s.cfg.Hostname, Time: head.Made,
	})
	if isWrongKey(err) {
		return none, fmt.Errorf("the store's key does not open the repository any more. If its password was changed, give orch the new one: "+
			"`orch volume store create %s %s --key-file FILE`. Keep the old key for the states that were saved before", shell.Word(st.Access.Name), shell.Word(st.Access.Repository))
	}
	return savedState{ID: saved.ID, At: head.Made, Epoch: snap.Cluster.Epoch}, err
}
