package metrics

import (
	"cmp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/net/dataplane"
)

var (
	frontendLabels = []string{"service", "frontend", "port", "protocol"}
	pairLabels     = []string{"from", "to", "to_address"} // nodes can share a hostname
	backendLabels  = []string{"service", "frontend", "port", "protocol", "backend", "backend_port"}
	tableLabels    = []string{"table", "evicts"}

	frontendPackets = describe("frontend_packets_total", "Packets from clients to a frontend, received by this node.", frontendLabels...)
	frontendBytes   = describe("frontend_bytes_total", "Bytes of these packets, including IP headers.", frontendLabels...)
	frontendFlows   = describe("frontend_new_flows_total", "New flows to a frontend, received by this node.", frontendLabels...)
	backendPackets  = describe("backend_packets_total", "Packets that this node forwarded to a backend of a frontend.", backendLabels...)
	backendBytes    = describe("backend_bytes_total", "Bytes of these packets, including IP headers.", backendLabels...)
	frontendWaits   = describe("frontend_waits_total", "New connections through this node that had to wait for the service's next task.", frontendLabels...)
	backendFlows    = describe("backend_new_flows_total", "New flows that this node assigned to a backend.", backendLabels...)
	backendOpen     = describe("backend_open_flows", "Open connections and UDP flows through this node to a backend, at the last count.", backendLabels...)
	backendResets   = describe("backend_resets_total", "Connections through this node that a backend refused or reset.", backendLabels...)
	replyPackets    = describe("reply_packets_total", "Packets that a backend on this node sent to clients of its frontends.", "service", "backend")
	replyBytes      = describe("reply_bytes_total", "Bytes of these packets, including IP headers.", "service", "backend")
	tableUsed       = describe("table_entries", "Entries in a table of the data plane.", tableLabels...)
	tableSize       = describe("table_size", "Entries that fit into the table. It is normal for a table that evicts to be full.", tableLabels...)
	handshakes      = describe("frontend_handshake_seconds", "Duration of TCP handshakes with clients through this node: from the SYN to the client's first acknowledgment.", frontendLabels...)
	pairPackets     = describe("node_pair_packets_total", "Packets from clients, by the node that received them and the node of the backend.", pairLabels...)
	pairBytes       = describe("node_pair_bytes_total", "Bytes of these packets, including IP headers.", pairLabels...)
	pairFlows       = describe("node_pair_new_flows_total", "New flows, by the node that received them and the node of the backend.", pairLabels...)
	drops           = describe("drops_total", "Packets that the data plane dropped, by reason.", "reason")
	refusals        = describe("refusals_total", "Packets and lookups that a rule of the network refused on this node.", "rule", "caller", "destination")
	verdicts        = describe("verdicts_total", "Packets that the data plane did not drop, by what happened to them.", "verdict")
)

// collectDataplane reads the data plane's counters from the kernel.
func (s Sources) collectDataplane(ch chan<- prometheus.Metric) {
	stats, err := s.Dataplane.Stats()
	if err != nil {
		ch <- prometheus.NewInvalidMetric(drops, err)
		return
	}
	count := func(d *prometheus.Desc, v uint64, labels ...string) { ch <- counter(d, v, labels...) }
	for _, f := range stats.Frontends {
		collectFrontend(ch, f)
	}
	for _, b := range stats.Backends {
		collectBackend(ch, b, !stats.Uncounted)
	}
	for _, r := range stats.Replies {
		count(replyPackets, r.Packets, r.Service, r.Addr.String())
		count(replyBytes, r.Bytes, r.Service, r.Addr.String())
	}
	for _, t := range stats.Tables {
		ch <- gauge(tableUsed, float64(t.Used), t.Name, strconv.FormatBool(t.Evicts))
		ch <- gauge(tableSize, float64(t.Size), t.Name, strconv.FormatBool(t.Evicts))
	}
	s.collectPairs(ch, stats.Pairs)
	for reason, n := range stats.Drops {
		count(drops, n.Packets, reason)
	}
	for verdict, n := range stats.Verdicts {
		count(verdicts, n.Packets, verdict)
	}
	calls, err := s.Calls()
	if err != nil {
		ch <- prometheus.NewInvalidMetric(refusals, err)
	}
	for _, c := range calls {
		if c.Refused != "" {
			count(refusals, c.Count, string(c.Refused), cmp.Or(c.From, "outside"), c.Destination())
		}
	}
}

