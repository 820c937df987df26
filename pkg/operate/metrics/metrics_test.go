package metrics

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/orch-dev/orch/consensus"
	"github.com/orch-dev/orch/pkg/api"
	doormetrics "github.com/orch-dev/orch/pkg/frontdoor/metrics"
	"github.com/orch-dev/orch/pkg/net/dataplane"
	"github.com/orch-dev/orch/pkg/net/nameserver/dns"
	"github.com/orch-dev/orch/pkg/plan/outlier"
)

// counted is a data plane with fixed statistics.
type counted dataplane.Stats

func (c counted) Stats() (dataplane.Stats, error) { return dataplane.Stats(c), nil }

func sources() Sources {
	published := api.FrontendKey{Addr: netip.IPv4Unspecified(), Port: 8080, Protocol: api.TCP}
	stats := dataplane.Stats{
		Frontends: []dataplane.FrontendStats{{
			FrontendKey: published, Service: "blog_web", Counter: dataplane.Counter{Packets: 10, Bytes: 1000}, Flows: 4, Waits: 2,
			Handshakes: dataplane.Handshakes{Counts: [16]uint64{1, 2, 15: 1}, Total: 5 * time.Second},
		}},
		Backends: []dataplane.BackendStats{{
			Frontend: published, Service: "blog_web", Addr: netip.MustParseAddr("10.128.0.5"), Port: 80,
			Counter: dataplane.Counter{Packets: 9, Bytes: 900}, Flows: 3, Open: 2, Resets: 1,
		}},
		Replies: []dataplane.ReplyStats{{Service: "blog_web", Addr: netip.MustParseAddr("10.128.0.5"), Counter: dataplane.Counter{Packets: 6, Bytes: 6000}}},
		Tables:  []dataplane.TableFill{{Name: "flows", Used: 2, Size: 64}},
		Pairs: []dataplane.PairStats{
			{Node: netip.MustParseAddr("192.0.2.2"), Counter: dataplane.Counter{Packets: 9, Bytes: 900}, Flows: 3},
			{Node: netip.MustParseAddr("192.0.2.9"), Counter: dataplane.Counter{Packets: 1, Bytes: 100}, Flows: 1},
		},
		Drops:    map[string]dataplane.Counter{"isolated": {Packets: 7}},
		Verdicts: map[string]dataplane.Counter{"delivered": {Packets: 8}},
	}
	view := &api.Snapshot{Index: 42, Nodes: map[api.NodeID]*api.Node{
		"a": {ID: "a", Hostname: "n1", Addr: netip.MustParseAddr("192.0.2.1"), State: api.NodeReady},
		"b": {ID: "b", Hostname: "n2", Addr: netip.MustParseAddr("192.0.2.2"), State: api.NodeDown},
	}, Tasks: map[api.TaskID]*api.Task{
		"t": {ID: "t", NodeID: "a", ServiceName: "blog_web", Status: api.TaskStatus{State: api.TaskRunning}},
		"u": {ID: "u", NodeID: "b", ServiceName: "blog_web", Status: api.TaskStatus{State: api.TaskRunning}},
	}, Services: map[api.ServiceID]*api.Service{"web": {ID: "web", Spec: api.ServiceSpec{Name: "blog_web"}}}}
	return Sources{
		Node: "a", Version: "1.2.3", Dataplane: counted(stats), View: func() *api.Snapshot { return view },
		Raft: func() (consensus.Stats, bool) {
			return consensus.Stats{State: "leader", Term: 3, AppliedIndex: 41, CommitIndex: 42}, true
		},
		More: []prometheus.Collector{doormetrics.Collector(func() map[api.TaskID]api.DoorStats {
			return map[api.TaskID]api.DoorStats{"d": {Connections: 5, Services: []api.DoorServiceUse{
				{Service: "blog_web", Class: "2xx", Buckets: []uint64{1, 2, 0, 0, 0, 0, 0, 0, 3}, Total: 4 * time.Second, Waits: 3},
				{Service: "blog_web", Class: "5xx", Buckets: []uint64{0, 1, 0, 0, 0, 0, 0, 0, 0}, Total: time.Second},
			}}}
		})},
		Disks: func() map[string]api.DiskUsage {
			return map[string]api.DiskUsage{"orch": {Path: "/var/lib/orch", Size: 1000, Free: 300}}
		},
		Certificate: func() (time.Time, time.Duration) { return time.Unix(5000, 0), time.Hour },
		Manager:     func() Manager { return nil },
		Suspects:    func() map[api.NodeID]bool { return nil },
		Tracking: func() (*api.Tracking, error) {
			return &api.Tracking{Entries: 7, Limit: 64, InsertFailed: 1, Drop: 2, EarlyDrop: 3}, nil
		},
		Outliers: func() outlier.Report {
			ejected := outlier.Ejection{Service: "blog_web", Task: "u"}
			return outlier.Report{
				Ejections: outlier.Ejections{Now: []outlier.Ejection{ejected, ejected}, Totals: map[string]uint64{"blog_web": 3}},
				Paths:     []outlier.Path{{Node: "b", Loss: 0.25, RoundTrip: 2 * time.Millisecond}},
			}
		},
	}
}

