package metrics

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/pki"
	"github.com/orch-dev/orch/pkg/plan/certs"
)

// manager is a manager with fixed answers.
type manager struct {
	snap      *api.Snapshot
	services  api.ServiceList
	routes    api.RouteList
	usage     *api.ClusterUsage // nil: there is a leader
	strangers bool              // there is one in spite of usage
	ownEnds   time.Time         // the certificate in the secret
}

func (m *manager) Snapshot() *api.Snapshot { return m.snap }
func (m *manager) HasLeader() bool         { return m.usage == nil || m.strangers }
func (m *manager) HasStrangers() bool      { return m.strangers }
func (m *manager) LastBackup() time.Time   { return time.Time{} }
func (m *manager) Services(context.Context, *api.ServicesRequest) (*api.ServiceList, error) {
	return &m.services, nil
}
func (m *manager) Usage(context.Context, *api.UsageRequest) (*api.ClusterUsage, error) {
	return m.usage, nil
}
func (m *manager) Routes() []api.RouteEntry { return m.routes.Routes }

func withManager(m *manager) Sources {
	src := sources()
	src.Manager = func() Manager { return m }
	return src
}

func newManager(t *testing.T) *manager {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	now := time.Now()
	ca, err := pki.NewAuthority(rand.Reader, "c", now)
	check(err)
	cluster := &api.Cluster{ID: "c"}
	cluster.Authority, err = ca.Store()
	check(err)
	door, err := pki.NewDoorAuthority(rand.Reader, cluster, now)
	check(err)
	bundle, own, err := pki.IssueHost(rand.Reader, &door, "own.test", 24*time.Hour, now)
	check(err)

	snap := &api.Snapshot{Index: 43, Cluster: cluster, Nodes: map[api.NodeID]*api.Node{
		"a": {ID: "a", Hostname: "n1", Role: api.RoleManager, State: api.NodeReady, Addr: netip.MustParseAddr("192.0.2.1")},
		"b": {ID: "b", Hostname: "n2", Role: api.RoleWorker, State: api.NodeDown, Addr: netip.MustParseAddr("192.0.2.2"), Info: api.NodeInfo{EngineSilent: true}},
		"c": {ID: "c", Hostname: "n2", Role: api.RoleWorker, State: api.NodeReady, Addr: netip.MustParseAddr("192.0.2.3"), Info: api.NodeInfo{EngineSilent: true}},
	}}
	changes := []api.Change{
		certs.Write(snap, "blog.test", api.CertificateState{NotBefore: time.Unix(1000, 0), NotAfter: time.Unix(9000, 0)}, now),
		{File: &api.File{ID: "f", Class: api.ClassSecret, Name: "own", Data: bundle}},
	}
	entry := func(spec api.ServiceSpec, update *api.UpdateStatus, status api.ServiceStatus) api.ServiceEntry {
		return api.ServiceEntry{Service: api.Service{ID: api.ServiceID(spec.Name), Stack: "s", Spec: spec, Update: update}, Status: status}
	}
	return &manager{snap: snap.With(changes), ownEnds: own.NotAfter, services: api.ServiceList{Services: []api.ServiceEntry{
		entry(api.ServiceSpec{Name: "web"}, &api.UpdateStatus{State: api.UpdatePaused}, api.ServiceStatus{Desired: 3, Running: 2, CrashLoops: 1, Update: &api.UpdateStatus{State: api.UpdatePaused}}),
		entry(api.ServiceSpec{Name: "once"}, nil, api.ServiceStatus{Desired: 1, Completed: 1}),
		entry(api.ServiceSpec{Name: "job", Mode: api.ModeReplicatedJob}, nil, api.ServiceStatus{Mode: api.ModeReplicatedJob, Desired: 9, Completed: 2, MaxConcurrent: 3, Running: 3}),
		entry(api.ServiceSpec{Name: "run", Task: api.TaskSpec{Attended: &api.Attended{}}}, nil, api.ServiceStatus{Desired: 1}),
	}}, routes: api.RouteList{Routes: []api.RouteEntry{
		{Host: "blog.test", Certificate: &api.RouteCertificate{}},
		{Host: "blog.test", Path: "/api", Certificate: &api.RouteCertificate{}},
		{Host: "lost.test", Certificate: &api.RouteCertificate{Secret: "lost"}},
		{Host: "new.test", Certificate: &api.RouteCertificate{}},
		{Host: "own.test", Certificate: &api.RouteCertificate{Secret: "own"}},
		{Host: "plain.test"},
	}}}
}

