package metrics

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/orch-dev/orch/tests/need"
)

const rulesFile = "../../../packaging/prometheus/orch-rules.yml"

// samples are the values of series, one a minute for an hour from Unix time 0. The key is NAME{LABELS}.
type samples map[string]string

// on sets a series on nodes. Values are a constant, or in promtool's notation.
func (s samples) on(nodes, name, labels, values string) {
	if !strings.Contains(values, "x") {
		values += "x60"
	}
	for node := range strings.FieldsSeq(nodes) {
		s[fmt.Sprintf(`%s{job="orch",instance="%s:9477",node=%q,%s}`, name, node, node, labels)] = values
	}
}

// unreachable ends the series of a node after ten minutes.
func (s samples) unreachable(node string) {
	for series, values := range s {
		if strings.Contains(series, fmt.Sprintf("node=%q", node)) {
			s[series] = strings.Replace(values, "x60", "x10 stale", 1)
		}
	}
	s.on(node, "up", "", "1x10 0x50")
}

const (
	managers = "n1 n2 n3"
	everyone = "n1 n2 n3 n4"
	web      = `service="blog_web",stack="blog"`
	host     = `host="example.com"`
	volume   = `volume="blog_db",hostname="n4",id="n4",store="offsite"`
	mirror   = `volume="blog_db"`
	offsite  = `store="offsite"`
	day      = 86400
)

func nodeLabels(name, role string) string {
	return fmt.Sprintf("hostname=%q,id=%q,role=%q", name, name, role)
}

// healthy is a cluster without a fault. Of managers with equal states, n1 is slightly ahead.
func healthy() samples {
	s := samples{}
	s.on(everyone, "up", "", "1")
	s.on(everyone, "orch_disk_size_bytes", `data="orch"`, "100")
	s.on(everyone, "orch_disk_free_bytes", `data="orch"`, "11")
	s.on(everyone, "orch_node_certificate_expiry_timestamp_seconds", "", fmt.Sprint(29*day))
	s.on(everyone, "orch_node_certificate_life_seconds", "", fmt.Sprint(90*day))
	s.on(everyone, "orch_drops_total", `reason="isolated"`, "0+600x60")
	s.on(everyone, "orch_http_requests_total", `service="blog_web",class="2xx"`, "0+600x60")
	s.on(everyone, "orch_http_requests_total", `service="blog_web",class="5xx"`, "0+12x60")
	s.on(everyone, "orch_frontend_handshake_seconds_count", `service="blog_web"`, "0+600x60")
	for _, le := range []string{"0.524288", "1.048576", "2.097152", "+Inf"} {
		s.on(everyone, "orch_frontend_handshake_seconds_bucket", `service="blog_web",le="`+le+`"`, "0+600x60")
	}
	s.on(everyone, "orch_ejected_tasks", `service="blog_web"`, "0")
	s.on("n1", "orch_path_loss_ratio", `from="n1",to="n2"`, "0.02")
	for _, table := range []struct{ labels, used string }{{`table="flows",evicts="false"`, "79"}, {`table="brief_flows",evicts="true"`, "100"}} {
		s.on(everyone, "orch_table_entries", table.labels, table.used)
		s.on(everyone, "orch_table_size", table.labels, "100")
	}
	s.on(everyone, "orch_dns_queries_total", `source="forwarded",result="no-such-name"`, "0+600x60")
	s.on(everyone, "orch_dns_queries_total", `source="forwarded",result="timed-out"`, "0+60x60")
	s.on("n1", "orch_cluster_index", "", "101+10x60")
	s.on("n2 n3", "orch_cluster_index", "", "100+10x60")
	s.on(managers, "orch_cluster_has_leader", "", "1")
	s.on(managers, "orch_backup_timestamp_seconds", "", "0")
	for name := range strings.FieldsSeq(managers) {
		s.on(managers, "orch_node_up", nodeLabels(name, "manager"), "1")
	}
	s.on(managers, "orch_node_up", nodeLabels("n4", "worker"), "1")
	s.on(managers, "orch_engine_up", `hostname="n4"`, "1")
	s.on(managers, "orch_service_wanted_tasks", web, "3")
	s.on(managers, "orch_service_running_tasks", web, "3")
	s.on(managers, "orch_service_crash_loops", web, "0")
	s.on(managers, "orch_service_update_paused", web, "0")
	s.on(managers, "orch_service_awaits_reboot", web, "0")
	s.on(managers, "orch_ca_certificate_expiry_timestamp_seconds", "", fmt.Sprint(31*day))
	s.on(managers, "orch_http_certificate_expiry_timestamp_seconds", host, fmt.Sprint(29*day))
	s.on(managers, "orch_http_certificate_life_seconds", host, fmt.Sprint(90*day))
	s.on(managers, "orch_store_state_failures", offsite, "0")
	for _, name := range []string{"backup_failures", "backup_overdue", "verify_failures"} {
		s.on(managers, "orch_volume_"+name, volume, "0")
	}
	s.on(managers, "orch_mirror_current_copies", mirror, "2")
	s.on(managers, "orch_mirror_used_bytes", mirror, "84")
	s.on(managers, "orch_mirror_size_bytes", mirror, "100")
	return s
}

