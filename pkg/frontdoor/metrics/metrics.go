// Package metrics turns the counters of a node's front doors into metrics for Prometheus.
package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
)

var (
	// Each front door has its own metrics, because each counts from its own start. An old front door
	// may run long after its successor has started.
	doorConnections = prometheus.NewDesc("orch_http_connections", "Open connections of clients to a front door on this node.", []string{"task"}, nil)
	doorRequests    = prometheus.NewDesc("orch_http_requests_total", "Requests that a front door on this node has answered, by service and class of the status.", []string{"service", "class", "task"}, nil)
	doorWaits       = prometheus.NewDesc("orch_http_waits_total", "Requests among these that had to wait for a task.", []string{"service", "task"}, nil)
	doorDurations   = prometheus.NewDesc("orch_http_request_seconds", "Duration of these requests, until the end of the answer.", []string{"service", "task"}, nil)
)

// Collector is a prometheus.Collector. It returns the counters of each front door on the node.
type Collector func() map[api.TaskID]api.DoorStats

func (Collector) Describe(chan<- *prometheus.Desc) {} // empty: the registry accepts any metrics

func (c Collector) Collect(ch chan<- prometheus.Metric) {
	for task, stats := range c() {
		ch <- sample(doorConnections, prometheus.GaugeValue, float64(stats.Connections), string(task))
		for service, sum := range byService(stats.Services) {
			for class, n := range sum.requests {
				ch <- sample(doorRequests, prometheus.CounterValue, float64(n), service, class, string(task))
			}
			ch <- sample(doorWaits, prometheus.CounterValue, float64(sum.waits), service, string(task))
			ch <- histogram(&sum.durations, service, string(task))
		}
	}
}

// serviceSum has the counters of one service.
type serviceSum struct {
	requests  map[string]uint64 // by class
	durations api.DoorServiceUse
	waits     uint64
}

// byService adds up the counters. Each class begins at 0, so that rate() sees the first error.
func byService(uses []api.DoorServiceUse) map[string]*serviceSum {
	sums := make(map[string]*serviceSum)
	for _, use := range uses {
		sum := sums[use.Service]
		if sum == nil {
			sum = &serviceSum{
				requests:  map[string]uint64{"1xx": 0, "2xx": 0, "3xx": 0, "4xx": 0, "5xx": 0},
				durations: api.DoorServiceUse{Buckets: make([]uint64, len(api.DoorBuckets)+1)},
			}
			sums[use.Service] = sum
		}
		for i, n := range use.Buckets {
			sum.requests[use.Class] += n
			sum.durations.Buckets[min(i, len(api.DoorBuckets))] += n
		}
		sum.durations.Total += use.Total
		sum.waits += use.Waits
	}
	return sums
}

func sample(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, kind, v, plain.Labels(labels)...)
}

// histogram converts counts to the cumulative buckets of Prometheus.
func histogram(use *api.DoorServiceUse, labels ...string) prometheus.Metric {
	buckets, total := make(map[float64]uint64), uint64(0)
	for i, n := range use.Buckets {
		if total += n; i < len(api.DoorBuckets) {
			buckets[api.DoorBuckets[i].Seconds()] = total
		}
	}
	return prometheus.MustNewConstHistogram(doorDurations, total, use.Total.Seconds(), buckets, plain.Labels(labels)...)
}
