package recovery

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/seal"
	"github.com/orch-dev/orch/pkg/manager/statefile"
	"github.com/orch-dev/orch/pkg/plan/home"
	"github.com/orch-dev/orch/pkg/plan/oldstate"
	"github.com/orch-dev/orch/pkg/plan/volume"
	"github.com/orch-dev/orch/pkg/rpc"
	"github.com/orch-dev/orch/pkg/storage/backups"
)

// Saved is a state from a backup. It is amended before any leader sees it.
type Saved struct {
	*store.Store
	from      *backups.Fetched
	fromStore bool
	whole     *api.Snapshot // with all nodes
	rehearsal bool
}

// Read reads the whole file of a backup.
func Read(req *api.RestoreRequest, content io.Reader) (*Saved, error) {
	key, err := seal.ParseUnlockKey(req.Key)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "this is not a backup key: give the one that `orch cluster backup-key` printed, which starts with orchkey1-")
	}
	state := store.New()
	head, err := statefile.Read(content, key, rand.Reader, state.Restore)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%v", err)
	}
	return &Saved{Store: state, from: backups.FromFile(head.Made)}, nil
}

// Fetch reads a state from a store of backups.
func Fetch(ctx context.Context, stores backups.Config, req *api.RestoreFromStoreRequest) (*Saved, error) {
	state := store.New()
	fetched, err := backups.FetchState(ctx, stores, req, rand.Reader, state.Restore)
	if err != nil {
		return nil, err
	}
	return &Saved{Store: state, from: fetched, fromStore: true}, amend(state, fetched.PlanAdopt)
}

// Prepare migrates the state, makes it agree with its stores of backups, and returns its cluster.
func (s *Saved) Prepare(ctx context.Context, stores backups.Config, req *api.RestoreRequest) (*api.Cluster, error) {
	if req.Isolate && !req.Rehearse {
		return nil, api.Errorf(api.CodeInvalid, "only a rehearsal can be isolated: give --rehearse too")
	}
	if s.Snapshot().Cluster == nil {
		return nil, api.Errorf(api.CodeInvalid, "the backup contains no cluster")
	}
	err := amend(s.Store, func(snap *api.Snapshot) ([]api.Change, error) { return oldstate.Plan(snap, time.Now().UTC()), nil })
	if err == nil {
		err = amend(s.Store, func(snap *api.Snapshot) ([]api.Change, error) { return s.from.Reconcile(ctx, stores, snap) })
	}
	if err == nil {
		err = amend(s.Store, planUnknownPasts)
	}
	s.whole = s.Snapshot()
	s.rehearsal = req.Rehearse || s.whole.IsRehearsal()
	if err == nil && s.rehearsal {
		err = amend(s.Store, planRehearsal)
	}
	isolates := req.Isolate || (s.rehearsal && !req.AllowOutside)
	if err == nil && isolates {
		err = amend(s.Store, planIsolation)
	}
	return s.Snapshot().Cluster, err
}

// NextEpoch returns the epoch of the restored cluster.
func (s *Saved) NextEpoch(now time.Time) uint64 { return laterEpoch(now, s.Snapshot().Cluster.Epoch) }

// PrepareFor follows Prepare, once the manager at addr can call other nodes. A state from a store loses the workers
// that do not answer. The result says what the restored cluster lacks.
func (s *Saved) PrepareFor(ctx context.Context, manager Survivor, addr string, force bool) (*api.RestoredCluster, error) {
	var silent []*api.Node
	if s.fromStore {
		silent = manager.silentWorkers(ctx, s.Snapshot())
	}
	isLost := func(n *api.Node) bool { return s.rehearsal || n.Role == api.RoleManager || slices.Contains(silent, n) }
	left, err := s.from.Summary(s.whole, isLost)
	if err != nil {
		return nil, err
	}
	left.Rehearsal, left.Isolated = s.rehearsal, s.Snapshot().IsIsolated()
	isGone := func(id api.NodeID) bool { return s.whole.Nodes[id] == nil || isLost(s.whole.Nodes[id]) }
	left.Warnings = slices.Concat(left.Warnings, home.LostWith(s.whole, isGone), backups.WithheldServices(s.Snapshot()))
	if err := amend(s.Store, func(snap *api.Snapshot) ([]api.Change, error) { return planWithout(snap, silent), nil }); err != nil {
		return nil, err
	}
	return left, manager.checkAlone(ctx, s.Snapshot(), addr, force)
}