// fault is a change to the healthy cluster with all alerts that fire after an hour, as NAME or NAME:NODE.
type fault struct {
	name   string
	change func(samples)
	want   string
	steady bool // they fire from the fifth minute on without a break
	days   int  // look after so many days instead
}

var faults = []fault{
	{name: "none", change: func(samples) {}},
	{name: "no targets", change: func(s samples) { clear(s) }, want: "OrchNoTargets"},
	{name: "worker lost", want: "OrchNodeDown:n4", change: func(s samples) {
		s.unreachable("n4")
		s.on(managers, "orch_node_up", nodeLabels("n4", "worker"), "1x10 0x50")
	}},
	{name: "leader lost", want: "OrchNodeDown:n1 OrchQuorumAtRisk", change: func(s samples) {
		s.unreachable("n1")
		s.on("n2 n3", "orch_node_up", nodeLabels("n1", "manager"), "1x10 0x50")
	}},
	{name: "a manager reboots with the only task of a service", change: func(s samples) {
		rebooting(s, "n3", "0x44 1x15")
		s.on("n1 n2", "orch_service_running_tasks", web, "3x44 0x15")
		s.on("n1 n2", "orch_service_awaits_reboot", web, "0x44 1x15")
		s.on("n1", "orch_verdicts_total", `verdict="passed-no-backend"`, "0x44 0+60x15")
		s.on("n1 n2", "orch_http_requests_total", `service="blog_web",class="5xx"`, "0x44 0+600x15")
	}},
	{name: "a manager stays away after its shutdown", want: "OrchNodeDown:n3 OrchQuorumAtRisk", change: func(s samples) {
		rebooting(s, "n3", "0x44 1x4 0x10")
	}},
	{name: "other failures during a reboot", want: "OrchNodeDown:n4 OrchServiceDown", change: func(s samples) {
		rebooting(s, "n3", "0x44 1x15")
		s.on(managers, "orch_node_up", nodeLabels("n4", "worker"), "0")
		s.on(managers, "orch_service_running_tasks", web, "0")
	}},
	{name: "the only manager reboots", change: onlyManagerShutsDown(56)},
	{name: "the only manager stays away", want: "OrchNoLeader", change: onlyManagerShutsDown(50)},
	{name: "one of five managers lost", want: "OrchNodeDown:n6", change: func(s samples) {
		s.on(managers, "orch_node_up", nodeLabels("n5", "manager"), "1")
		s.on(managers, "orch_node_up", nodeLabels("n6", "manager"), "0")
	}},
	{name: "a manager is cut off with an old state", change: func(s samples) {
		s.on("n3", "orch_cluster_index", "", "50")
		s.on("n3", "orch_cluster_has_leader", "", "0")
		s.on("n3", "orch_service_running_tasks", web, "0")
		s.on("n3", "orch_volume_backup_overdue", volume, "1")
		s.on("n3", "orch_mirror_current_copies", mirror, "1")
		s.on("n3", "orch_mirror_used_bytes", mirror, "99")
		s.on("n3", "orch_node_up", nodeLabels("n4", "worker"), "0")
	}},
	{name: "a manager that is cut off has uncommitted entries", change: func(s samples) {
		s.on("n3", "orch_cluster_index", "", "105+10x60")
		s.on("n3", "orch_cluster_has_leader", "", "0")
		s.on("n3", "orch_node_up", nodeLabels("n4", "worker"), "0")
	}},
	{name: "quorum lost", want: "OrchNoLeader OrchNodeDown:n1 OrchNodeDown:n2", change: func(s samples) {
		s.unreachable("n1")
		s.unreachable("n2")
		s.on("n3", "orch_cluster_has_leader", "", "1x10 0x50")
		s.on("n3", "orch_node_up", nodeLabels("n1", "manager"), "1x10 0x50")
		s.on("n3", "orch_node_up", nodeLabels("n2", "manager"), "1x10 0x50")
	}},
	{name: "the last manager restarts", want: "OrchCrashLoop OrchNoLeader OrchNodeDown:n4", steady: true, change: func(s samples) {
		clear(s)
		s.on("n1", "up", "", "1x19 0 1x40")
		s.on("n4", "up", "", "0")
		s.on("n1", "orch_cluster_index", "", "7x19 stale 7x40")
		s.on("n1", "orch_cluster_has_leader", "", "0x19 stale 0x40")
		s.on("n1", "orch_node_up", nodeLabels("n4", "worker"), "0x19 stale 0x40")
		s.on("n1", "orch_service_crash_loops", web, "1x19 stale 1x40")
	}},
	{name: "a node returns after all managers were lost", want: "OrchNoLeader OrchServiceDown", change: func(s samples) {
		s.on(managers, "orch_node_up", nodeLabels("n4", "worker"), "0")
		s.on(managers, "orch_service_running_tasks", web, "0")
		for name := range strings.FieldsSeq(managers) {
			s.unreachable(name)
		}
		s.on("n4", "up", "", "0x30 1x30")
	}},
	{name: "a service that was down is removed", change: func(s samples) {
		s.on(managers, "orch_service_running_tasks", web, "0x50 stale")
		s.on(managers, "orch_service_wanted_tasks", web, "3x50 stale")
	}},
	{name: "a full disk, and its daemon restarts", want: "OrchDiskFull:n4", steady: true, change: func(s samples) {
		s.on("n4", "orch_disk_free_bytes", `data="orch"`, "1x19 stale 1x40")
		s.on("n4", "orch_disk_size_bytes", `data="orch"`, "100x19 stale 100x40")
	}},
	{name: "all managers lost", want: "OrchNoLeader", change: func(s samples) {
		for name := range strings.FieldsSeq(managers) {
			s.unreachable(name)
		}
	}},
	{name: "firewall", want: "OrchNodeNotScraped:n4", change: func(s samples) { s.unreachable("n4") }},
	{name: "a removed node is still in an old list", change: func(s samples) { s.on("n9", "up", "", "0") }},
	{name: "engine", want: "OrchEngineSilent:n4", change: func(s samples) { s.on(managers, "orch_engine_up", `hostname="n4"`, "0") }},
	{name: "one full disk for orch and engine", want: "OrchDiskFull:n2", change: func(s samples) {
		s.on("n2", "orch_disk_free_bytes", `data="orch"`, "9")
		s.on("n2", "orch_disk_free_bytes", `data="engine"`, "9")
		s.on("n2", "orch_disk_size_bytes", `data="engine"`, "100")
	}},
	{name: "backup", days: 1, change: backedUp},
	{name: "backup overdue", days: 3, want: "OrchBackupOverdue", change: backedUp},
	{name: "a store has replaced the backup files", days: 3, change: func(s samples) {
		backedUp(s)
		s.on("n1", "orch_store_state_timestamp_seconds", offsite, "0+60x5000")
	}},
	{name: "an old state in the store", days: 3, want: "OrchBackupOverdue", change: func(s samples) {
		backedUp(s)
		s.on("n1", "orch_backup_timestamp_seconds", "", "0x5000")
		s.on("n1", "orch_store_state_timestamp_seconds", offsite, "600x5000")
	}},
	{name: "store down", want: "OrchStoreFailing OrchVolumeBackupFailing", change: func(s samples) {
		s.on(managers, "orch_store_state_failures", offsite, "0+1x60")
		s.on(managers, "orch_volume_backup_failures", volume, "0+1x60")
	}},
	{name: "store down for ten minutes", change: func(s samples) {
		s.on(managers, "orch_store_state_failures", offsite, "0x49 0+1x10")
		s.on(managers, "orch_volume_backup_failures", volume, "0x49 0+1x10")
	}},
	{name: "volume overdue", want: "OrchVolumeBackupOverdue", change: func(s samples) { s.on(managers, "orch_volume_backup_overdue", volume, "1") }},
	{name: "empty backup", want: "OrchVolumeBackupEmpty", change: func(s samples) { s.on(managers, "orch_volume_backup_lacks_files", volume, "1") }},
	{name: "test restore", want: "OrchVolumeVerifyFailing", change: func(s samples) { s.on(managers, "orch_volume_verify_failures", volume, "2") }},
	{name: "one current copy", want: "OrchMirrorSingleCopy", change: func(s samples) { s.on(managers, "orch_mirror_current_copies", mirror, "1") }},
	{name: "a new mirror in its resync, without a size yet", change: func(s samples) {
		s.on(managers, "orch_mirror_current_copies", mirror, "_x40 1x20")
		s.on(managers, "orch_mirror_used_bytes", mirror, "0")
		s.on(managers, "orch_mirror_size_bytes", mirror, "0")
	}},
	{name: "filling mirror", want: "OrchMirrorFilling", change: func(s samples) { s.on(managers, "orch_mirror_used_bytes", mirror, "85") }},
	{name: "crash loop, and the newest manager stops reporting", want: "OrchCrashLoop", steady: true, change: func(s samples) {
		s.on(managers, "orch_service_running_tasks", web, "0x20 2x40")
		s.on(managers, "orch_service_crash_loops", web, "1")
		s.unreachable("n1")
		s.on("n1", "up", "", "1")
	}},
	{name: "no task", want: "OrchServiceDown", change: func(s samples) { s.on(managers, "orch_service_running_tasks", web, "0") }},
	{name: "few tasks", want: "OrchTasksMissing", change: func(s samples) { s.on(managers, "orch_service_running_tasks", web, "2") }},
	{name: "scaled to zero", change: func(s samples) {
		s.on(managers, "orch_service_running_tasks", web, "0")
		s.on(managers, "orch_service_wanted_tasks", web, "0")
	}},
	{name: "paused", want: "OrchUpdatePaused", change: func(s samples) { s.on(managers, "orch_service_update_paused", web, "1") }},
	{name: "refused at a port", want: "OrchClientsRefused", change: func(s samples) {
		s.on("n1", "orch_verdicts_total", `verdict="passed-no-backend"`, "0+60x60")
	}},
	{name: "refused at a virtual IP", want: "OrchClientsRefused", change: func(s samples) {
		s.on("n1", "orch_verdicts_total", `verdict="passed-no-backend"`, "0")
		s.on("n1", "orch_drops_total", `reason="no-backend"`, "0+60x60")
	}},
	{name: "slow handshakes", want: "OrchSlowConnections", change: func(s samples) {
		for _, le := range []string{"0.524288", "1.048576"} {
			s.on(everyone, "orch_frontend_handshake_seconds_bucket", `service="blog_web",le="`+le+`"`, "0+480x60")
		}
	}},
	{name: "drops", want: "OrchNetworkFault:n2", change: func(s samples) { s.on("n2", "orch_drops_total", `reason="no-route"`, "0+60x60") }},
	{name: "errors", want: "OrchHTTPErrors", change: func(s samples) {
		s.on(everyone, "orch_http_requests_total", `service="blog_web",class="5xx"`, "0+60x60")
	}},
	{name: "an ejection", want: "OrchReplicaEjected", change: func(s samples) { s.on("n1 n2", "orch_ejected_tasks", `service="blog_web"`, "1") }},
	{name: "a short ejection", change: func(s samples) { s.on("n1", "orch_ejected_tasks", `service="blog_web"`, "0x55 1x5") }},
	{name: "loss", want: "OrchPathLossy", change: func(s samples) { s.on("n1", "orch_path_loss_ratio", `from="n1",to="n2"`, "0.3") }},
	{name: "a table fills", want: "OrchTableFull:n2", change: func(s samples) { s.on("n2", "orch_table_entries", `table="flows",evicts="false"`, "80") }},
	{name: "a name server is lost", want: "OrchLookupsFail:n3", change: func(s samples) {
		s.on("n3", "orch_dns_queries_total", `source="forwarded",result="timed-out"`, "0+600x60")
	}},
	{name: "node certificate", want: "OrchNodeCertificateExpires:n4", change: func(s samples) {
		s.on("n4", "orch_node_certificate_expiry_timestamp_seconds", "", fmt.Sprint(22*day))
	}},
	{name: "authority", want: "OrchCAExpires", change: func(s samples) {
		s.on(managers, "orch_ca_certificate_expiry_timestamp_seconds", "", fmt.Sprint(29*day))
	}},
	{name: "host certificate", want: "OrchHostCertificateExpires", change: hostCertificate(14, 90)},
	{name: "host certificate for six days", change: hostCertificate(2, 6)},
	{name: "host certificate for a year", change: hostCertificate(30, 365)},
	{name: "no host certificate", want: "OrchHostCertificateMissing", change: hostCertificate(0, 0)},
}

