package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	trackedEntries  = describe("conntrack_entries", "Connections that the kernel tracks. Each connection of a task to the outside is one.")
	trackedLimit    = describe("conntrack_limit", "Connections that the kernel can track.")
	trackedFailures = describe("conntrack_failures_total", "Failures of the kernel's connection tracking, by the name of its counter.", "kind")
)

// collectTracking reads the kernel's connection tracking.
func (s Sources) collectTracking(ch chan<- prometheus.Metric) {
	t, err := s.Tracking()
	if err != nil {
		ch <- prometheus.NewInvalidMetric(trackedEntries, err)
	}
	if t == nil {
		return
	}
	ch <- gauge(trackedEntries, float64(t.Entries))
	ch <- gauge(trackedLimit, float64(t.Limit))
	ch <- counter(trackedFailures, t.InsertFailed, "insert_failed")
	ch <- counter(trackedFailures, t.Drop, "drop")
	ch <- counter(trackedFailures, t.EarlyDrop, "early_drop")
}