// readyPatience limits the wait for a restored manager's first report. Before that report, a slow machine has to start its agent.
const readyPatience = time.Minute

// AwaitReady waits until this node is ready, because the user's next command may restore volumes to it. The
// cluster is restored either way.
func (s Survivor) AwaitReady(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readyPatience)
	defer cancel()
	_ = s.Replica.Await(ctx, func(snap *api.Snapshot) (bool, error) {
		self := snap.Nodes[s.Node]
		return self != nil && self.State == api.NodeReady, nil
	})
}

// planWithout removes nodes. Tasks then wait for the volumes of these nodes.
func planWithout(snap *api.Snapshot, nodes []*api.Node) []api.Change {
	return append(volume.PlanRecord(snap), snap.RemoveNodes(time.Now().UTC(), nodes...)...)
}

// planUnknownPasts forgets which nodes have only been workers. They may have been managers after the backup.
func planUnknownPasts(snap *api.Snapshot) (changes []api.Change, _ error) {
	for _, n := range api.Sorted(snap.Nodes) {
		if n.WasManager == api.PastWorkerOnly {
			next := *n
			next.WasManager = api.PastUnknown
			changes = append(changes, api.Change{Node: &next})
		}
	}
	return changes, nil
}

// amend applies changes to a saved state.
func amend(saved *store.Store, plan func(*api.Snapshot) ([]api.Change, error)) error {
	changes, err := plan(saved.Snapshot())
	if err != nil || len(changes) == 0 {
		return err
	}
	entry, err := store.Encode(changes)
	if err != nil {
		return err
	}
	if err, failed := saved.Apply(saved.Index()+1, entry).(error); failed {
		return fmt.Errorf("prepare the saved state: %w", err)
	}
	return nil
}

// workerTimeout limits the wait for workers that may be lost.
const workerTimeout = 5 * time.Second

// silentWorkers returns the workers of a saved state that do not answer with their own certificates.
func (s Survivor) silentWorkers(ctx context.Context, snap *api.Snapshot) []*api.Node {
	ctx, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	workers := slices.DeleteFunc(api.Sorted(snap.Nodes), func(n *api.Node) bool { return n.Role == api.RoleManager })
	var asked sync.WaitGroup
	for i, n := range workers {
		asked.Go(func() {
			// A worker refuses this node, which it does not know yet. That is an answer too.
			if _, err := rpc.Do(ctx, s.Peers.Node(n), api.CallClock, &api.Empty{}); err == nil || errors.As(err, new(*api.Error)) {
				workers[i] = nil
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(workers, func(n *api.Node) bool { return n == nil })
}

// checkAlone fails if managers of a saved state answer, unless force is set. addr is this manager's.
func (s Survivor) checkAlone(ctx context.Context, snap *api.Snapshot, addr string, force bool) error {
	var others []api.SurveyedManager
	for _, n := range snap.Managers() {
		if n.APIAddr() != addr { // this machine, before it was reinstalled
			others = append(others, api.SurveyedManager{Node: n.ID, Name: n.Hostname, Addr: n.APIAddr()})
		}
	}
	others = slices.DeleteFunc(askGroups(ctx, s.Peers, others), func(m api.SurveyedManager) bool { return !m.Answers })
	if len(others) > 0 && !force {
		var names []string
		for _, m := range others {
			names = append(names, m.Name+" ("+m.Addr+")")
		}
		return api.Errorf(api.CodeConflict, "the cluster has managers that answer: %s. A restored cluster would take their nodes away; "+
			"join this node to the cluster instead, or give --force to abandon these managers", strings.Join(names, ", "))
	}
	return nil
}
