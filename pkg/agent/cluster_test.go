package agent

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// cluster fakes the managers and the gossip. It streams states, and stores reports as the
// leader does.
type cluster struct {
	mu         sync.Mutex
	snap       *api.Snapshot
	late       *api.Snapshot // the state of a lagging manager, which is sent instead
	changed    chan struct{}
	acked      api.Index
	ackedEpoch uint64
	reports    int
	barriers   int // reports that asked for a quorum
	info       *api.NodeInfo
	infos      int // reports with info
	stamp      api.InfoStamp
	protocol   api.ProtocolNumber // that the leader states
	suspects   map[api.NodeID]bool
	died       map[api.TaskID]bool
	halting    map[api.TaskID]bool
	echoes     bool // the node hears its own hints
	gossip     chan struct{}
	hints      []api.TaskID
	reportErr  error
	noQuorum   bool          // the leader has not noticed that yet: it answers reports that need no entry
	fence      time.Duration // lease of singletons in responses
	files      map[api.FileID]string
	filesErr   error
}

func newCluster() *cluster {
	return &cluster{changed: make(chan struct{}), gossip: make(chan struct{}), snap: &api.Snapshot{
		Index:   1,
		Cluster: &api.Cluster{Pool: api.DefaultPool},
		Nodes: map[api.NodeID]*api.Node{
			"n1": {ID: "n1", Addr: netip.MustParseAddr("192.0.2.1"), State: api.NodeReady},
			"n2": {ID: "n2", Addr: netip.MustParseAddr("192.0.2.2"), State: api.NodeReady},
			"n3": {ID: "n3", Addr: netip.MustParseAddr("192.0.2.3"), State: api.NodeReady},
		},
		Networks: map[api.NetworkID]*api.Network{"net": {ID: "net", Number: 1}},
		Services: map[api.ServiceID]*api.Service{"s": {ID: "s", Spec: api.ServiceSpec{Name: "web", Ports: nil},
			Ports: []api.Port{{Published: 80, Target: 80, Protocol: api.TCP}}}},
		Tasks: map[api.TaskID]*api.Task{},
	}}
}

// put changes the state in one entry.
func (c *cluster) put(tasks ...*api.Task) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(tasks...)
}

func (c *cluster) putLocked(tasks ...*api.Task) {
	var changes []api.Change
	for _, t := range tasks {
		changes = append(changes, api.Change{Task: t})
	}
	next := *c.snap.With(changes)
	next.Index++
	c.snap = &next
	c.announce()
}

// announce makes the streams send the state. The caller holds c.mu.
func (c *cluster) announce() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// forget deletes a task from the state.
func (c *cluster) forget(id api.TaskID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.snap.With([]api.Change{{Task: &api.Task{ID: id}, Delete: true}})
	next.Index++
	c.snap = &next
	c.announce()
}

// lag makes the managers send an earlier state, or the present one if it is nil.
func (c *cluster) lag(state *api.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.late = state
	c.announce()
}

// restore replaces the managers' state by a backup.
func (c *cluster) restore(state *api.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.snap = state
	c.announce()
}

// want sets a task's desired state.
func (c *cluster) want(id api.TaskID, desired api.DesiredState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := *c.snap.Tasks[id]
	next.Desired = desired
	c.putLocked(&next)
}

func (c *cluster) status(id api.TaskID) api.TaskStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.snap.Tasks[id]; t != nil {
		return t.Status
	}
	return api.TaskStatus{}
}

// StreamState sends the whole state each time.
func (c *cluster) StreamState(ctx context.Context, _ api.StreamStateRequest, each func(*api.StateUpdate) error) error {
	for {
		c.mu.Lock()
		snap, changed := c.snap, c.changed
		if c.late != nil {
			snap = c.late
		}
		c.mu.Unlock()
		u := &api.StateUpdate{Index: snap.Index, Reset: true, Changes: []api.Change{{Cluster: snap.Cluster}}}
		for _, n := range snap.Nodes {
			u.Changes = append(u.Changes, api.Change{Node: n})
		}
		for _, n := range snap.Networks {
			u.Changes = append(u.Changes, api.Change{Network: n})
		}
		for _, s := range snap.Services {
			u.Changes = append(u.Changes, api.Change{Service: s})
		}
		for _, t := range snap.Tasks {
			u.Changes = append(u.Changes, api.Change{Task: t})
		}
		if err := each(u); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

func (c *cluster) Report(ctx context.Context, r *api.Report) (*api.ReportResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reportErr != nil {
		return nil, c.reportErr
	}
	if rpc.ReadIn(ctx) == api.ReadConsistent {
		c.barriers++
	}
	if c.noQuorum && (len(r.Statuses) > 0 || rpc.ReadIn(ctx) == api.ReadConsistent) {
		return nil, api.Errorf(api.CodeUnavailable, "leadership lost while committing log")
	}
	c.acked, c.ackedEpoch = r.Acked, r.Epoch
	c.reports++
	if r.Info != nil {
		c.info = r.Info
		c.infos++
	}
	for id, s := range r.Statuses {
		if t := c.snap.Tasks[id]; t != nil {
			next := *t
			if next.Status = t.Status.Advance(s); next.Status != t.Status {
				c.putLocked(&next)
			}
		}
	}
	return &api.ReportResponse{Version: c.snap.Version(), Stored: c.stamp, Fence: c.fence, Lease: c.snap.Cluster.LeaseTimeout, Protocol: c.protocol}, nil
}

func (c *cluster) TaskFiles(_ context.Context, id api.TaskID) ([]api.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.filesErr != nil {
		return nil, c.filesErr
	}
	var files []api.File
	for _, ref := range c.snap.Tasks[id].Spec.Files {
		files = append(files, api.File{ID: ref.ID, Data: []byte(c.files[ref.ID])})
	}
	return files, nil
}

func (c *cluster) MoveOn()       {}
func (c *cluster) Know([]string) {}

func (c *cluster) Suspects() map[api.NodeID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.suspects)
}

func (c *cluster) Died() map[api.TaskID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.died)
}

func (c *cluster) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.gossip
}

func (c *cluster) SetKeys([][]byte) {}

func (c *cluster) Broadcast(id api.TaskID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hints = append(c.hints, id)
	if c.echoes {
		c.hear(&c.died, id)
	}
}

func (c *cluster) Halting() map[api.TaskID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.halting)
}

func (c *cluster) AnnounceHalt(id api.TaskID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hear(&c.halting, id)
}

// hear adds a task to a set of hints. The caller holds the lock.
func (c *cluster) hear(hints *map[api.TaskID]bool, id api.TaskID) {
	if *hints == nil {
		*hints = map[api.TaskID]bool{}
	}
	(*hints)[id] = true
	close(c.gossip)
	c.gossip = make(chan struct{})
}

// rumour changes what gossip reports.
func (c *cluster) rumour(suspects map[api.NodeID]bool, died map[api.TaskID]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspects, c.died = suspects, died
	close(c.gossip)
	c.gossip = make(chan struct{})
}