// rebooting has a manager that is down for the last quarter of an hour. The values say when that is planned.
func rebooting(s samples, manager, values string) {
	s.on(manager, "up", "", "1x44 0x15")
	s.on(managers, "orch_node_up", nodeLabels(manager, "manager"), "1x44 0x15")
	s.on(managers, "orch_node_rebooting", nodeLabels(manager, "manager"), values)
}

// onlyManagerShutsDown has a manager whose last scrape is in this minute.
func onlyManagerShutsDown(minute int) func(samples) {
	return func(s samples) {
		clear(s)
		s.on("n1", "up", "", fmt.Sprintf("1x%d 0x10", minute))
		s.on("n1", "orch_cluster_index", "", fmt.Sprintf("7x%d stale", minute))
		s.on("n1", "orch_cluster_has_leader", "", fmt.Sprintf("1x%d stale", minute))
		s.on("n1", "orch_node_rebooting", nodeLabels("n1", "manager"), fmt.Sprintf("0x%d 1 stale", minute-1))
	}
}

// backedUp has one backup, by a manager that restarts later.
func backedUp(s samples) {
	clear(s)
	s.on("n1", "up", "", "1x5000")
	s.on("n1", "orch_cluster_has_leader", "", "1x5000")
	s.on("n1", "orch_backup_timestamp_seconds", "", "0x9 600x9 0x5000")
}

