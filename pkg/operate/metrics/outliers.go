package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

var (
	ejections     = describe("ejections_total", "Times that this node has ejected a task of the service.", "service")
	ejectedTasks  = describe("ejected_tasks", "Tasks of the service that this node has ejected at present.", "service")
	pathLoss      = describe("path_loss_ratio", "Share of this node's probes to another node that had no answer in the last 10 s.", pairLabels...)
	pathRoundTrip = describe("path_round_trip_seconds", "Smoothed round-trip time of these probes.", pairLabels...)
)

// collectOutliers reads what this node avoids. Each service has series from the start, so that Prometheus sees the
// first ejection as an increase.
func (s Sources) collectOutliers(ch chan<- prometheus.Metric) {
	known := s.labels()
	if known == nil {
		return
	}
	report := s.Outliers()
	ejected := make(map[string]map[api.TaskID]bool)
	for _, service := range known.Services {
		ejected[service] = make(map[api.TaskID]bool)
	}
	for _, e := range report.Now {
		if tasks := ejected[e.Service]; tasks != nil && !e.Reprieved {
			tasks[e.Task] = true
		}
	}
	for service, tasks := range ejected {
		ch <- counter(ejections, report.Totals[service], service)
		ch <- gauge(ejectedTasks, float64(len(tasks)), service)
	}
	s.collectPaths(ch, report.Paths, known)
}

// collectPaths omits the nodes that gossip has lost. Without a leader nobody calls them down, and their silence is no
// loss of packets.
func (s Sources) collectPaths(ch chan<- prometheus.Metric, paths []outlier.Path, known *labels) {
	self, _ := known.hostnames(s.Node)
	suspects := s.Suspects()
	for _, p := range paths {
		at := slices.IndexFunc(known.Nodes, func(n namedNode) bool { return n.ID == p.Node })
		if at < 0 || suspects[p.Node] {
			continue
		}
		to := known.Nodes[at]
		ch <- gauge(pathLoss, p.Loss, self, to.Hostname, to.Addr.String())
		if p.RoundTrip > 0 { // unknown until the first answer
			ch <- gauge(pathRoundTrip, p.RoundTrip.Seconds(), self, to.Hostname, to.Addr.String())
		}
	}
}