// serve serves metrics until the test ends.
func serve(t *testing.T, src Sources) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveOn(t, l, src)
	return l.Addr().String()
}

func serveOn(t *testing.T, l net.Listener, src Sources) {
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- Serve(ctx, l, src) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// scrape requests and parses metrics like Prometheus.
func scrape(t *testing.T, src Sources) map[string]*dto.MetricFamily {
	t.Helper()
	resp, err := http.Get("http://" + serve(t, src) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v: %s", resp.Status, err, text)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(families, func(name string, _ *dto.MetricFamily) bool { return !strings.HasPrefix(name, "orch_") })
	return families
}

func TestScrape(t *testing.T) {
	var got []string
	for _, name := range slices.Sorted(maps.Keys(scrape(t, sources()))) {
		got = append(got, lines(scrape(t, sources())[name])...)
	}
	const frontend = `{frontend="any",port="8080",protocol="tcp",service="blog_web"}`
	const backend = `{backend="10.128.0.5",backend_port="80",frontend="any",port="8080",protocol="tcp",service="blog_web"}`
	want := []string{
		"orch_backend_bytes_total" + backend + " 900",
		"orch_backend_new_flows_total" + backend + " 3",
		"orch_backend_open_flows" + backend + " 2",
		"orch_backend_packets_total" + backend + " 9",
		"orch_backend_resets_total" + backend + " 1",
		`orch_build_info{version="1.2.3"} 1`,
		"orch_conntrack_entries{} 7",
		`orch_conntrack_failures_total{kind="drop"} 2`,
		`orch_conntrack_failures_total{kind="early_drop"} 3`,
		`orch_conntrack_failures_total{kind="insert_failed"} 1`,
		"orch_conntrack_limit{} 64",
		`orch_disk_free_bytes{data="orch",path="/var/lib/orch"} 300`,
		`orch_disk_size_bytes{data="orch",path="/var/lib/orch"} 1000`,
		`orch_drops_total{reason="isolated"} 7`,
		`orch_ejected_tasks{service="blog_web"} 1`,
		`orch_ejections_total{service="blog_web"} 3`,
		"orch_frontend_bytes_total" + frontend + " 1000",
		"orch_frontend_handshake_seconds" + frontend + " 4 in 5 s: 1 up to 128µs, 3 up to 256µs, 3 up to 2.097152s",
		"orch_frontend_new_flows_total" + frontend + " 4",
		"orch_frontend_packets_total" + frontend + " 10",
		"orch_frontend_waits_total" + frontend + " 2",
		`orch_http_connections{task="d"} 5`,
		`orch_http_request_seconds{service="blog_web",task="d"} 7 in 5 s: 1 up to 1ms, 4 up to 5ms, 4 up to 1m0s`,
		`orch_http_requests_total{class="1xx",service="blog_web",task="d"} 0`,
		`orch_http_requests_total{class="2xx",service="blog_web",task="d"} 6`,
		`orch_http_requests_total{class="3xx",service="blog_web",task="d"} 0`,
		`orch_http_requests_total{class="4xx",service="blog_web",task="d"} 0`,
		`orch_http_requests_total{class="5xx",service="blog_web",task="d"} 1`,
		`orch_http_waits_total{service="blog_web",task="d"} 3`,
		"orch_node_certificate_expiry_timestamp_seconds{} 5000",
		"orch_node_certificate_life_seconds{} 3600",
		`orch_node_pair_bytes_total{from="n1",to="192.0.2.9",to_address="192.0.2.9"} 100`,
		`orch_node_pair_bytes_total{from="n1",to="n2",to_address="192.0.2.2"} 900`,
		`orch_node_pair_new_flows_total{from="n1",to="192.0.2.9",to_address="192.0.2.9"} 1`,
		`orch_node_pair_new_flows_total{from="n1",to="n2",to_address="192.0.2.2"} 3`,
		`orch_node_pair_packets_total{from="n1",to="192.0.2.9",to_address="192.0.2.9"} 1`,
		`orch_node_pair_packets_total{from="n1",to="n2",to_address="192.0.2.2"} 9`,
		`orch_nodes{state="down"} 1`,
		`orch_nodes{state="ready"} 1`,
		`orch_path_loss_ratio{from="n1",to="n2",to_address="192.0.2.2"} 0.25`,
		`orch_path_round_trip_seconds{from="n1",to="n2",to_address="192.0.2.2"} 0.002`,
		"orch_raft_applied_index{} 41",
		"orch_raft_commit_index{} 42",
		"orch_raft_peers{} 0",
		`orch_raft_state{state="candidate"} 0`,
		`orch_raft_state{state="follower"} 0`,
		`orch_raft_state{state="leader"} 1`,
		"orch_raft_term{} 3",
		`orch_reply_bytes_total{backend="10.128.0.5",service="blog_web"} 6000`,
		`orch_reply_packets_total{backend="10.128.0.5",service="blog_web"} 6`,
		`orch_table_entries{evicts="false",table="flows"} 2`,
		`orch_table_size{evicts="false",table="flows"} 64`,
		`orch_tasks{service="blog_web",state="running"} 1`,
		`orch_verdicts_total{verdict="delivered"} 8`,
		"orch_view_index{} 42",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Two nodes may have one hostname.
func TestSharedHostname(t *testing.T) {
	src := sources()
	view := *src.View()
	view.Nodes = maps.Clone(view.Nodes)
	view.Nodes["c"] = &api.Node{ID: "c", Hostname: "n2", Addr: netip.MustParseAddr("192.0.2.9")}
	src.View = func() *api.Snapshot { return &view }
	want := []string{
		`orch_node_pair_packets_total{from="n1",to="n2",to_address="192.0.2.2"} 9`,
		`orch_node_pair_packets_total{from="n1",to="n2",to_address="192.0.2.9"} 1`,
	}
	if diff := cmp.Diff(want, lines(scrape(t, src)["orch_node_pair_packets_total"])); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A worker without the cluster's state omits metrics that need it.
func TestScrapeEarly(t *testing.T) {
	src := sources()
	src.View = func() *api.Snapshot { return nil }
	src.Raft = func() (consensus.Stats, bool) { return consensus.Stats{}, false }
	got := scrape(t, src)
	if got["orch_raft_term"] != nil || got["orch_nodes"] != nil {
		t.Error("there are metrics of an unknown state")
	}
	if pairs := lines(got["orch_node_pair_packets_total"]); len(pairs) > 0 {
		t.Errorf("series with other labels than before the start: %q", pairs)
	}
}

// A worker that restarts without a leader has the series of the previous daemon.
func TestScrapeAfterRestart(t *testing.T) {
	before := sources()
	before.LabelsFile = filepath.Join(t.TempDir(), "labels.json")
	before.Names = func(map[api.TaskID]string) (dns.Stats, error) { return nil, nil }
	ctx, stop := context.WithCancel(t.Context())
	stop()
	before.KeepLabels(ctx, func() (*api.Snapshot, <-chan struct{}) { return before.View(), nil }, slog.Default())
	after := before
	after.View = func() *api.Snapshot { return nil }
	was, is := scrape(t, before), scrape(t, after)
	for name, family := range was {
		if name == "orch_view_index" || name == "orch_nodes" || name == "orch_tasks" { // the view itself
			continue
		}
		if diff := cmp.Diff(lines(family), lines(is[name])); diff != "" {
			t.Errorf("%s (-before +after):\n%s", name, diff)
		}
	}
	if status, text := targets(t, after); status != http.StatusOK || strings.Count(text, ":9477") != 2 {
		t.Errorf("/targets: %d %s", status, text)
	}
}

func TestUnknownValuesAreLeftOut(t *testing.T) {
	src := sources()
	stats := src.Dataplane.(counted)
	stats.Uncounted = true
	src.Dataplane = stats
	src.Suspects = func() map[api.NodeID]bool { return map[api.NodeID]bool{"b": true} }
	got := scrape(t, src)
	for name, want := range map[string]bool{"orch_backend_open_flows": false, "orch_backend_packets_total": true, "orch_path_loss_ratio": false} {
		if has := got[name] != nil; has != want {
			t.Errorf("has %s: %t", name, has)
		}
	}
}

// Labels stay text, whatever users and containers have put in names.
func TestOddLabels(t *testing.T) {
	const odd = "a\"} 1\nb\\ <i>é\x1b[2J\r\xff\u202e"
	const want = "a\"} 1\ufffdb\\ <i>é\ufffd[2J\ufffd\ufffd\ufffd"
	src := sources()
	src.Disks = func() map[string]api.DiskUsage { return map[string]api.DiskUsage{"orch": {Path: odd}} }
	src.Dataplane = counted{Frontends: []dataplane.FrontendStats{{Service: odd, Handshakes: dataplane.Handshakes{Counts: [16]uint64{1}}}}}
	src.More[0] = doormetrics.Collector(func() map[api.TaskID]api.DoorStats {
		return map[api.TaskID]api.DoorStats{"d": {Services: []api.DoorServiceUse{{Service: odd, Class: "2xx"}}}}
	})
	got := scrape(t, src)
	for _, name := range []string{"disk_free_bytes", "frontend_bytes_total", "frontend_handshake_seconds", "http_requests_total", "http_request_seconds"} {
		if list := lines(got["orch_"+name]); len(list) == 0 || !strings.Contains(list[0], fmt.Sprintf("=%q", want)) {
			t.Errorf("%s: %q", name, list)
		}
	}
}

// docs/metrics.md lists each metric with its labels and help text.
func TestDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, family := range scrape(t, withManager(newManager(t))) {
		var labels []string
		for _, l := range family.Metric[0].Label {
			labels = append(labels, l.GetName())
		}
		if row := "| `" + name + "` | " + strings.Join(labels, ", ") + " | " + family.GetHelp() + " |"; !strings.Contains(string(text), row) {
			t.Errorf("docs/metrics.md does not have\n%s", row)
		}
	}
}

// lines returns the metrics of a family as NAME{LABELS} VALUE, sorted.
func lines(family *dto.MetricFamily) (list []string) {
	for _, m := range family.GetMetric() {
		list = append(list, family.GetName()+labelsOf(m)+" "+valueOf(m))
	}
	slices.Sort(list)
	return list
}

func labelsOf(m *dto.Metric) string {
	var pairs []string
	for _, l := range m.Label {
		pairs = append(pairs, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

// valueOf returns a number, or the first two buckets and the last one of a histogram.
func valueOf(m *dto.Metric) string {
	h := m.GetHistogram()
	if h == nil {
		return fmt.Sprint(m.GetCounter().GetValue() + m.GetGauge().GetValue())
	}
	var buckets []string
	for i, b := range h.Bucket {
		if i < 2 || i == len(h.Bucket)-2 { // the very last bucket has no limit
			limit := time.Duration(math.Round(b.GetUpperBound() * float64(time.Second)))
			buckets = append(buckets, fmt.Sprintf("%d up to %v", b.GetCumulativeCount(), limit))
		}
	}
	return fmt.Sprintf("%d in %v s: %s", h.GetSampleCount(), h.GetSampleSum(), strings.Join(buckets, ", "))
}
