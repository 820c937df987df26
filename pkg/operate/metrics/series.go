package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/orch-dev/orch/pkg/base/plain"
)

// labelSet has the labels of one subject, such as a port. All its series share the set, because labels are most of
// what a series costs, and the library's constant metrics each make their own.
type labelSet []*dto.LabelPair

// labelsFor returns a set for each metric that has the label names of d.
func labelsFor(d *prometheus.Desc, values []string) labelSet {
	return prometheus.MakeLabelPairs(d, plain.Labels(values))
}

func (l labelSet) counter(d *prometheus.Desc, v uint64) prometheus.Metric {
	return &series{desc: d, labels: l, counter: &dto.Counter{Value: new(float64(v))}}
}

func (l labelSet) gauge(d *prometheus.Desc, v float64) prometheus.Metric {
	return &series{desc: d, labels: l, gauge: &dto.Gauge{Value: &v}}
}

// series is a prometheus.Metric with a counter or a gauge.
type series struct {
	desc    *prometheus.Desc
	labels  labelSet
	counter *dto.Counter
	gauge   *dto.Gauge
}

func (s *series) Desc() *prometheus.Desc { return s.desc }

func (s *series) Write(m *dto.Metric) error {
	m.Label, m.Counter, m.Gauge = s.labels, s.counter, s.gauge
	return nil
}