func hostCertificate(daysLeft, daysOfLife int) func(samples) {
	return func(s samples) {
		s.on(managers, "orch_http_certificate_expiry_timestamp_seconds", host, fmt.Sprint(daysLeft*day))
		s.on(managers, "orch_http_certificate_life_seconds", host, fmt.Sprint(daysOfLife*day))
	}
}

type object = map[string]any

// test returns the fault as a test of promtool.
func (f fault) test() object {
	s := healthy()
	f.change(s)
	var input, want []object
	for _, series := range slices.Sorted(maps.Keys(s)) {
		input = append(input, object{"series": series, "values": s[series]})
	}
	query, value := `ALERTS{alertstate="firing"}`, 1
	if f.steady {
		query, value = "count_over_time("+query+"[55m30s])", 56
	}
	for alert := range strings.FieldsSeq(f.want) {
		labels := fmt.Sprintf("{alertname=%q}", alert)
		if name, node, ok := strings.Cut(alert, ":"); ok {
			labels = fmt.Sprintf("{alertname=%q,node=%q}", name, node)
		}
		want = append(want, object{"labels": labels, "value": value})
	}
	return object{"name": f.name, "interval": "1m", "input_series": input, "promql_expr_test": []object{
		{"expr": "sum by (alertname, node) (" + query + ")", "eval_time": fmt.Sprintf("%dd1h", f.days), "exp_samples": want},
	}}
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), need.Program(t, "promtool"), args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// Each fault raises its alerts and no others, with the rules' real durations.
func TestRules(t *testing.T) {
	promtool(t, "check", "config", "../../../packaging/prometheus/prometheus.yml")
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			interval := "1m"
			if f.days > 0 {
				interval = "30m"
			}
			testRules(t, interval, f.test())
		})
	}
}

