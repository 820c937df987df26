package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/api"
)

var (
	// Each front door has its own metrics, because each counts from its own start. An old front door
	// may run long after its successor has started.
	doorConnections = describe("http_connections", "Open connections of clients to a front door on this node.", "task")
	doorRequests    = describe("http_requests_total", "Requests that a front door on this node has answered, by service and class of the status.", "service", "class", "task")
	doorDurations   = describe("http_request_seconds", "Duration of these requests, until the end of the answer.", "service", "task")
)

// doorCollector reads the counters of the node's front doors.
type doorCollector struct{ Sources }

func (*doorCollector) Describe(chan<- *prometheus.Desc) {} // empty: the registry accepts any metrics

func (c *doorCollector) Collect(ch chan<- prometheus.Metric) {
	if c.Doors == nil {
		return
	}
	for task, stats := range c.Doors() {
		ch <- gauge(doorConnections, float64(stats.Connections), string(task))
		durations := make(map[string]*api.DoorServiceUse)
		for _, use := range stats.Services {
			total := durations[use.Service]
			if total == nil {
				total = &api.DoorServiceUse{Buckets: make([]uint64, len(api.DoorBuckets)+1)}
				durations[use.Service] = total
			}
			var requests uint64
			for i, n := range use.Buckets {
				requests += n
				total.Buckets[min(i, len(api.DoorBuckets))] += n
			}
			total.Total += use.Total
			ch <- counter(doorRequests, float64(requests), use.Service, use.Class, string(task))
		}
		for service, use := range durations {
			ch <- doorHistogram(use, service, string(task))
		}
	}
}

// doorHistogram converts counts to the cumulative buckets of Prometheus.
func doorHistogram(use *api.DoorServiceUse, labels ...string) prometheus.Metric {
	buckets, total := make(map[float64]uint64), uint64(0)
	for i, n := range use.Buckets {
		if total += n; i < len(api.DoorBuckets) {
			buckets[api.DoorBuckets[i].Seconds()] = total
		}
	}
	return prometheus.MustNewConstHistogram(doorDurations, total, use.Total.Seconds(), buckets, asText(labels)...)
}