func collectFrontend(ch chan<- prometheus.Metric, f dataplane.FrontendStats) {
	values := append([]string{f.Service}, frontendOf(f.FrontendKey)...)
	labels := labelsFor(frontendPackets, values)
	ch <- labels.counter(frontendPackets, f.Packets)
	ch <- labels.counter(frontendBytes, f.Bytes)
	ch <- labels.counter(frontendFlows, f.Flows)
	if takesTCP(f.FrontendKey) {
		ch <- labels.counter(frontendWaits, f.Waits)
	}
	if f.Handshakes != (dataplane.Handshakes{}) { // 18 series, and most frontends never get a client on most nodes
		ch <- handshakeHistogram(f.Handshakes, values)
	}
}

func collectBackend(ch chan<- prometheus.Metric, b dataplane.BackendStats, knowsOpen bool) {
	values := append([]string{b.Service}, frontendOf(b.Frontend)...)
	labels := labelsFor(backendPackets, append(values, b.Addr.String(), strconv.Itoa(int(b.Port))))
	ch <- labels.counter(backendPackets, b.Packets)
	ch <- labels.counter(backendBytes, b.Bytes)
	ch <- labels.counter(backendFlows, b.Flows)
	if takesTCP(b.Frontend) {
		ch <- labels.counter(backendResets, b.Resets)
	}
	if knowsOpen {
		ch <- labels.gauge(backendOpen, float64(b.Open))
	}
}

// takesTCP reports whether a frontend can have connections that wait or are reset.
func takesTCP(k api.FrontendKey) bool { return k.Virtual() || k.Protocol == api.TCP }

// handshakeHistogram converts counts to the cumulative buckets of Prometheus.
func handshakeHistogram(h dataplane.Handshakes, labels []string) prometheus.Metric {
	buckets, total := make(map[float64]uint64), uint64(0)
	for i, n := range h.Counts {
		total += n
		if i < len(h.Counts)-1 {
			buckets[(dataplane.HandshakeLeast << i).Seconds()] = total
		}
	}
	return prometheus.MustNewConstHistogram(handshakes, total, h.Total.Seconds(), buckets, plain.Labels(labels)...)
}

// collectPairs omits the counters while the nodes' names are unknown: other labels would begin other series.
func (s Sources) collectPairs(ch chan<- prometheus.Metric, pairs []dataplane.PairStats) {
	known := s.labels()
	if known == nil {
		return
	}
	self, names := known.hostnames(s.Node)
	for _, p := range pairs {
		labels := []string{self, cmp.Or(names[p.Node], p.Node.String()), p.Node.String()}
		ch <- counter(pairPackets, p.Packets, labels...)
		ch <- counter(pairBytes, p.Bytes, labels...)
		ch <- counter(pairFlows, p.Flows, labels...)
	}
}

// frontendOf returns the labels of a frontend: address ("any" for all addresses of the node),
// port and protocol. The last two are empty for a virtual IP, which accepts all ports.
func frontendOf(k api.FrontendKey) []string {
	if k.Virtual() {
		return []string{k.Addr.String(), "", ""}
	}
	addr := "any"
	if k.Addr.IsValid() && !k.Addr.IsUnspecified() {
		addr = k.Addr.String()
	}
	return []string{addr, strconv.Itoa(int(k.Port)), string(k.Protocol)}
}
