package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/history"
	"github.com/orch-dev/orch/pkg/rpc"
)

const (
	// usageAge is the age up to which callers share a sample. It is below the 2 s at which they
	// refresh.
	usageAge = 1500 * time.Millisecond
	// loadWait is how long a sample waits for a node, loadTimeout how long the call may go on. A
	// late answer is for the next sample.
	loadWait    = 2 * time.Second
	loadTimeout = 8 * time.Second
)

// Usage returns the present load of the cluster.
func (s *Server) Usage(_ context.Context, req *api.UsageRequest) (*api.ClusterUsage, error) {
	usage := *s.sample(usageAge, usageAge)
	if !req.Tasks {
		usage.Tasks = nil
	}
	return &usage, nil
}

// History returns the past load of nodes or services. A request without a span is for one hour.
func (s *Server) History(_ context.Context, req *api.HistoryRequest) (*api.History, error) {
	filled := *req
	if filled.Kind == "" {
		filled.Kind = api.KindNode
	}
	if filled.Span == 0 {
		filled.Span = time.Hour
	}
	switch {
	case filled.Kind != api.KindNode && filled.Kind != api.KindService:
		return nil, api.Errorf(api.CodeInvalid, "there is no history of the kind %q: ask for %s or %s", req.Kind, api.KindNode, api.KindService)
	case filled.Span < 0 || filled.Span > api.MaxHistory:
		return nil, api.Errorf(api.CodeInvalid, "there is no history of %v: ask for a span up to %v", req.Span, api.MaxHistory)
	}
	return s.history.Read(&filled, s.timestamp()), nil
}

// RecordUsage adds a sample to the history at each history.Interval, until ctx ends.
func (s *Server) RecordUsage(ctx context.Context) error {
	failing := false
	report := func(err error) {
		if err != nil && !failing {
			s.Log.Warn("the history of the cluster's load gets a gap", "err", err)
		}
		failing = err != nil
	}
	for {
		// All managers ask at the same moments, so that a node measures once for all of them.
		now := s.timestamp()
		select {
		case <-ctx.Done():
			report(s.history.Flush())
			return nil
		case <-time.After(now.Truncate(history.Interval).Add(history.Interval).Sub(now)):
		}
		middle := s.timestamp().Add(-history.Interval / 2) // of the step that has ended
		report(s.history.Add(middle, s.sample(history.Interval, 0)))
	}
}

// loads has the nodes' latest answers about their load.
type loads struct {
	sampling sync.Mutex // held during a sample; guards latest and taken
	latest   *api.ClusterUsage
	taken    time.Time

	mu    sync.Mutex
	nodes map[api.NodeID]*nodeLoad
}

// nodeLoad is a node's latest answer, or the reason why there is none.
type nodeLoad struct {
	load    *api.Load
	failure string
	asking  chan struct{} // closed at the end of the call in progress; nil: none
}

// sample returns the load during the last span, or the latest sample if that is younger than age.
// The result is shared.
func (s *Server) sample(span, age time.Duration) *api.ClusterUsage {
	l := &s.loads
	l.sampling.Lock()
	defer l.sampling.Unlock()
	if since := s.Now().Sub(l.taken); l.latest != nil && since >= 0 && since < age {
		return l.latest
	}
	patience, cancel := context.WithTimeout(context.Background(), loadWait)
	defer cancel()
	for _, answered := range s.askLoads(span) {
		select {
		case <-answered:
		case <-patience.Done():
		}
	}
	l.latest, l.taken = sumUsage(s.Replica.Snapshot(), l.answers(), s.timestamp()), s.Now()
	return l.latest
}

// askLoads calls all nodes, and returns the calls to wait for. Those to nodes that failed the last
// time are not among them: a dead node must not delay each sample.
func (s *Server) askLoads(span time.Duration) (calls []chan struct{}) {
	l, nodes := &s.loads, s.Replica.Snapshot().Nodes
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.nodes == nil {
		l.nodes = make(map[api.NodeID]*nodeLoad)
	}
	maps.DeleteFunc(l.nodes, func(id api.NodeID, _ *nodeLoad) bool { return nodes[id] == nil })
	for id, node := range nodes {
		if l.nodes[id] == nil {
			l.nodes[id] = &nodeLoad{}
		}
		n := l.nodes[id]
		if n.asking != nil {
			continue
		}
		n.asking = make(chan struct{})
		if n.failure == "" {
			n.load = nil
			calls = append(calls, n.asking)
		}
		go func() {
			load, failure := s.askLoad(node, span)
			l.mu.Lock()
			defer l.mu.Unlock()
			close(n.asking)
			*n = nodeLoad{load: load, failure: failure}
		}()
	}
	return calls
}

func (s *Server) askLoad(node *api.Node, span time.Duration) (load *api.Load, failure string) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	load, err := rpc.Call[api.LoadRequest, api.Load](ctx, s.Peers.Node(node), api.ProcLoad, &api.LoadRequest{Span: span})
	switch {
	case errors.Is(err, rpc.ErrUnknownProcedure):
		return nil, "runs an older version of orch, which measures no load"
	case ctx.Err() != nil && err != nil:
		return nil, noAnswer
	case err != nil:
		return nil, fmt.Sprintf("%s: %v", noAnswer, err)
	case load.Span < time.Millisecond:
		return nil, "has measured nothing"
	}
	return load, ""
}

const noAnswer = "does not answer"

// answers returns a copy of the latest answers.
func (l *loads) answers() map[api.NodeID]nodeLoad {
	l.mu.Lock()
	defer l.mu.Unlock()
	answers := make(map[api.NodeID]nodeLoad, len(l.nodes))
	for id, n := range l.nodes {
		answers[id] = *n
	}
	return answers
}
