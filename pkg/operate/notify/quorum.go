package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/atomicfile"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/plan/reboot"
	"github.com/orch-dev/orch/pkg/rpc"
)

// quorumWatch reports a lost quorum and its end. Nothing can be replicated without a quorum, so the managers ask each
// other whether one has reported it.
type quorumWatch struct {
	Config
	running atomic.Pointer[server] // nil on a worker

	mu   sync.Mutex
	told []string // the targets that have heard of the loss from this manager, and not of its end
}

// quorumFile is the content of Config.QuorumFile.
type quorumFile struct {
	Cluster string   `json:"cluster"`
	Told    []string `json:"told"`
}

func (w *quorumWatch) answer(context.Context, *api.Empty) (*api.QuorumWatch, error) {
	s := w.running.Load()
	if s == nil {
		return nil, api.Errorf(api.CodeUnavailable, "this node is not a running manager")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return &api.QuorumWatch{HasLeader: s.HasLeader(), Told: slices.Clone(w.told)}, nil
}

// run keeps a loop for each target, so that a slow one delays no other.
func (w *quorumWatch) run(ctx context.Context, s server) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	defer w.running.Store(nil)
	var watched sync.Map // names of targets
	for wait.Sleep(ctx, tick) {
		snap := s.Replica.LastKnown()
		if snap.Cluster == nil {
			continue
		}
		if w.running.Load() == nil {
			w.load(snap.Cluster.ID)
			w.running.Store(&s)
		}
		targets, _ := listeners(snap) // the leader logs unreadable records
		for name := range targets {
			if _, has := watched.LoadOrStore(name, true); !has {
				loops.Go(func() {
					defer watched.Delete(name)
					w.watchFor(ctx, s, name)
				})
			}
		}
	}
	return nil
}

// watchFor serves one target until it is removed.
func (w *quorumWatch) watchFor(ctx context.Context, s server, name string) {
	var leaderless news.Timer
	var tried attempts
	var m *news.Message   // kept for retries
	mayHaveHeard := false // of the loss: an attempt got no answer
	for last := s.Now(); wait.Sleep(ctx, tick); {
		snap, now := s.Replica.LastKnown(), s.Now()
		t, _ := targetRecords.Get(snap, name)
		if t == nil || t.Type == api.NotifyHeartbeat {
			w.remember(s, name, false)
			return
		}
		if mayHaveHeard && s.HasLeader() { // the target must then hear of the end too
			w.remember(s, name, true)
			mayHaveHeard = false
		}
		view := quorumView{self: s.Node, target: name, told: w.hasTold(name), patience: quorumPatience(t.After, s.Replica.Raft.ElectionTimeout())}
		isPlanned := !view.told && reboot.PlannedAt(snap, now).TakesQuorum()
		leaderless, last = leaderless.Next(!s.HasLeader() && !isPlanned, now.Sub(last), view.patience), now
		if view.leaderless = leaderless; !view.needsOthers() {
			m, tried = nil, attempts{}
			continue
		}
		view.others = s.askManagers(ctx, snap)
		var next news.Message
		switch view.decide() {
		case stay:
			continue
		case standBack:
			leaderless.Lasted = 0 // so that a restart of the other manager causes no second message
			continue
		case leaveToOther:
			w.remember(s, name, false)
			continue
		case tellLoss:
			next = w.loss(s, snap, view.others)
		case tellEnd:
			next = news.NewQuorumBack(w.Hostname)
		}
		if m == nil || m.Event != next.Event {
			m = s.stamp(next)
		}
		if !tried.mayRetry(s.Timestamp()) {
			continue
		}
		if failure := w.tell(ctx, s, name, t, m, &tried); failure == nil {
			m, tried, mayHaveHeard = nil, attempts{}, false
		} else if failure.Unanswered && m.Event == news.QuorumLost {
			mayHaveHeard = true
		}
	}
}

// tell makes one attempt, and returns its failure or nil.
func (w *quorumWatch) tell(ctx context.Context, s server, name string, t *send.Target, m *news.Message, tried *attempts) *send.Error {
	_, failure := s.send(ctx, t, m)
	if failure == nil {
		w.remember(s, name, m.Event == news.QuorumLost)
	} else if tried.fail(s.Timestamp(), failure); ctx.Err() == nil {
		s.Log.Warn("cannot deliver a notification about the quorum; will retry", "target", name, "err", failure.Reason)
	}
	return failure
}

func (w *quorumWatch) loss(s server, snap *api.Snapshot, others map[api.NodeID]*api.QuorumWatch) news.Message {
	group, voters, missing := s.Replica.Raft.Stats(), 0, []string(nil)
	for _, n := range find.Nodes(snap) {
		if group.Votes(n.ID) {
			if voters++; n.ID != s.Node && others[n.ID] == nil {
				missing = append(missing, n.Hostname)
			}
		}
	}
	return news.NewQuorumLost(w.Hostname, voters, missing, s.Replica.BrokenDisks()...)
}

// askManagers returns the answers of the other managers that respond.
func (s server) askManagers(ctx context.Context, snap *api.Snapshot) map[api.NodeID]*api.QuorumWatch {
	ctx, cancel := context.WithTimeout(ctx, feature.CheckTimeout)
	defer cancel()
	answers := make(map[api.NodeID]*api.QuorumWatch)
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, n := range find.ManagersBut(snap, s.Node) {
		calls.Go(func() {
			answer, err := rpc.Do(ctx, s.Peers.Node(n), api.CallQuorumWatch, &api.Empty{})
			if api.CodeOf(err) == api.CodeDenied { // the cluster has gone on, and has removed or demoted this manager
				answer, err = &api.QuorumWatch{HasLeader: true}, nil
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				answers[n.ID] = answer
			}
		})
	}
	calls.Wait()
	return answers
}

func (w *quorumWatch) hasTold(name string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.told, name)
}

// load reads the file. Without it, the loss is at worst reported again.
func (w *quorumWatch) load(cluster string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var file quorumFile
	w.told = nil
	if data, err := os.ReadFile(w.QuorumFile); err == nil && json.Unmarshal(data, &file) == nil && file.Cluster == cluster {
		w.told = file.Told
	}
}

// remember records whether a target waits for the end of a loss.
func (w *quorumWatch) remember(s server, name string, told bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.told, name) == told {
		return
	}
	if w.told = slices.DeleteFunc(w.told, func(other string) bool { return other == name }); told {
		w.told = append(w.told, name)
	}
	if err := w.save(s.Replica.LastKnown().Cluster.ID); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Log.Warn("a restart may repeat the notification about the quorum", "err", err)
	}
}

func (w *quorumWatch) save(cluster string) error {
	if len(w.told) == 0 {
		return os.Remove(w.QuorumFile)
	}
	data, err := json.Marshal(quorumFile{Cluster: cluster, Told: w.told})
	if err != nil {
		return err
	}
	return atomicfile.Write(w.QuorumFile, data, atomicfile.Options{Sync: true, KeepMode: true})
}
