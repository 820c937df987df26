package risks

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/change"
	"github.com/orch-dev/orch/pkg/feature"
	"github.com/orch-dev/orch/pkg/find"
	"github.com/orch-dev/orch/pkg/risk"
	"github.com/orch-dev/orch/pkg/wait"
)

// silence is the time without a sign of life after which a forecast does not count on a node. Its lease may be longer.
const silence = 3 * time.Second

// Input returns the present state with the facts that the manager knows by itself. It lacks images and stores.
func (f *Forecaster) Input(m *feature.Manager) risk.Input {
	in := risk.Input{Input: change.Input{Snapshot: m.Seen(), Now: m.Timestamp(), Steps: m.Features.Steps()}}
	group, leads := m.Replica.Raft.Stats(), m.Leads()
	for _, n := range api.Sorted(in.Snapshot.Nodes) {
		if find.IsManager(n) && !group.Votes(n.ID) {
			in.Voteless = append(in.Voteless, n.ID)
		}
		if leads && n.ID != m.Node && m.Tracker.Silent(n.ID, silence, m.Now()) {
			in.Silent = append(in.Silent, n.ID)
		}
	}
	in.Addresses, _ = f.Addresses(in.Snapshot, m.Now()) // the addresses report an unreadable record
	in.FailingBackups = f.FailingBackups(in.Snapshot)
	in.Notifies, in.Heartbeat = f.Targets(in.Snapshot)
	return in
}

// awaitSignsOfLife returns when each ready node has reported anew, or counts as silent. So a script that has just
// stopped one machine is not told that the next one may go.
func awaitSignsOfLife(ctx context.Context, m *feature.Manager) {
	const pollInterval = 50 * time.Millisecond
	const inFlight = 100 * time.Millisecond // the last report of a machine may arrive after its end
	asked := m.Now().Add(inFlight)
	isDoubtful := func(n *api.Node) bool { // gossip is no proof, because it takes a moment to notice a death
		return n.ID != m.Node && m.Tracker.LastReport(n.ID).Before(asked) && !m.Tracker.Silent(n.ID, silence, m.Now())
	}
	ctx, cancel := context.WithTimeout(ctx, 2*silence)
	defer cancel()
	wait.Poll(ctx, pollInterval, func() bool { return !m.Leads() || len(find.ReadyNodes(m.Replica.Snapshot(), isDoubtful)) == 0 })
}

// answers are the facts that a manager has to ask the nodes for. They do not change after ask has returned them.
type answers struct {
	at         time.Time
	holders    map[string][]api.NodeID
	stores     []risk.Store
	unanswered []string
}

func (a *answers) addTo(in risk.Input) risk.Input {
	in.Holders, in.Stores, in.Unanswered = a.holders, a.stores, a.unanswered
	return in
}

// covers reports whether the answers know all images of a state, and the nodes on which they run.
func (a *answers) covers(snap *api.Snapshot) bool {
	for _, t := range snap.Tasks {
		pin := &t.Spec.Pin
		if holders, known := a.holders[pin.ID]; known && t.Status.State == api.TaskRunning && !slices.Contains(holders, t.NodeID) {
			return false
		}
	}
	return slices.Equal(api.SortedKeys(a.holders), risk.RareImages(snap))
}

// imagesAtOnce limits the calls that each node gets at a time.
const imagesAtOnce = 8

// ask asks the nodes, and keeps their answers. A node that does not answer in time keeps the images that it had.
func (f *Forecaster) ask(ctx context.Context, m *feature.Manager, timeout time.Duration) *answers {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout) // other callers get these answers too
	defer cancel()
	snap, before := m.Replica.Snapshot(), cmp.Or(f.answers.Load(), &answers{})
	next := &answers{at: m.Now(), holders: map[string][]api.NodeID{}}
	images := risk.RareImages(snap)
	nodes := find.ReadyNodes(snap, func(n *api.Node) bool { return !n.Info.EngineSilent })
	statuses := make([]*api.Answers[api.ImageStatus], len(images))
	var calls errgroup.Group
	calls.SetLimit(imagesAtOnce)
	calls.Go(func() error {
		next.stores = f.Stores(ctx, m)
		return nil
	})
	for i, id := range images {
		calls.Go(func() error {
			statuses[i] = feature.AskNodes(ctx, m, api.CallImageStatus, nodes, &api.ImageStatusRequest{Image: id, Ask: api.AskNever}, timeout)
			return nil
		})
	}
	_ = calls.Wait() // the answers have the errors
	for i, id := range images {
		var holders []api.NodeID
		for _, a := range statuses[i].Nodes {
			has := slices.Contains(before.holders[id], a.Node)
			if a.Answer != nil {
				has = a.Answer.Present
			} else if !slices.Contains(next.unanswered, a.Hostname) {
				next.unanswered = append(next.unanswered, a.Hostname)
			}
			if has {
				holders = append(holders, a.Node)
			}
		}
		next.holders[id] = holders
	}
	f.answers.Store(next)
	return next
}
