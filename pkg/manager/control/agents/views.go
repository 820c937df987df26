package agents

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/orch-dev/orch/consensus/store"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// fullViews is how many nodes can receive the whole state at the same time. It bounds the
	// memory for states of different age.
	fullViews = 4
	// baseAge is how old an encoded state may be when a stream starts with it. Newer changes
	// follow. It bounds how often the whole state is encoded.
	baseAge = time.Second
	// baseKept is how long an encoded state is kept for further streams.
	baseKept = 10 * time.Second
)

// views encodes the state for nodes. All nodes see the same, except for details of their own
// tasks, so the common part is encoded once for all.
type views struct {
	snapshot func() *api.Snapshot
	now      func() time.Time
	sending  *semaphore.Weighted // of fullViews
	turns    sync.Map            // NodeID -> *semaphore.Weighted of one: a node receives one full state at a time

	mu   sync.Mutex
	base *encodedChanges // the whole state, nil if it is not kept
	made time.Time
}

func newViews(snapshot func() *api.Snapshot, now func() time.Time) *views {
	return &views{snapshot: snapshot, now: now, sending: semaphore.NewWeighted(fullViews)}
}

// encodedChanges is a list of changes, encoded for nodes.
type encodedChanges struct {
	index   api.Index
	common  []byte                     // what all nodes see: JSON objects, separated by commas
	own     map[api.NodeID][]*api.Task // by node: its tasks, of which it sees more
	removed map[api.NodeID]bool        // nodes that were removed, and see nothing any more
}

func newEncodedChanges(index api.Index) *encodedChanges {
	return &encodedChanges{index: index, own: make(map[api.NodeID][]*api.Task), removed: make(map[api.NodeID]bool)}
}

// encodeState encodes a whole state.
func encodeState(snap *api.Snapshot) (*encodedChanges, error) {
	n, past := newEncodedChanges(snap.Index), newHistory(func() *api.Snapshot { return snap })
	for _, c := range everything(snap) {
		n.addOwn(c)
		if c.Task != nil && past.has(c.Task) {
			continue
		}
		if err := n.addCommon(c); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// encodeChanges encodes the changes of a log entry. A task that becomes history is deleted for other nodes.
func encodeChanges(index api.Index, changes []api.Change, past history) (*encodedChanges, error) {
	n := newEncodedChanges(index)
	for _, c := range changes {
		n.addOwn(c)
		if c.Task != nil && !c.Delete && past.has(c.Task) {
			c = api.DeleteTask(c.Task)
		}
		if err := n.addCommon(c); err != nil {
			return nil, err
		}
	}
	return n, nil
}

func (n *encodedChanges) addCommon(c api.Change) error {
	if c.File != nil || c.Record != nil && !c.Record.Shared { // only TaskFiles sends secrets and configs
		return nil
	}
	text, err := json.Marshal(commonView(c))
	if err != nil {
		return fmt.Errorf("encode %s %s: %w", c.Ref().Kind, c.Ref().ID, err)
	}
	if len(n.common) > 0 {
		n.common = append(n.common, ',')
	}
	n.common = append(n.common, text...)
	return nil
}

// addOwn notes what a change means to a single node.
func (n *encodedChanges) addOwn(c api.Change) {
	switch {
	case c.Task != nil && c.Task.NodeID != "" && !c.Delete:
		n.own[c.Task.NodeID] = append(n.own[c.Task.NodeID], c.Task)
	case c.Node != nil && c.Delete:
		n.removed[c.Node.ID] = true
	}
}

// encodeStateUpdate returns the api.StateUpdate for one node. The details of its own tasks follow the
// common part, and replace the tasks there. head has the update's other fields, but for its index.
func encodeStateUpdate(node api.NodeID, head api.StateUpdate, all ...*encodedChanges) (*rpc.Encoded, error) {
	head.Index = all[len(all)-1].index
	fields, err := json.Marshal(head)
	if err != nil {
		return nil, fmt.Errorf("encode update %d: %w", head.Index, err)
	}
	out := rpc.Encoded{append(bytes.TrimSuffix(fields, []byte("}")), `,"changes":[`...)}
	add := func(changes []byte) {
		if len(changes) == 0 {
			return
		}
		if len(out) > 1 {
			out = append(out, []byte{','})
		}
		out = append(out, changes)
	}
	for _, n := range all {
		add(n.common)
		for _, t := range n.own[node] {
			text, err := json.Marshal(api.Change{Task: ownView(t)})
			if err != nil {
				return nil, fmt.Errorf("encode task %s: %w", t.ID, err)
			}
			add(text)
		}
	}
	out = append(out, []byte("]}"))
	return &out, nil
}

// sendFull sends the whole state, not older than oldest, to a node. It returns the state's
// index. A node that does not read delays only its own next stream, not all nodes.
func (v *views) sendFull(ctx context.Context, node api.NodeID, program string, oldest api.Index, send func(*rpc.Encoded) error) (api.Index, error) {
	turn, _ := v.turns.LoadOrStore(node, semaphore.NewWeighted(1))
	for _, free := range []*semaphore.Weighted{turn.(*semaphore.Weighted), v.sending} {
		if free.Acquire(ctx, 1) != nil {
			return 0, context.Cause(ctx)
		}
		defer free.Release(1)
	}
	all, err := v.all(oldest)
	if err != nil {
		return 0, err
	}
	update, err := encodeStateUpdate(node, api.StateUpdate{Reset: true, Program: program}, all)
	if err != nil {
		return 0, err
	}
	return all.index, send(update)
}

// all returns the whole state, not older than oldest.
func (v *views) all(oldest api.Index) (*encodedChanges, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now, snap := v.now(), v.snapshot()
	if v.base != nil && v.base.index >= oldest && (v.base.index == snap.Index || now.Sub(v.made) <= baseAge) {
		return v.base, nil
	}
	base, err := encodeState(snap)
	if err != nil {
		return nil, err
	}
	v.base, v.made = base, now
	time.AfterFunc(baseKept, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.base == base {
			v.base = nil
		}
	})
	return base, nil
}

// encodeDelta encodes one log entry, once for all streams.
func (v *views) encodeDelta(d store.Delta) (*encodedChanges, error) {
	encoded, err := d.Derived.Get(func() (any, error) { return encodeChanges(d.Index, d.Changes, newHistory(v.snapshot)) })
	if err != nil {
		return nil, err
	}
	return encoded.(*encodedChanges), nil
}

// everything returns the changes that create a snapshot, without secrets, configs and the managers' own records.
func everything(snap *api.Snapshot) []api.Change {
	all := []api.Change{{Cluster: snap.Cluster}}
	for _, n := range api.Sorted(snap.Nodes) {
		all = append(all, api.Change{Node: n})
	}
	for _, n := range api.Sorted(snap.Networks) {
		all = append(all, api.Change{Network: n})
	}
	for _, svc := range api.Sorted(snap.Services) {
		all = append(all, api.Change{Service: svc})
	}
	for _, t := range api.Sorted(snap.Tasks) {
		all = append(all, api.Change{Task: t})
	}
	for _, r := range api.Sorted(snap.Records) {
		if r.Shared {
			all = append(all, api.Change{Record: r})
		}
	}
	return all
}

// View returns the whole state as a node sees it.
func View(node api.NodeID, snap *api.Snapshot) (*rpc.Encoded, error) {
	all, err := encodeState(snap)
	if err != nil {
		return nil, err
	}
	return encodeStateUpdate(node, api.StateUpdate{Reset: true}, all)
}
