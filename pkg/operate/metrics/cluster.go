package metrics

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/manager/feature"
	"github.com/orch-dev/orch/pkg/plan/certs"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

// Every manager reports these from its own copy of the state, so that they outlast the leader and the
// quorum. Queries take them from the manager with the highest orch_cluster_index, among those with a leader if there are any.
var (
	clusterIndex = describe("cluster_index", "Index of the state from which this manager reports the cluster.")
	hasLeader    = describe("cluster_has_leader", "1 if this manager leads or knows the leader.")
	lastBackup   = describe("backup_timestamp_seconds", "When this manager last sent a whole backup; 0 if it has sent none since its start.")
	problems     = describe("problems", "Problems that orch top shows, except full disks.", "code")

	// The label "node" belongs to the target. Nodes can share a hostname.
	nodeUp        = describe("node_up", "1 if the node is ready, 0 if it is down.", "hostname", "id", "role")
	nodeRebooting = describe("node_rebooting", "1 if the node is drained for its reboot, shuts down or is off, and that goes as planned.", "hostname", "id", "role")
	engineUp      = describe("engine_up", "0 if the Docker Engine of a ready node has not answered for 30 s, else 1.", "hostname", "id")

	wantedTasks  = describe("service_wanted_tasks", "Tasks of the service that should run now. Completed tasks count only if the service has a port or a route. Workers between two runs do not count.", "service", "stack")
	runningTasks = describe("service_running_tasks", "Tasks of the service that run, and are healthy if there is a health check.", "service", "stack")
	crashLoops   = describe("service_crash_loops", "Replicas of the service that are in a crash loop.", "service", "stack")
	awaitsReboot = describe("service_awaits_reboot", "1 if a reboot that goes as planned concerns the service, and explains all that is wrong with it.", "service", "stack")
	updatePaused = describe("service_update_paused", "1 if an update or a rollback of the service is paused.", "service", "stack")

	authorityExpiry = describe("ca_certificate_expiry_timestamp_seconds", "When the certificate of the CA that signs for nodes expires.")
	hostExpiry      = describe("http_certificate_expiry_timestamp_seconds", "When the certificate of a host name expires; 0 if there is none yet.", "host")
	hostLife        = describe("http_certificate_life_seconds", "How long this certificate was valid at its issue.", "host")
)

// collectCluster reads a manager's copy of the cluster's state.
func (s Sources) collectCluster(ch chan<- prometheus.Metric) {
	manager := s.Manager()
	if manager == nil {
		return
	}
	isLed := manager.HasLeader()
	ch <- flag(hasLeader, isLed)
	ch <- timestamp(lastBackup, manager.LastBackup())
	snap := manager.Snapshot()
	if snap.Cluster == nil {
		return
	}
	cluster, err := observe(context.Background(), manager, snap, isLed)
	if err == nil {
		err = collectAuthority(ch, snap)
	}
	if err != nil {
		ch <- prometheus.NewInvalidMetric(clusterIndex, err)
		return // without the index, queries choose another manager
	}
	collectServices(ch, cluster)
	collectProblems(ch, cluster)
	collectHosts(ch, manager.Routes(), snap)
	for _, n := range cluster.Nodes {
		ch <- flag(nodeUp, n.State == api.NodeReady, n.Hostname, string(n.ID), string(n.Role))
		ch <- flag(nodeRebooting, n.Rebooting, n.Hostname, string(n.ID), string(n.Role))
		if n.State == api.NodeReady {
			ch <- flag(engineUp, !n.Info.EngineSilent, n.Hostname, string(n.ID))
		}
	}
	collectFeatures(ch, s.Features, cluster.snap)
	ch <- gauge(clusterIndex, float64(snap.Index))
}

// collectFeatures reports the features' gauges. An error omits only that feature's: all managers would have the same
// error, and without the index no alert about the cluster would fire.
func collectFeatures(ch chan<- prometheus.Metric, features feature.List, snap *api.Snapshot) {
	for _, f := range features {
		if f.Gauges == nil {
			continue
		}
		gauges, err := f.Gauges(snap, time.Now())
		if err != nil {
			ch <- prometheus.NewInvalidMetric(clusterIndex, fmt.Errorf("%s: %w", f.Name, err))
			continue
		}
		for _, g := range gauges {
			var names, values []string
			for name, value := range g.Labels {
				names, values = append(names, name), append(values, value)
			}
			ch <- gauge(describe(g.Name, g.Help, names...), g.Value, values...)
		}
	}
}

// collectServices reports the numbers of `orch top`.
func collectServices(ch chan<- prometheus.Metric, cluster *observed) {
	for i := range cluster.Services {
		s := &cluster.Services[i]
		if s.Spec.Task.Attended != nil {
			continue // `orch run`: a new name each time, and its user sees the result
		}
		labels := []string{s.Spec.Name, s.Stack}
		ch <- gauge(wantedTasks, float64(cluster.wanted(s)), labels...)
		if cluster.unknown[s.ID] == 0 {
			ch <- gauge(runningTasks, float64(s.Status.Running), labels...)
		}
		ch <- gauge(crashLoops, float64(s.Status.CrashLoops), labels...)
		ch <- flag(awaitsReboot, overview.Judge(s, cluster.Cluster).Planned, labels...)
		ch <- flag(updatePaused, s.Update.Paused(), labels...)
	}
}

// collectProblems counts the problems by their code. Only the nodes know their disks.
func collectProblems(ch chan<- prometheus.Metric, cluster *observed) {
	counts := make(map[api.ProblemCode]float64)
	for _, p := range overview.Problems(cluster.Cluster) {
		counts[p.Code]++
	}
	for code, n := range counts {
		ch <- gauge(problems, n, string(code))
	}
}

// collectHosts reports the certificates of `orch http ls`.
func collectHosts(ch chan<- prometheus.Metric, routes []api.RouteEntry, snap *api.Snapshot) {
	secrets, seen := snap.NewestSecrets(), make(map[string]bool)
	for _, route := range routes {
		if route.Certificate == nil || seen[route.Host] { // the paths of a host share a certificate
			continue
		}
		seen[route.Host] = true
		var from, until time.Time
		if secret := route.Certificate.Secret; secret == "" {
			state := certs.State(snap, route.Host)
			from, until = state.NotBefore, state.NotAfter
		} else if leaf := certs.ReadOwn(secret, secrets[secret]).Leaf; leaf != nil {
			from, until = leaf.NotBefore, leaf.NotAfter
		}
		ch <- timestamp(hostExpiry, until, route.Host)
		ch <- gauge(hostLife, until.Sub(from).Seconds(), route.Host)
	}
}

func collectAuthority(ch chan<- prometheus.Metric, snap *api.Snapshot) error {
	certificate, err := x509.ParseCertificate(snap.Cluster.Issuer().Certificate)
	if err != nil {
		return fmt.Errorf("read the CA's certificate: %w", err)
	}
	ch <- timestamp(authorityExpiry, certificate.NotAfter)
	return nil
}
