package risks

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/wait"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/change"
	"github.com/orch-dev/orch/pkg/plan/find"
	"github.com/orch-dev/orch/pkg/plan/risk"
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
	holders    map[api.NamedPin][]api.NodeID
	stores     []risk.Store
	unanswered []string
}

func (a *answers) addTo(in risk.Input) risk.Input {
	in.Holders, in.Stores, in.Unanswered = a.holders, a.stores, a.unanswered
	return in
}

// covers reports whether the answers know all images of a state, and the nodes on which they run.
func (a *answers) covers(snap *api.Snapshot) bool {
	for r := range runningImages(snap) {
		if holders, known := a.holders[r.image]; known && !slices.Contains(holders, r.node) {
			return false
		}
	}
	return maps.EqualFunc(a.holders, risk.PinnedImages(snap), func([]api.NodeID, bool) bool { return true })
}

// runningImage is an image with which a task runs on a node.
type runningImage struct {
	image api.NamedPin
	node  api.NodeID
}

// runningImages leaves out the nodes that could not provide an image.
func runningImages(snap *api.Snapshot) map[runningImage]bool {
	running := map[runningImage]bool{}
	for _, t := range snap.Tasks {
		if n := snap.Nodes[t.NodeID]; t.IsRunning() && n != nil && n.State == api.NodeReady && !n.Info.EngineSilent {
			running[runningImage{t.Spec.NamedPin(), n.ID}] = true
		}
	}
	return running
}

// ask asks the nodes, and keeps their answers. A node that does not answer in time keeps the images that it had,
// and has those of its tasks.
func (f *Forecaster) ask(ctx context.Context, m *feature.Manager, timeout time.Duration) *answers {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout) // other callers get these answers too
	defer cancel()
	snap, before := m.Replica.Snapshot(), cmp.Or(f.answers.Load(), &answers{})
	next := &answers{at: m.Now(), holders: map[api.NamedPin][]api.NodeID{}}
	pins, running := risk.PinnedImages(snap), runningImages(snap)
	nodes := find.ReadyNodes(snap, func(n *api.Node) bool { return !n.Info.EngineSilent && len(pins) > 0 })
	var calls sync.WaitGroup
	calls.Go(func() { next.stores = f.Stores(ctx, m) })
	lists := feature.AskNodes(ctx, m, api.CallNodeImages, nodes, &api.NodeImagesRequest{}, timeout).Nodes
	calls.Wait()
	for pin := range pins {
		var holders []api.NodeID
		for _, a := range lists {
			has := running[runningImage{pin, a.Node}] || slices.Contains(before.holders[pin], a.Node)
			if a.Answer != nil {
				has = a.Answer.Find(pin.Keys()) != nil
			}
			if has {
				holders = append(holders, a.Node)
			}
		}
		next.holders[pin] = holders
	}
	for _, a := range lists {
		if a.Answer == nil {
			next.unanswered = append(next.unanswered, a.Hostname)
		}
	}
	f.answers.Store(next)
	return next
}
