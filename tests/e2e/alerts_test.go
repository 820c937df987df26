package e2e

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/lab"
)

// TestAlerts runs Prometheus with the packaged files on a lab. Faults add up, and each adds only its
// own alerts. pkg/operate/metrics tests all rules on made-up series.
func TestAlerts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, lab.Options{Nodes: 4, Datapath: lab.DatapathTC})
	const worker = "n4"
	disk := c.ownDisk(t, worker)
	// All other disks are this machine's, and may be as full as they like.
	p := c.startPrometheus(t, fmt.Sprintf(`    metric_relabel_configs:
      - {source_labels: [path], regex: %q, target_label: __tmp_keep, replacement: "yes"}
      - {source_labels: [__name__, __tmp_keep], regex: "orch_disk_.*;", action: drop}
      - {regex: __tmp_keep, action: labeldrop}
`, regexp.QuoteMeta(disk)))
	c.run(t, "n1", "volume", "store", "create", "offsite", t.TempDir())
	c.deploy(t, "watched", "v1")
	c.run(t, "n1", "cluster", "backup", filepath.Join(t.TempDir(), "backup"))

	p.awaitValues(t, map[string]float64{
		`count(up)`: 4, `sum(up)`: 4, `count(count by (node) (up))`: 4,
		`count(orch_backup_timestamp_seconds > time() - 3600)`:              1,
		`count(orch_volume_backup_timestamp_seconds > time() - 3600)`:       3,
		`count(orch_store_state_timestamp_seconds > time() - 3600)`:         3,
		`count(orch_http_certificate_expiry_timestamp_seconds > time())`:    3,
		`orch:service_running_tasks{service="watched_web"}`:                 2,
		`orch:service_wanted_tasks{service="watched_web"}`:                  2,
		`orch:service_wanted_tasks{service="watched_once"}`:                 0,
		`orch:service_running_tasks{service="watched_crash"}`:               0,
		`orch:service_running_tasks{service="` + api.DoorServiceName + `"}`: 4,
	})
	c.checkDashboard(t, p)
	for _, node := range []string{"n1", worker} {
		c.lintMetrics(t, node)
	}
	p.awaitAlerts(t, "no fault")

	fillUp(t, filepath.Join(disk, "fill"))
	full := "OrchDiskFull: A disk of n4 is almost full"
	p.awaitAlerts(t, "a full disk", full)

	c.run(t, "n1", "service", "scale", "--detach", "watched_crash=1")
	loop := "OrchCrashLoop: Tasks of watched_crash fail again and again"
	p.awaitAlerts(t, "a crash loop", full, loop)

	if err := os.Remove(filepath.Join(disk, "fill")); err != nil {
		t.Fatal(err)
	}
	if err := c.Kill(t.Context(), worker); err != nil {
		t.Fatal(err)
	}
	down := "OrchNodeDown: Node n4 is down"
	p.awaitAlerts(t, "a lost worker", loop, down)

	leader := c.leader(t, "n1")
	if err := c.Kill(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	p.awaitAlerts(t, "a lost leader", loop, down, "OrchNodeDown: Node "+leader+" is down", "OrchQuorumAtRisk: orch cannot lose another manager")
}

// awaitAlerts waits until exactly these alerts fire and no other is pending, so that no other would fire
// later. The rules are 60 times as quick as usual, so on the way a slow machine may raise others.
func (p *prometheus) awaitAlerts(t *testing.T, fault string, alerts ...string) {
	t.Helper()
	var want []string
	for _, alert := range alerts {
		want = append(want, "firing "+alert)
	}
	slices.Sort(want)
	awaitPrometheus(t, "the alerts of "+fault, func() error {
		got, err := p.alerts()
		if slices.Sort(got); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%q, want %q", got, want)
		}
		return err
	})
}

// awaitValues waits until each expression has one result, with the given value.
func (p *prometheus) awaitValues(t *testing.T, want map[string]float64) {
	t.Helper()
	awaitPrometheus(t, "Prometheus knows the cluster", func() error {
		for expr, value := range want {
			if got, err := p.query(expr); err != nil || len(got) != 1 || float64(got[0].Value) != value {
				return errors.Join(fmt.Errorf("%s is %v, want %v", expr, got, value), err)
			}
		}
		return nil
	})
}

// checkDashboard waits until each query of the dashboard, and each metric of the rules, has a result.
// TestMirrorReports does that for mirrors, which not every machine can have.
func (c *cluster) checkDashboard(t *testing.T, p *prometheus) {
	t.Helper()
	p.awaitResults(t, slices.DeleteFunc(packagedQueries(t), isAboutMirrors), c.visitWatched)
}

func isAboutMirrors(query string) bool { return strings.Contains(query, "orch_mirror_") }

