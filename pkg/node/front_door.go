package node

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/agent"
	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/docker"
	"github.com/orch-dev/orch/pkg/frontdoor"
	"github.com/orch-dev/orch/pkg/frontdoor/feed"
	"github.com/orch-dev/orch/pkg/frontdoor/httpproxy"
	"github.com/orch-dev/orch/pkg/frontdoor/keeper"
	doormetrics "github.com/orch-dev/orch/pkg/frontdoor/metrics"
	"github.com/orch-dev/orch/pkg/net/outliers"
	"github.com/orch-dev/orch/pkg/plan/accesslog"
	"github.com/orch-dev/orch/pkg/plan/logfilter"
	"github.com/orch-dev/orch/pkg/rpc"
)

// The front door carries traffic. So unlike other features it also takes part in the agent's acknowledgements, the
// meter, the metrics and the logs. This file connects it to them.

// trafficParts has what the parts of a member need from the daemon's end of the front door.
type trafficParts struct {
	io.Closer
	follower   agent.Follower
	requests   func() map[string]float64
	responses  func() []api.TaskResponses
	stats      func() map[api.TaskID]api.DoorStats
	routes     outliers.Routes
	collectors []prometheus.Collector
}

func (m *member) openTrafficParts() error {
	log := m.log.With("part", "front door")
	doors, err := keeper.Listen(docker.DoorSocket(m.RunDir), log)
	if err != nil {
		return err
	}
	doors.SetIngress(m.network.Ingress)
	supply := feed.New(m.self.Node, doors, func() *rpc.Client { return m.peers.Manager(m.managers.Addr()) }, log)
	m.traffic = trafficParts{doors, supply, doors.Requests, doors.Responses, doors.Stats, doors, []prometheus.Collector{doormetrics.Collector(doors.Stats)}}
	m.run("the front door's secrets", supply.Run)
	return nil
}

// logFilter also finds the requests to one service in the output of a front door.
var logFilter = logfilter.Filter{Requests: accesslog.Matcher}

// removeSockets removes the directory in which front doors find their daemon.
func (b *base) removeSockets() error {
	return os.RemoveAll(filepath.Dir(filepath.Dir(docker.DoorSocket(b.RunDir))))
}

func (m managerMetrics) Routes() []api.RouteEntry {
	return frontdoor.ListRoutes(m.manager.replica.LastKnown(), time.Now())
}

// RunProxy is the program of the front door's containers, which the daemon starts.
func RunProxy(ctx context.Context, task api.TaskID) error { return httpproxy.RunTask(ctx, task) }