// beyondWorker returns the metrics that only a manager has.
func beyondWorker(t *testing.T, m *manager) (list []string) {
	t.Helper()
	worker, all := scrape(t, sources()), scrape(t, withManager(m))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if worker[name] == nil {
			list = append(list, lines(all[name])...)
		}
	}
	return list
}

func TestCluster(t *testing.T) {
	m := newManager(t)
	ca, err := x509.ParseCertificate(m.snap.Cluster.Authority.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"orch_backup_timestamp_seconds{} 0",
		fmt.Sprint("orch_ca_certificate_expiry_timestamp_seconds{} ", float64(ca.NotAfter.Unix())),
		"orch_cluster_has_leader{} 1",
		"orch_cluster_index{} 43",
		`orch_engine_up{hostname="n1",id="a"} 1`,
		`orch_engine_up{hostname="n2",id="c"} 0`,
		`orch_http_certificate_expiry_timestamp_seconds{host="blog.test"} 9000`,
		`orch_http_certificate_expiry_timestamp_seconds{host="lost.test"} 0`,
		`orch_http_certificate_expiry_timestamp_seconds{host="new.test"} 0`,
		fmt.Sprint(`orch_http_certificate_expiry_timestamp_seconds{host="own.test"} `, float64(m.ownEnds.Unix())),
		`orch_http_certificate_life_seconds{host="blog.test"} 8000`,
		`orch_http_certificate_life_seconds{host="lost.test"} 0`,
		`orch_http_certificate_life_seconds{host="new.test"} 0`,
		`orch_http_certificate_life_seconds{host="own.test"} 90000`, // it begins an hour early
		`orch_node_rebooting{hostname="n1",id="a",role="manager"} 0`,
		`orch_node_rebooting{hostname="n2",id="b",role="worker"} 0`,
		`orch_node_rebooting{hostname="n2",id="c",role="worker"} 0`,
		`orch_node_up{hostname="n1",id="a",role="manager"} 1`,
		`orch_node_up{hostname="n2",id="b",role="worker"} 0`,
		`orch_node_up{hostname="n2",id="c",role="worker"} 1`,
		`orch_problems{code="engine-silent"} 1`,
		`orch_problems{code="node-down"} 1`,
		`orch_problems{code="update-paused"} 1`,
		`orch_service_awaits_reboot{service="job",stack="s"} 0`,
		`orch_service_awaits_reboot{service="once",stack="s"} 0`,
		`orch_service_awaits_reboot{service="web",stack="s"} 0`,
		`orch_service_crash_loops{service="job",stack="s"} 0`,
		`orch_service_crash_loops{service="once",stack="s"} 0`,
		`orch_service_crash_loops{service="web",stack="s"} 1`,
		`orch_service_running_tasks{service="job",stack="s"} 3`,
		`orch_service_running_tasks{service="once",stack="s"} 0`,
		`orch_service_running_tasks{service="web",stack="s"} 2`,
		`orch_service_update_paused{service="job",stack="s"} 0`,
		`orch_service_update_paused{service="once",stack="s"} 0`,
		`orch_service_update_paused{service="web",stack="s"} 1`,
		`orch_service_wanted_tasks{service="job",stack="s"} 3`,
		`orch_service_wanted_tasks{service="once",stack="s"} 0`,
		`orch_service_wanted_tasks{service="web",stack="s"} 3`,
	}
	if diff := cmp.Diff(want, beyondWorker(t, m)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	want = []string{"orch_backup_timestamp_seconds{} 0", "orch_cluster_has_leader{} 1"}
	if diff := cmp.Diff(want, beyondWorker(t, &manager{snap: &api.Snapshot{}})); diff != "" {
		t.Errorf("a manager without a state (-want +got):\n%s", diff)
	}
}

// The stored state says that "c" is ready, that "b" is down, and that all tasks run.
func TestClusterWithoutLeader(t *testing.T) {
	m := newManager(t)
	m.services.Services, m.usage = nil, &api.ClusterUsage{Nodes: []api.NodeUsage{
		{ID: "a"}, {ID: "b"}, {ID: "c", Error: "does not answer", Silent: true}, {ID: "d", Error: "does not know its tasks yet"},
	}}
	changes := []api.Change{{Node: &api.Node{ID: "d", Hostname: "n4", Role: api.RoleWorker, State: api.NodeReady}}}
	add := func(name string, mode api.Mode, u api.ServiceUsage, nodes ...api.NodeID) {
		id := api.ServiceID(name)
		u.ID, u.Tasks = id, len(nodes)
		m.usage.Services = append(m.usage.Services, u)
		m.services.Services = append(m.services.Services, api.ServiceEntry{
			Service: api.Service{ID: id, Spec: api.ServiceSpec{Name: name, Mode: mode}},
			Status:  api.ServiceStatus{Desired: len(nodes), Running: len(nodes), UpToDate: len(nodes), Converged: true},
		})
		for _, node := range nodes {
			task := &api.Task{ID: api.TaskID(name) + api.TaskID(node), ServiceID: id, NodeID: node, Status: api.TaskStatus{State: api.TaskRunning}}
			changes = append(changes, api.Change{Task: task})
		}
	}
	add("ended", api.ModeReplicated, api.ServiceUsage{Ended: 1}, "a")
	add("global", api.ModeGlobal, api.ServiceUsage{Unmeasured: 1}, "a", "c")
	add("lost", api.ModeReplicated, api.ServiceUsage{Unmeasured: 1}, "c")
	add("unknown", api.ModeReplicated, api.ServiceUsage{Unmeasured: 1}, "d")
	m.snap = m.snap.With(changes)
	all := scrape(t, withManager(m))
	want := []string{
		`orch_node_up{hostname="n1",id="a",role="manager"} 1`,
		`orch_node_up{hostname="n2",id="b",role="worker"} 1`,
		`orch_node_up{hostname="n2",id="c",role="worker"} 0`,
		`orch_node_up{hostname="n4",id="d",role="worker"} 1`,
		`orch_service_running_tasks{service="ended",stack=""} 0`,
		`orch_service_running_tasks{service="global",stack=""} 1`,
		`orch_service_running_tasks{service="lost",stack=""} 0`,
		`orch_service_wanted_tasks{service="ended",stack=""} 1`,
		`orch_service_wanted_tasks{service="global",stack=""} 1`,
		`orch_service_wanted_tasks{service="lost",stack=""} 1`,
		`orch_service_wanted_tasks{service="unknown",stack=""} 1`,
	}
	got := slices.Concat(lines(all["orch_node_up"]), lines(all["orch_service_running_tasks"]), lines(all["orch_service_wanted_tasks"]))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	m.strangers = true // the leader is back, and has not called "c" down yet
	all = scrape(t, withManager(m))
	want = []string{
		`orch_node_up{hostname="n1",id="a",role="manager"} 1`,
		`orch_node_up{hostname="n2",id="b",role="worker"} 0`,
		`orch_node_up{hostname="n2",id="c",role="worker"} 0`,
		`orch_node_up{hostname="n4",id="d",role="worker"} 1`,
		`orch_service_running_tasks{service="ended",stack=""} 1`,
		`orch_service_running_tasks{service="global",stack=""} 1`,
		`orch_service_running_tasks{service="lost",stack=""} 0`,
		`orch_service_running_tasks{service="unknown",stack=""} 1`,
	}
	if diff := cmp.Diff(want, slices.Concat(lines(all["orch_node_up"]), lines(all["orch_service_running_tasks"]))); diff != "" {
		t.Errorf("with a new leader (-want +got):\n%s", diff)
	}
}

// A feature that fails takes neither the other features' gauges nor the index with it.
func TestFeatureGauges(t *testing.T) {
	src := withManager(newManager(t))
	src.Features = feature.List{
		{Name: "without gauges"},
		{Name: "broken", Gauges: func(*api.Snapshot, time.Time) ([]feature.Gauge, error) { return nil, errors.New("unreadable record") }},
		{Name: "fruit", Gauges: func(snap *api.Snapshot, _ time.Time) ([]feature.Gauge, error) {
			return []feature.Gauge{
				{Name: "fruit", Help: "Fruit.", Labels: map[string]string{"kind": "apple", "color": "red"}, Value: float64(snap.Index)},
				{Name: "fruit", Help: "Fruit.", Labels: map[string]string{"kind": "pe\xffar", "color": "green"}, Value: 2},
			}, nil
		}},
	}
	all := scrape(t, src)
	want := []string{`orch_fruit{color="green",kind="pe�ar"} 2`, `orch_fruit{color="red",kind="apple"} 43`, "orch_cluster_index{} 43"}
	if diff := cmp.Diff(want, append(lines(all["orch_fruit"]), lines(all["orch_cluster_index"])...)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func targets(t *testing.T, src Sources) (status int, text string) {
	t.Helper()
	resp, err := http.Get("http://" + serve(t, src) + "/targets")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimSpace(string(body))
}

func TestTargets(t *testing.T) {
	for _, c := range []struct {
		id            api.NodeID // the node that answers is "a"
		listens, want string
	}{
		{"b", "", "192.0.2.7:9477"},
		{"b", "[::]:9000", "192.0.2.7:9000"},
		{"b", "0.0.0.0:9000", "192.0.2.7:9000"},
		{"b", "[2001:db8::7]:9477", "[2001:db8::7]:9477"},
		{"a", "127.0.0.1:9477", "127.0.0.1:9477"},
		{"b", "127.0.0.1:9477", ""},
		{"b", api.NoMetrics, ""},
	} {
		src := sources()
		src.View = func() *api.Snapshot {
			return &api.Snapshot{Nodes: map[api.NodeID]*api.Node{c.id: {
				ID: c.id, Hostname: "n7", Role: api.RoleWorker, State: api.NodeDown, Addr: netip.MustParseAddr("192.0.2.7"), Info: api.NodeInfo{MetricsAddr: c.listens},
			}}}
		}
		want := "[]"
		if c.want != "" {
			want = fmt.Sprintf(`[{"targets":[%q],"labels":{"__meta_orch_node_id":%q,"__meta_orch_node_role":"worker","node":"n7"}}]`, c.want, c.id)
		}
		if status, got := targets(t, src); status != http.StatusOK || got != want {
			t.Errorf("%s listens on %q: %d %s, want %s", c.id, c.listens, status, got, want)
		}
	}
}

// After a start without a leader, a manager lists the nodes that it has stored. A worker does not answer
// with an empty list.
func TestTargetsWithoutLeader(t *testing.T) {
	worker, manager := sources(), withManager(newManager(t))
	worker.View = func() *api.Snapshot { return nil }
	manager.View = worker.View
	if status, text := targets(t, worker); status != http.StatusServiceUnavailable {
		t.Errorf("worker: %d %s", status, text)
	}
	if status, text := targets(t, manager); status != http.StatusOK || strings.Count(text, ":9477") != 3 {
		t.Errorf("manager: %d %s", status, text)
	}
}