func testRules(t *testing.T, interval string, test object) {
	t.Helper()
	rules, err := filepath.Abs(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": interval, "tests": []object{test}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", file)
}

// humanize writes 0.4335 as "433.5m", and humanizePercentage a small share as "1e-05%".
func TestAlertsWritePlainNumbers(t *testing.T) {
	if found := regexp.MustCompile(`humanize(1024|Percentage)? `).FindString(read(t, rulesFile)); found != "" {
		t.Errorf("an alert uses %s", found)
	}
	refused := fault{want: "OrchClientsRefused", change: func(s samples) { s.on("n1", "orch_verdicts_total", `verdict="passed-no-backend"`, "0+26x60") }}.test()
	refused["alert_rule_test"] = []object{{"eval_time": "1h", "alertname": "OrchClientsRefused", "exp_alerts": []object{{
		"exp_labels": object{"job": "orch", "severity": "warning"},
		"exp_annotations": object{
			"summary":     "Clients of orch call a service without a ready task",
			"description": "0.4 packets a second are refused. `orch net ls --all` shows the ports without backends.",
			"runbook_url": "https://github.com/orch-dev/orch/blob/main/docs/on-call.md#clients-get-no-answer",
		},
	}}}}
	testRules(t, "1m", refused)
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Each alert is tested above, is in the manual, and links to a section of the on-call page.
func TestRulesAreDocumented(t *testing.T) {
	manual, anchors := read(t, "../../../docs/metrics.md"), map[string]bool{}
	for line := range strings.Lines(read(t, "../../../docs/on-call.md")) {
		if title, ok := strings.CutPrefix(strings.TrimSpace(line), "## "); ok {
			anchors[strings.ReplaceAll(strings.ToLower(title), " ", "-")] = true
		}
	}
	link := regexp.MustCompile(`runbook_url: https://\S+/docs/on-call.md#(\S+)`)
	for _, rule := range strings.Split(read(t, rulesFile), "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		if to := link.FindStringSubmatch(rule); to == nil || !anchors[to[1]] {
			t.Errorf("%s links to no section of docs/on-call.md: %q", name, to)
		}
		if !strings.Contains(manual, "`"+name+"`") {
			t.Errorf("docs/metrics.md does not have %s", name)
		}
		if !slices.ContainsFunc(faults, func(f fault) bool { return strings.Contains(f.want, name) }) {
			t.Errorf("no fault raises %s", name)
		}
	}
}
