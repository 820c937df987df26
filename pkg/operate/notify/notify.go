// Package notify is the feature that tells people what is broken, and when it is mended.
//
//	targets.go   the procedures of `orch notify`
//	watch.go     the leader looks at the cluster, and queues the messages that package news plans
//	lapses.go    a change that ends protection queues its own message
//	deliver.go   the leader empties each target's queue with package send, and calls the heartbeats
//	quorum.go    without a leader, one manager reports that by itself
//	records.go   the targets, what they were told, their timers and their queues
package notify

import (
	"context"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/operate/notify/send"
	"github.com/orch-dev/orch/pkg/plan/news"
	"github.com/orch-dev/orch/pkg/rpc"
)

// Config is what the feature needs from its node.
type Config struct {
	Hostname string
	// Local is a client of the daemon's local socket. The leader asks there what `orch top` asks.
	Local *rpc.Client
	// Send is optional. Tests replace the network with it.
	Send Sender
	// QuorumFile lets a manager remember through a restart that it has reported a lost quorum.
	QuorumFile string
}

// Sender makes one attempt to deliver a message.
type Sender func(context.Context, *send.Target, *news.Message) (answer string, _ *send.Error)

// New returns the feature.
func New(cfg Config) feature.Feature {
	if cfg.Send == nil {
		cfg.Send = func(ctx context.Context, t *send.Target, m *news.Message) (string, *send.Error) {
			return t.Send(ctx, m)
		}
	}
	quorum := &quorumWatch{Config: cfg}
	return feature.Feature{
		Name:     "notifications",
		Announce: tellLapses,
		Problems: problems,
		Exposed:  exposed,
		ServeManager: func(mux *rpc.Mux, m *feature.Manager) {
			s := server{m, cfg.Send}
			rpc.Serve(mux, api.CallNotifyTargets, s.list)
			rpc.Serve(mux, api.CallAddNotify, s.add)
			rpc.Serve(mux, api.CallRemoveNotify, s.remove)
			rpc.Serve(mux, api.CallTestNotify, s.test)
		},
		ServeNode:  func(mux *rpc.Mux) { rpc.Serve(mux, api.CallQuorumWatch, quorum.answer) },
		RunManager: func(ctx context.Context, m *feature.Manager) error { return quorum.run(ctx, server{m, cfg.Send}) },
		RunLeader: func(ctx context.Context, m *feature.Manager) {
			defer cfg.Local.Close()
			var loops sync.WaitGroup
			loops.Go(func() { server{m, cfg.Send}.watch(ctx, cfg.Local) })
			loops.Go(func() { server{m, cfg.Send}.deliver(ctx) })
			loops.Wait()
		},
	}
}

// server is the feature's part on a manager.
type server struct {
	*feature.Manager
	send Sender
}

// stamp gives a message its ID and time.
func (s server) stamp(m news.Message) *news.Message {
	m.ID, m.Time = s.NewID(), s.Timestamp().Truncate(time.Second)
	return &m
}