// dashboard is the packaged dashboard.
type dashboard struct {
	Templating struct {
		List []struct{ Type, Query string }
	}
	Panels []struct {
		Title   string
		Targets []struct{ Expr string }
	}
}

func readDashboard(t *testing.T) (d dashboard) {
	t.Helper()
	mustDo(t, json.Unmarshal([]byte(readPackaged(t, "grafana/orch.json")), &d))
	return d
}

// dashboardVariables fills in what Grafana would.
var dashboardVariables = strings.NewReplacer("$job", "orch", "$service", ".*", "$__rate_interval", "1m")

// panelQuery returns the query of the first panel with a title.
func panelQuery(t *testing.T, title string) string {
	t.Helper()
	for _, panel := range readDashboard(t).Panels {
		if panel.Title == title {
			return dashboardVariables.Replace(panel.Targets[0].Expr)
		}
	}
	t.Fatalf("the dashboard has no panel %q", title)
	return ""
}

// packagedQueries returns the queries of the dashboard, and the metrics of the rules.
func packagedQueries(t *testing.T) []string {
	t.Helper()
	dashboard := readDashboard(t)
	var queries []string
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, "("+target.Expr+") >= 0") // not NaN
		}
	}
	if len(queries) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	for _, variable := range dashboard.Templating.List {
		if variable.Type == "query" {
			queries = append(queries, regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).ReplaceAllString(variable.Query, "count by ($2) ($1)"))
		}
	}
	return append(queries, regexp.MustCompile(`\borch_\w+(\{.*?\})?`).FindAllString(readPackaged(t, "prometheus/orch-rules.yml"), -1)...)
}

// awaitResults waits until each query has a result. It calls visit before each attempt.
func (p *prometheus) awaitResults(t *testing.T, queries []string, visit func() error) {
	t.Helper()
	awaitPrometheus(t, fmt.Sprint(len(queries), " queries have results"), func() error {
		if err := visit(); err != nil {
			return err
		}
		for ; len(queries) > 0; queries = queries[1:] {
			if got, err := p.query(dashboardVariables.Replace(queries[0])); err != nil || len(got) == 0 {
				return errors.Join(fmt.Errorf("no result of %s", queries[0]), err)
			}
		}
		return nil
	})
}

// visitWatched calls the service on n1 by its port and by its host name, and lets it look up a name.
func (c *cluster) visitWatched() error {
	if _, err := c.outside().whoami(c.addr("n1", probePort)); err != nil {
		return err
	}
	if _, err := fetch(c.outside().http(requestTime), "http://"+c.addr("n1", probePort)+"/resolve?name=web"); err != nil {
		return err
	}
	req, err := http.NewRequest(http.MethodGet, "https://"+c.addr("n1", 443)+"/health", nil)
	if err != nil {
		return err
	}
	req.Host = "watched.test"
	client := &http.Client{Timeout: requestTime, Transport: &http.Transport{
		DialContext: c.outside().dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{ServerName: req.Host, InsecureSkipVerify: true}, // only the request counts
	}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// lintMetrics has promtool check a node's metrics. They include the disks that Prometheus drops.
func (c *cluster) lintMetrics(t *testing.T, node string) {
	t.Helper()
	var text []byte
	await(t, patience, node+" reports the disks of orch and of the engine", func() (err error) {
		text, err = fetch(c.outside().http(requestTime), "http://"+c.addr(node, api.MetricsPort)+"/metrics")
		if n := bytes.Count(text, []byte("\norch_disk_free_bytes{")); err == nil && n != 2 {
			err = fmt.Errorf("%d disks", n)
		}
		return err
	})
	cmd := exec.CommandContext(t.Context(), "promtool", "check", "metrics")
	cmd.Stdin = bytes.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("promtool check metrics, of %s: %v\n%s", node, err, out)
	}
}

// ownDisk moves a node's state directory to a small file system, which goes with the lab.
func (c *cluster) ownDisk(t *testing.T, node string) (dir string) {
	t.Helper()
	dir, copied := c.find(node).StateDir, t.TempDir()
	for _, step := range []func() error{
		func() error { return c.StopDaemon(t.Context(), node) },
		exec.Command("cp", "-a", dir+"/.", copied).Run,
		func() error { return unix.Mount("tmpfs", dir, "tmpfs", 0, "size=32M,mode=0700") },
		exec.Command("cp", "-a", copied+"/.", dir).Run,
		func() error { return c.Start(t.Context(), node) },
	} {
		if err := step(); err != nil {
			t.Fatalf("move the state of %s: %v", node, err)
		}
	}
	c.settle(t)
	return dir
}

// fillUp writes a file until its disk is full.
func fillUp(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, make([]byte, 33<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
}
